//! Frames of an export or import, as blocking streams. `LAST_FRAME` describes the format.

use std::io::{self, Read, Write};

use swarmnet_model::volume_move::{FRAME_BYTES_MAX, LAST_FRAME, NOTE_FRAME, StreamOutcome};

/// Writes each piece as a frame.
pub(super) struct FrameWriter<W>(pub(super) W);

impl<W: Write> FrameWriter<W> {
    pub(super) fn finish(mut self, result: io::Result<()>) -> io::Result<()> {
        let outcome: StreamOutcome = result.map_err(|error| error.to_string());
        self.frame(LAST_FRAME, &serde_json::to_vec(&outcome)?)
    }

    pub(super) fn note(&mut self, text: &str) -> io::Result<()> {
        self.frame(NOTE_FRAME, text.as_bytes())
    }

    /// Sends an empty frame, which shows that the work continues, and fails if the manager has left.
    pub(super) fn keep_alive(&mut self) -> io::Result<()> {
        self.frame(0, &[])
    }

    fn frame(&mut self, flag: u32, data: &[u8]) -> io::Result<()> {
        let length = u32::try_from(data.len()).map_err(io::Error::other)?;
        self.0.write_all(&(length | flag).to_be_bytes())?;
        self.0.write_all(data)
    }
}

impl<W: Write> Write for FrameWriter<W> {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        let length = data.len().min(FRAME_BYTES_MAX);
        self.frame(0, &data[..length]).map(|()| length)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Reads the data of frames. It ends only at a last frame that reports success.
pub(super) struct FrameReader<R> {
    /// Input, limited to the rest of the present frame.
    frame: io::Take<R>,
    has_ended: bool,
}

impl<R: Read> FrameReader<R> {
    pub(super) fn new(input: R) -> Self {
        Self { frame: input.take(0), has_ended: false }
    }

    fn next_frame(&mut self) -> io::Result<()> {
        let mut header = [0; size_of::<u32>()];
        self.frame.get_mut().read_exact(&mut header)?;
        let header = u32::from_be_bytes(header);
        let length = header & !LAST_FRAME;
        if length as usize > FRAME_BYTES_MAX {
            return Err(io::ErrorKind::InvalidData.into());
        }
        self.frame.set_limit(length.into());
        if header & LAST_FRAME != 0 {
            serde_json::from_reader::<_, StreamOutcome>(&mut self.frame)?
                .map_err(io::Error::other)?;
            self.has_ended = true;
        }
        Ok(())
    }
}

impl<R: Read> Read for FrameReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.frame.limit() == 0 && !self.has_ended {
            self.next_frame()?;
        }
        match self.frame.read(buffer)? {
            0 if !self.has_ended && !buffer.is_empty() => Err(io::ErrorKind::UnexpectedEof.into()),
            length => Ok(length),
        }
    }
}
