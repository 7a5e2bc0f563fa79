//! Capture file with an interface for each task. Each block is written at once, for a live view in Wireshark.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, IsTerminal as _, Write as _};
use std::net::IpAddr;
use std::os::fd::AsFd as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use pcap_file::DataLink;
use pcap_file::pcapng::blocks::enhanced_packet::{EnhancedPacketBlock, EnhancedPacketOption};
use pcap_file::pcapng::blocks::interface_description::InterfaceDescriptionBlock;
use pcap_file::pcapng::blocks::interface_description::InterfaceDescriptionOption::{
    IfDescription, IfName,
};
use pcap_file::pcapng::blocks::interface_statistics::InterfaceStatisticsBlock;
use pcap_file::pcapng::blocks::interface_statistics::InterfaceStatisticsOption::IsbIfDrop;
use pcap_file::pcapng::blocks::name_resolution::{
    Ipv4Record, Ipv6Record, NameResolutionBlock, Record,
};
use pcap_file::pcapng::{PcapNgBlock, PcapNgWriter};
use swarmnet_model::diagnostics::task_stream::{Packet, SNAPSHOT_BYTES};

/// Names that are remembered as written; further ones are written again.
const NAMES_MAX: usize = 10_000;
// Directions in the option `epb_flags`.
const INBOUND: u32 = 1;
const OUTBOUND: u32 = 2;

pub(super) struct Pcapng {
    blocks: PcapNgWriter<Vec<u8>>,
    file: File,
    names: BTreeMap<IpAddr, String>,
}

impl Pcapng {
    /// Creates a file that only its owner reads, because packets have passwords.
    pub(super) fn create(path: &Path) -> anyhow::Result<Self> {
        let file = if path == Path::new("-") {
            io::stdout().as_fd().try_clone_to_owned().map(File::from)
        } else {
            crate::command::debug::private_file::create(path)
        };
        let file = file.with_context(|| format!("writing {}", path.display()))?;
        ensure!(
            !file.is_terminal(),
            "--write: a terminal cannot show pcapng; specify a file or use a pipe"
        );
        let mut it = Self { blocks: PcapNgWriter::new(Vec::new())?, file, names: BTreeMap::new() };
        it.flush()?;
        Ok(it)
    }

    pub(super) fn interface(&mut self, name: &str, description: &str) -> anyhow::Result<()> {
        let options = vec![IfName(name.into()), IfDescription(description.into())];
        self.write(InterfaceDescriptionBlock {
            linktype: DataLink::LINUX_SLL,
            snaplen: SNAPSHOT_BYTES,
            options,
        })
    }

    pub(super) fn packet(
        &mut self,
        interface_id: u32,
        packet: &Packet,
        bytes: &[u8],
    ) -> anyhow::Result<()> {
        packet.names.iter().try_for_each(|(address, name)| self.name(*address, name))?;
        let options =
            vec![EnhancedPacketOption::Flags(if packet.is_outgoing { OUTBOUND } else { INBOUND })];
        self.write(EnhancedPacketBlock {
            interface_id,
            timestamp: packet.time,
            original_len: packet.length,
            data: bytes.into(),
            options,
        })
    }

    /// Writes the sum of an interface's drops, in the option that Wireshark shows.
    pub(super) fn drops(
        &mut self,
        interface_id: u32,
        timestamp: Duration,
        sum: u64,
    ) -> anyhow::Result<()> {
        self.write(InterfaceStatisticsBlock {
            interface_id,
            timestamp,
            options: vec![IsbIfDrop(sum)],
        })
    }

    fn name(&mut self, address: IpAddr, name: &str) -> anyhow::Result<()> {
        if name.is_empty() || self.names.get(&address).is_some_and(|it| it == name) {
            return Ok(());
        }
        if self.names.len() == NAMES_MAX {
            self.names.clear();
        }
        self.names.insert(address, name.to_owned());
        let names = vec![name.into()];
        let record = match address {
            IpAddr::V4(ip_addr) => Record::Ipv4(Ipv4Record { ip_addr, names }),
            IpAddr::V6(ip_addr) => Record::Ipv6(Ipv6Record { ip_addr, names }),
        };
        self.write(NameResolutionBlock { records: vec![record], options: Vec::new() })
    }

    fn write<'b>(&mut self, block: impl PcapNgBlock<'b>) -> anyhow::Result<()> {
        self.blocks.write_pcapng_block(block)?;
        self.flush()
    }

    fn flush(&mut self) -> anyhow::Result<()> {
        self.file
            .write_all(self.blocks.get_mut().drain(..).as_slice())
            .context("writing the capture")
    }
}
