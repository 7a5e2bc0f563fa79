//! Clients of a server that sends back what it gets. They compare every byte, and measure their pauses.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use swarmnet_tests::harness::clients::Client;

use crate::lab::wait_for;

/// End of a `docker service create` line for the server, which listens at port 80.
pub(crate) const ECHO_SERVER: &str = "--stop-signal KILL busybox busybox nc -ll -p 80 -e cat";
/// A block fits into the buffers of the sockets, so one thread can write it and then read it.
const BLOCK_BYTES: usize = 32 * 1024;
/// Rest between two blocks of a transfer, which leaves the processors to other cases.
const REST: Duration = Duration::from_millis(10);
const TIMEOUT: Duration = Duration::from_secs(30);

/// Connection that has exchanged a block.
pub(crate) struct Echo {
    stream: TcpStream,
    block: Vec<u8>,
}

impl Echo {
    pub(crate) fn connect(client: &Client) -> Self {
        let connecting = client.spawn(|server| TcpStream::connect_timeout(&server, TIMEOUT));
        let stream = connecting.join().unwrap().expect("a connection to the echo server");
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        let mut block = vec![0; BLOCK_BYTES];
        rand::fill(&mut block[..]);
        let mut echo = Self { stream, block };
        echo.exchange();
        echo
    }

    /// Sends a block that differs from the last one, and compares the answer; returns the time for both.
    pub(crate) fn exchange(&mut self) -> Duration {
        self.block.rotate_left(1);
        let mut answer = vec![0; BLOCK_BYTES];
        let began = Instant::now();
        self.stream.write_all(&self.block).expect("the connection takes a block");
        self.stream.read_exact(&mut answer).expect("the connection returns the block");
        let time = began.elapsed();
        assert!(answer == self.block, "a block has changed on its way");
        time
    }
}

/// Connection that exchanges blocks until it is finished.
pub(crate) struct Transfer {
    blocks: Arc<AtomicU64>,
    stop: mpsc::Sender<()>,
    longest_pause: JoinHandle<Duration>,
}

impl Transfer {
    pub(crate) fn start(client: &Client) -> Self {
        let mut echo = Echo::connect(client);
        let (stop, stopped) = mpsc::channel();
        let blocks = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&blocks);
        let longest_pause = thread::spawn(move || {
            let mut longest = Duration::ZERO;
            while stopped.recv_timeout(REST) == Err(RecvTimeoutError::Timeout) {
                longest = longest.max(echo.exchange());
                counter.fetch_add(1, Ordering::Relaxed);
            }
            longest
        });
        Self { blocks, stop, longest_pause }
    }

    /// Waits until a whole block has been sent and has come back after this call.
    pub(crate) fn await_block(&self) {
        let under_way = self.blocks.load(Ordering::Relaxed) + 1;
        wait_for("a block of the transfer", || {
            assert!(!self.longest_pause.is_finished(), "the transfer has broken");
            self.blocks.load(Ordering::Relaxed) > under_way
        });
    }

    /// Ends the transfer; returns the longest time that a block has needed.
    pub(crate) fn finish(self) -> Duration {
        drop(self.stop);
        self.longest_pause.join().expect("the transfer does not break")
    }
}
