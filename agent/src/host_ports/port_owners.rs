//! Pure: remembers which programs of the host have a published port, over restarts of these
//! programs.
//!
//! A port belongs to the program that listens on it, and the mesh does not serve the port at the
//! program's addresses. A restart frees the port for a moment, a reboot for longer. If the mesh
//! took port 22 then, the administrator would be locked out. So the port is kept for its owner
//! until the owner has been gone for long, or until a user gives the port to the mesh (`swarmnet
//! port take`).

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::firewall::write::nft_rules::PortAddress;
use crate::netlink::diag_message::{Listener, UDP};

/// Time that a port is kept for a system service that does not listen while the daemon runs.
const SERVICE_KEPT: Duration = Duration::from_secs(24 * 3600);
/// Time that a port is kept for a container or a program of a login session: most of these have
/// ended on purpose.
const OTHER_KEPT: Duration = Duration::from_secs(300);
/// Time after which an owner is forgotten if no service publishes its port any more.
const UNPUBLISHED_FOR: Duration = Duration::from_secs(600);
/// Age at which a UDP socket on an ephemeral port counts as a server. The kernel gives such ports
/// to sockets that ask for none, mostly for one question and its answer.
const PASSING: Duration = Duration::from_secs(60);

/// Inode of an owner that has not listened since the daemon started.
const NEVER_SEEN: u32 = u32::MAX;

/// Linux's default range of ports for sockets that ask for none.
pub const EPHEMERAL: RangeInclusive<u16> = 32_768..=60_999;

/// Port: protocol number and port number.
pub type PortId = (u8, u16);

/// Addresses at which programs of the host have published ports; 0.0.0.0 stands for all addresses.
pub type OwnedPorts = BTreeMap<PortId, BTreeSet<Ipv4Addr>>;

/// Program of the host with a published port at an address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    pub protocol: u8,
    pub port: u16,
    /// 0.0.0.0: all addresses of the host. A socket for IPv6 only has the alias of its address.
    pub address: Ipv4Addr,
    pub program: Program,
    /// False while the port is only kept for the program.
    pub listens: bool,
    /// False if no service publishes the port any more.
    pub is_published: bool,
}

impl Owner {
    /// Returns the port as users write it, such as `22/tcp`.
    pub fn port_name(&self) -> String {
        PortAddress { protocol: self.protocol, address: Ipv4Addr::UNSPECIFIED, port: self.port }
            .to_string()
    }
}

/// Program that owns a socket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Program {
    /// Name and process id, such as `sshd (pid 812)`.
    pub name: String,
    /// True for containers and programs of a login session: they do not start by themselves at the
    /// next boot.
    pub is_passing: bool,
    /// Id of the program's container, which is on the host's network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<String>,
}

/// Programs of the engine that listen on the ports of containers.
pub(super) const OF_CONTAINERS: [&str; 2] = ["docker-proxy", "dockerd"];

impl Program {
    /// True if the engine has the port for a container with `-p`.
    pub fn is_engine(&self) -> bool {
        self.name.split(' ').next().is_some_and(|name| OF_CONTAINERS.contains(&name))
    }
}

impl Default for Program {
    /// Returns a program without a name: for a socket of the kernel, or one that `/proc` shows in
    /// no process.
    fn default() -> Self {
        Self { name: "another program".to_owned(), is_passing: false, container: None }
    }
}

/// Port owners, with the times that decide when an owner is forgotten. Two programs may have one
/// port at different addresses.
#[derive(Clone, Debug, Default)]
pub struct PortOwners {
    known: BTreeMap<(PortId, Ipv4Addr), OwnerRecord>,
}

#[derive(Clone, Debug)]
struct OwnerRecord {
    owner: Owner,
    /// Inode of the program's socket; 0 for a socket of the kernel, [`NEVER_SEEN`] before the
    /// program listens.
    inode: u32,
    /// True once the program of this socket has been looked up.
    is_named: bool,
    /// True for a UDP socket that may have its port for a single question.
    is_brief: bool,
    first_seen: Instant,
    last_seen: Instant,
    last_published: Instant,
}

impl PortOwners {
    /// Starts with the owners that an earlier daemon knew. Their times begin anew, because a
    /// program may start later than the daemon.
    pub fn remember(owners: Vec<Owner>, now: Instant) -> Self {
        // The file does not say how old the sockets were: all count as older than `PASSING`.
        let first_seen = now.checked_sub(PASSING).unwrap_or(now);
        let known = owners.into_iter().map(|owner| {
            let known = OwnerRecord {
                owner: Owner { listens: false, is_published: false, ..owner },
                inode: NEVER_SEEN,
                is_named: true,
                is_brief: false,
                first_seen,
                last_seen: now,
                last_published: now,
            };
            (known.place(), known)
        });
        Self { known: known.collect() }
    }

    /// Updates the owners from the listening sockets. `ephemeral` is the range of ports that the
    /// kernel gives to sockets that ask for none.
    pub fn follow(
        &mut self,
        published: &BTreeSet<PortId>,
        listeners: &[Listener],
        ephemeral: &RangeInclusive<u16>,
        now: Instant,
    ) {
        for listener in listeners.iter().filter(|it| published.contains(&(it.protocol, it.port))) {
            self.see(listener, now);
        }
        for known in self.known.values_mut() {
            known.is_brief = known.may_be_brief(ephemeral);
            known.owner.listens = known.last_seen == now && known.inode != NEVER_SEEN;
            known.owner.is_published = published.contains(&known.id());
            if known.owner.is_published {
                known.last_published = now;
            }
        }
        self.known.retain(|_, known| known.owner.listens || known.is_kept(now));
    }

    fn see(&mut self, listener: &Listener, now: Instant) {
        let Listener { protocol, address, port, inode, .. } = *listener;
        let new = || {
            let program = Program::default();
            let owner =
                Owner { protocol, port, address, program, listens: true, is_published: true };
            let [first_seen, last_seen, last_published] = [now; 3];
            OwnerRecord {
                owner,
                inode: NEVER_SEEN,
                is_named: true,
                is_brief: false,
                first_seen,
                last_seen,
                last_published,
            }
        };
        let known = self.known.entry(((protocol, port), address)).or_insert_with(new);
        known.last_seen = now;
        if known.inode != inode {
            known.inode = inode;
            known.owner.program = Program::default();
            known.is_named = false;
        }
    }

    /// Returns the inodes of sockets whose programs have not been looked up.
    pub fn nameless(&self) -> BTreeSet<u32> {
        self.known.values().filter(|known| !known.is_named).map(|known| known.inode).collect()
    }

    /// Sets the programs of the owners, by the inodes of their sockets.
    pub fn name(&mut self, programs: &BTreeMap<u32, Program>) {
        for known in self.known.values_mut().filter(|known| !known.is_named) {
            known.owner.program = programs.get(&known.inode).cloned().unwrap_or_default();
            known.is_named = true;
        }
    }

    /// Forgets the owners of a port that do not listen.
    ///
    /// # Errors
    /// An owner that still listens, if the port has no owner that could be forgotten.
    pub fn forget(&mut self, id: PortId) -> Result<(), Owner> {
        let known = self.known.len();
        self.known.retain(|_, known| known.id() != id || known.owner.listens);
        match self.get(id) {
            Some(owner) if self.known.len() == known => Err(owner.clone()),
            _ => Ok(()),
        }
    }

    /// True if the port is already kept at the listener's address.
    pub fn knows(&self, listener: &Listener) -> bool {
        self.known.contains_key(&((listener.protocol, listener.port), listener.address))
    }

    /// Returns the first owner of a port at any address.
    pub fn get(&self, id: PortId) -> Option<&Owner> {
        self.known.values().find(|known| known.id() == id).map(|known| &known.owner)
    }

    /// Returns all owners, as the next daemon is to know them.
    pub fn owners(&self) -> Vec<Owner> {
        let lasting = self.known.values().filter(|known| !known.is_brief);
        lasting.map(|known| known.owner.clone()).collect()
    }

    pub fn is_empty(&self) -> bool {
        self.known.is_empty()
    }

    /// Returns the owned ports that services publish, as of the last update.
    pub fn published(&self) -> BTreeSet<PortId> {
        let published = self.known.values().filter(|known| known.owner.is_published);
        published.map(OwnerRecord::id).collect()
    }

    /// Returns the owned ports with their addresses.
    pub fn ports(&self) -> OwnedPorts {
        let mut ports = OwnedPorts::new();
        for (id, address) in self.known.keys() {
            ports.entry(*id).or_default().insert(*address);
        }
        ports
    }
}

impl OwnerRecord {
    fn id(&self) -> PortId {
        (self.owner.protocol, self.owner.port)
    }

    fn place(&self) -> (PortId, Ipv4Addr) {
        (self.id(), self.owner.address)
    }

    /// True if the kernel may have given the port to a UDP socket for a single question.
    fn may_be_brief(&self, ephemeral: &RangeInclusive<u16>) -> bool {
        self.owner.protocol == UDP
            && ephemeral.contains(&self.owner.port)
            && self.last_seen.duration_since(self.first_seen) < PASSING
    }

    /// True while the port is kept for a program that does not listen.
    fn is_kept(&self, now: Instant) -> bool {
        let kept = if self.owner.program.is_passing { OTHER_KEPT } else { SERVICE_KEPT };
        !self.is_brief
            && now.duration_since(self.last_seen) < kept
            && now.duration_since(self.last_published) < UNPUBLISHED_FOR
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::netlink::diag_message::TCP;

    const SSH: PortId = (TCP, 22);
    const HOUR: Duration = Duration::from_secs(3600);

    fn listener((protocol, port): PortId, inode: u32) -> Listener {
        Listener { inode, ..Listener::unknown(protocol, port) }
    }

    struct Host {
        owners: PortOwners,
        now: Instant,
    }

    impl Host {
        fn new() -> Self {
            Self { owners: PortOwners::default(), now: Instant::now() }
        }

        /// Returns the ports that belong to programs of the host after `pause`.
        fn after(&mut self, pause: Duration, listeners: &[Listener]) -> Vec<PortId> {
            self.now += pause;
            let published = [SSH, (UDP, 51_820)].into();
            self.owners.follow(&published, listeners, &EPHEMERAL, self.now);
            self.owners.ports().into_keys().collect()
        }
    }

    #[test]
    fn a_program_that_restarts_keeps_its_port_and_one_that_is_gone_for_a_day_does_not() {
        let mut host = Host::new();
        assert_eq!(host.after(HOUR, &[]), [], "nobody has it");
        assert_eq!(host.after(HOUR, &[listener(SSH, 7)]), [SSH]);
        assert_eq!(host.after(HOUR, &[]), [SSH]);
        assert_eq!(host.after(23 * HOUR, &[listener(SSH, 8)]), [SSH]);
        for _ in 0..23 {
            assert_eq!(host.after(HOUR, &[]), [SSH]);
        }
        assert_eq!(host.after(HOUR, &[]), []);
    }

    #[test]
    fn a_container_that_is_gone_does_not_keep_its_port_for_a_day() {
        let mut host = Host::new();
        host.after(HOUR, &[listener(SSH, 7)]);
        let program =
            Program { name: "docker-proxy (pid 9)".to_owned(), is_passing: true, container: None };
        host.owners.name(&[(7, program)].into());
        assert_eq!(host.after(OTHER_KEPT / 2, &[]), [SSH], "it may start again");
        assert_eq!(host.after(OTHER_KEPT / 2, &[]), []);
    }

    #[test]
    fn two_programs_keep_one_port_at_their_own_addresses() {
        let mut host = Host::new();
        let at =
            |last, inode| Listener { address: [10, 0, 0, last].into(), ..listener(SSH, inode) };
        host.after(HOUR, &[at(1, 7), at(2, 8)]);
        host.after(HOUR, &[at(2, 8)]);
        assert_eq!(host.owners.ports()[&SSH].len(), 2, "the first one may restart");
        host.owners.forget(SSH).unwrap();
        assert_eq!(host.owners.ports()[&SSH], [[10, 0, 0, 2].into()].into());
        host.owners.forget(SSH).unwrap_err();
    }

    #[test]
    fn a_new_daemon_waits_for_the_owners_that_the_last_one_knew() {
        let mut host = Host::new();
        host.after(HOUR, &[listener(SSH, 7)]);
        host.owners = PortOwners::remember(host.owners.owners(), host.now);
        assert_eq!(host.after(HOUR / 10, &[]), [SSH]);
        assert!(!host.owners.get(SSH).unwrap().listens);
    }

    #[test]
    fn a_udp_socket_with_a_port_by_chance_is_no_server_before_a_minute() {
        let wireguard = (UDP, 51_820);
        let mut host = Host::new();
        let second = Duration::from_secs(1);
        assert_eq!(host.after(second, &[listener(wireguard, 7)]), [wireguard]);
        assert_eq!(host.after(second, &[]), []);
        host.after(second, &[listener(wireguard, 7)]);
        assert!(host.owners.owners().is_empty(), "the next daemon need not know");
        host.after(60 * second, &[listener(wireguard, 7)]);
        assert_eq!(host.after(second, &[]), [wireguard]);
    }

    #[test]
    fn a_port_is_given_to_the_mesh_only_when_its_program_has_ended() {
        let mut host = Host::new();
        host.after(HOUR, &[listener(SSH, 7)]);
        let program =
            Program { name: "sshd (pid 812)".to_owned(), is_passing: false, container: None };
        host.owners.name(&[(7, program.clone())].into());
        assert_eq!(host.owners.forget(SSH).unwrap_err().program, program);
        host.after(HOUR, &[]);
        host.owners.forget(SSH).unwrap();
        assert_eq!(host.after(HOUR, &[]), []);
    }

    #[test]
    fn an_owner_is_forgotten_when_no_service_publishes_its_port() {
        let mut host = Host::new();
        host.after(HOUR, &[listener(SSH, 7)]);
        host.now += UNPUBLISHED_FOR;
        host.owners.follow(&BTreeSet::new(), &[], &EPHEMERAL, host.now);
        assert!(host.owners.owners().is_empty());
    }
}
