//! Frames of an export or import. `LAST_FRAME` describes the format.

use std::io;

use swarmnet_model::volume_move::{FRAME_BYTES_MAX, LAST_FRAME, NOTE_FRAME, StreamOutcome};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

pub enum Frame {
    Data(Vec<u8>),
    Note(String),
    Last(StreamOutcome),
}

impl Frame {
    pub async fn read(input: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let header = input.read_u32().await?;
        let length = (header & !(LAST_FRAME | NOTE_FRAME)) as usize;
        if length > FRAME_BYTES_MAX {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut data = vec![0; length];
        input.read_exact(&mut data).await?;
        Ok(if header & NOTE_FRAME != 0 {
            Self::Note(String::from_utf8_lossy(&data).replace(char::is_control, " "))
        } else if header & LAST_FRAME == 0 {
            Self::Data(data)
        } else {
            Self::Last(serde_json::from_slice(&data)?)
        })
    }

    pub async fn write(self, output: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        let (flag, data) = match self {
            Self::Data(data) => (0, data),
            Self::Note(text) => (NOTE_FRAME, text.into_bytes()),
            Self::Last(outcome) => (LAST_FRAME, serde_json::to_vec(&outcome)?),
        };
        output.write_u32(u32::try_from(data.len()).map_err(io::Error::other)? | flag).await?;
        output.write_all(&data).await?;
        output.flush().await
    }
}
