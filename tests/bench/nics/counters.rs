//! Packet counters of a network namespace, read without starting a process between two turns.

use std::fs::File;
use std::io::{Read as _, Seek as _};

use swarmnet_tests::harness::place::Place;

use super::namespace::spawn_in;

/// Columns of `/proc/net/dev` with the received and the sent bytes. The packets follow each of them.
const RECEIVED_COLUMN: usize = 0;
const SENT_COLUMN: usize = 8;

/// Bytes, and the packets that have carried them.
#[derive(Clone, Copy, Default)]
pub(super) struct Amount {
    pub(super) bytes: f64,
    pub(super) packets: f64,
}

impl Amount {
    /// Adds what a counter has gained between two readings.
    pub(super) fn add_growth(&mut self, before: Self, after: Self) {
        self.bytes += after.bytes - before.bytes;
        self.packets += after.packets - before.packets;
    }

    pub(super) fn bytes_per_packet(self) -> f64 {
        self.bytes / self.packets
    }
}

/// Open files of `/proc/net`, which keep showing the namespace in which they were opened.
pub(super) struct Counters {
    devices: File,
    protocols: File,
}

impl Counters {
    pub(super) fn open(place: &Place<'_>) -> Self {
        let open_inside = || Self {
            devices: File::open("/proc/thread-self/net/dev").unwrap(),
            protocols: File::open("/proc/thread-self/net/snmp").unwrap(),
        };
        spawn_in(place, open_inside).join().unwrap()
    }

    /// Returns what `eth0` has sent, after the segmentation in software.
    pub(super) fn sent(&self) -> Amount {
        self.of_nic(SENT_COLUMN)
    }

    /// Returns what `eth0` has received, before GRO.
    pub(super) fn received(&self) -> Amount {
        self.of_nic(RECEIVED_COLUMN)
    }

    /// Returns the number of packets that TCP has received. Merged segments count as one.
    pub(super) fn tcp_packets(&self) -> f64 {
        let text = read_again(&self.protocols);
        let mut lines = text.lines().filter(|line| line.starts_with("Tcp:"));
        let names = lines.next().unwrap().split(' ');
        let values = lines.next().unwrap().split(' ');
        let (_, value) = names.zip(values).find(|(name, _)| *name == "InSegs").unwrap();
        value.parse().unwrap()
    }

    fn of_nic(&self, column: usize) -> Amount {
        let text = read_again(&self.devices);
        let line = text.lines().find_map(|line| line.trim_start().strip_prefix("eth0:")).unwrap();
        let values: Vec<f64> = line.split_whitespace().map(|word| word.parse().unwrap()).collect();
        Amount { bytes: values[column], packets: values[column + 1] }
    }
}

fn read_again(mut file: &File) -> String {
    let mut text = String::new();
    file.rewind().unwrap();
    file.read_to_string(&mut text).unwrap();
    text
}
