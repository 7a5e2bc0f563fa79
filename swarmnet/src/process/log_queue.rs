//! Queue between the daemon's threads and its log, so that a journal that hangs stops no heartbeat.

use std::io::{self, Write};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Bytes that wait for the log; further lines are dropped and counted.
const BYTES_MAX: usize = 1 << 20;

/// Writer that never waits. Each `write` is one line.
#[derive(Default)]
pub(crate) struct LogQueue {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    bytes: Vec<u8>,
    dropped: u64,
    is_writing: bool,
}

impl LogQueue {
    /// Starts the thread that writes to `log` until the process ends.
    pub(crate) fn start(mut log: impl Write + Send + 'static) -> io::Result<Arc<Self>> {
        let queue = Arc::new(Self::default());
        let own = Arc::clone(&queue);
        std::thread::Builder::new().name("log".to_owned()).spawn(move || {
            loop {
                let State { bytes, dropped, .. } = own.take();
                // A broken log has no place for its own error.
                let _ = log.write_all(&bytes);
                if dropped > 0 {
                    tracing::warn!(lines = dropped, "the log was blocked; some lines are lost");
                }
            }
        })?;
        Ok(queue)
    }

    /// Waits until all lines are written, at most for `time_limit`.
    pub(crate) fn drain(&self, time_limit: Duration) {
        drop(self.changed.wait_timeout_while(self.lock(), time_limit, |it| {
            it.is_writing || !it.bytes.is_empty()
        }));
    }

    fn take(&self) -> State {
        let mut state = self.lock();
        state.is_writing = false;
        self.changed.notify_all();
        let mut state = self
            .changed
            .wait_while(state, |it| it.bytes.is_empty())
            .unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut state, State { is_writing: true, ..State::default() })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Write for &LogQueue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut state = self.lock();
        if state.bytes.len() + line.len() > BYTES_MAX {
            state.dropped += 1;
        } else {
            state.bytes.extend_from_slice(line);
            self.changed.notify_all();
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader};

    use super::*;

    #[test]
    fn a_blocked_log_loses_whole_lines_and_stops_nobody() {
        let (reader, writer) = io::pipe().unwrap();
        let (queue, line) = (LogQueue::start(writer).unwrap(), format!("{:999}\n", "line"));
        (0..10_000).for_each(|_| (&*queue).write_all(line.as_bytes()).unwrap());
        let lines = BufReader::new(reader).lines().map(Result::unwrap).take_while(|it| it != "end");
        let read = std::thread::spawn(|| lines.map(|it| it.len()).collect::<Vec<_>>());
        queue.drain(Duration::from_secs(60));
        (&*queue).write_all(b"end\n").unwrap();
        let lengths = read.join().unwrap();
        assert!((1_000..4_000).contains(&lengths.len()) && lengths.iter().all(|it| *it == 999));
    }
}
