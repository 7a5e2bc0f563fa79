//! Peers of the routing mesh: ports that iptables translates, as the Docker Engine publishes ports.
//!
//! These paths have client addresses of their own. The mesh keeps a client's address and port, and does not
//! know which ports other paths use: the task would refuse a port that one of them has just closed.

use swarmnet_tests::harness::lab::{CLIENT, Lab, address};

/// Address of the client on the path to the task's node.
pub(crate) const SOURCE: &str = "10.20.20.53";
/// Table and priority of the client's routing rule for [`SOURCE`].
const TABLE: u8 = 53;

/// Commands of a peer's path; they are undone when it is dropped.
pub(crate) struct Dnat<'a> {
    lab: &'a Lab,
    /// Host and command, with `{add}` and `{-I}` in place of the verbs. The first host gets the rules.
    commands: Vec<(&'static str, String)>,
}

impl<'a> Dnat<'a> {
    /// Port of node02 for [`Self::to_task`].
    pub(crate) const LOCAL_PORT: u16 = 8081;
    /// Port of node01 for [`Self::through_entry_node`].
    pub(crate) const REMOTE_PORT: u16 = 8082;

    /// Translates a port of node02 to the port of a task there.
    pub(crate) fn to_task(lab: &'a Lab, gateway: &str, port: u16) -> Self {
        let (node, from) = (address("node02"), Self::LOCAL_PORT);
        let dnat = format!("-p tcp --dport {from} -j DNAT --to-destination {gateway}:{port}");
        let commands = vec![
            ("node02", format!("iptables -t nat {{-I}} PREROUTING {dnat}")),
            // The engine's policy drops forwarded packets.
            ("node02", format!("iptables {{-I}} FORWARD -o swg+ -d {gateway} -j ACCEPT")),
            ("client", format!("ip addr {{add}} {SOURCE}/32 dev eth0")),
            ("client", format!("ip route {{add}} {node} dev eth0 src {SOURCE} table {TABLE}")),
            ("client", format!("ip rule {{add}} to {node} dport {from} table {TABLE}")),
        ];
        Self::open(lab, commands)
    }

    /// Translates a port of node01 to that of [`Self::to_task`], and masquerades the client: the least
    /// work for a task on another node, without a tunnel and without the client's address.
    pub(crate) fn through_entry_node(lab: &'a Lab) -> Self {
        let (node, from, to) = (address("node02"), Self::REMOTE_PORT, Self::LOCAL_PORT);
        let rules = [
            format!("-t nat {{-I}} PREROUTING -p tcp --dport {from} -j DNAT --to {node}:{to}"),
            format!("-t nat {{-I}} POSTROUTING -s {CLIENT} -d {node} -j MASQUERADE"),
            "{-I} FORWARD -i eth0 -o eth0 -j ACCEPT".to_owned(),
        ];
        Self::open(lab, rules.map(|rule| ("node01", format!("iptables {rule}"))).into())
    }

    fn open(lab: &'a Lab, commands: Vec<(&'static str, String)>) -> Self {
        let dnat = Self { lab, commands };
        // With `auto`, the peer's rules would take the routing mesh off its fast path.
        lab.set_options(dnat.commands[0].0, "firewall = \"bypass\"");
        lab.ok("master", &["swarmnet", "status", "--wait", "60"]);
        for (host, command) in &dnat.commands {
            let ran = lab.sh(host, &command.replace("{add}", "add").replace("{-I}", "-I"));
            assert!(ran.ok(), "{command} on {host}: {}", ran.text());
        }
        dnat
    }
}

impl Drop for Dnat<'_> {
    fn drop(&mut self) {
        for (host, command) in self.commands.iter().rev() {
            // The lab goes down anyway if this fails.
            self.lab.sh(host, &command.replace("{add}", "del").replace("{-I}", "-D"));
        }
        if !std::thread::panicking() {
            self.lab.set_options(self.commands[0].0, "");
        }
    }
}
