//! Packet trace: follows the first packet of a connection through this node, with the verdicts of
//! the BPF programs themselves.
//!
//! ```text
//!   Start ─► frame ─► program of the device, on the real maps ─► next device ─► … ─► End
//! ```
//!
//! The trace changes no counter, and sends no packet except the probes of a direct path (`hop.rs`).
//! Flows that the programs create meanwhile are removed.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::Path;

use swarmnet_ebpf::abi::{
    ACT_EGRESS, ACT_INGRESS, ACT_NEIGH, ACT_PEER, ACT_TUNNEL, Backend, Be16, Be32,
    COUNT_OUTER_FRAG, DROP_POLICY, IFACE_GW, IFACE_UPLINK, Iface, MESH_SELF, NODE_ENCRYPTED,
    PortKey, TestIn, TestOut, VMAC, VNI_PROBE,
};
use swarmnet_ebpf::conntrack;
use swarmnet_ebpf::drops::{Reason, reason_of};
use swarmnet_ebpf::map::{Backends, Conf, Ifaces, LocalAddrs, Nodes};
use swarmnet_ebpf::program::{Dataplane, Hook};
use swarmnet_ebpf::testing::{RunOutcome, TestFrame};
use swarmnet_model::diagnostics::query::{Arrival, End, Party, Start, Walk};
use swarmnet_model::diagnostics::routing::Routing;
use swarmnet_model::diagnostics::task_evidence::refusal;
use swarmnet_model::view::assigned;
use tokio::runtime::Handle;

use super::DebugError;
use super::egress_source::ContainerSource;
use super::evidence::Evidence;
use super::firewall::{EGRESS_REMEDY, HostFirewall, PROCESS_REMEDY};
use super::hop::Hop;
use super::parties::Parties;
use super::{frame, policy};
use crate::dataplane::ingress::{HOST_DEVICE, LOOPBACK, served_ports};
use crate::endpoint_journal::Endpoint;
use crate::firewall::read::evaluate::{self, Verdict};
use crate::firewall::read::{paths, read};
use crate::netlink::diag_message::TCP;
use crate::task_sockets;

/// Highest number of devices on the way of a packet: the caller's device, the callee's, and back.
const DEVICES_MAX: usize = 4;
/// `TC_ACT_SHOT`.
const DROPPED: u32 = 2;
/// `TC_ACT_REDIRECT`.
const REDIRECTED: u32 = 7;

struct PacketTracer<'a> {
    evidence: &'a Evidence,
    parties: Parties,
    programs: Dataplane,
    steps: Vec<String>,
    is_uncertain: bool,
    /// Way to the next node, if direct routing is on.
    routing: Option<Routing>,
    arrival: Option<Arrival>,
}

/// Frame that arrives at a device.
struct TracePacket {
    hook: Hook,
    input: TestIn,
    frame: Vec<u8>,
    /// True for the answer of the called program.
    is_answer: bool,
}

/// Result of the program on one device: the packet at the next device, or the end of the trace.
enum WalkStep {
    Packet(TracePacket),
    End(End),
}

/// Follows a packet from `start` to where it leaves this node or ends. Needs a blocking thread of the runtime.
///
/// # Errors
/// `DebugError` if there is no data plane, or if the calling task is not on this node.
pub(super) fn walk(evidence: &Evidence, bpffs: &Path, start: &Start) -> Result<Walk, DebugError> {
    let programs = Dataplane::for_traces(bpffs).map_err(DebugError::Programs)?;
    let parties = Parties::of(evidence);
    let mut walker = PacketTracer {
        evidence,
        parties,
        programs,
        steps: Vec::new(),
        is_uncertain: false,
        routing: None,
        arrival: None,
    };
    // An earlier trace that ended on another node may have left a flow here.
    let is_begun = matches!(start, Start::Tunnel { .. });
    if !is_begun {
        conntrack::forget_port(&evidence.maps, frame::TRACE_PORT)?;
    }
    let mut next = walker.begin(start)?;
    for _ in 0..DEVICES_MAX {
        let WalkStep::Packet(packet) = next else { break };
        next = walker.pass(packet)?;
    }
    let WalkStep::End(end) = next else { return Err(DebugError::Circle) };
    // The flow is kept if the packet goes to another node, because the answer needs it.
    if is_begun || !matches!(end, End::Tunnel { .. }) {
        conntrack::forget_port(&evidence.maps, frame::TRACE_PORT)?;
    }
    Ok(Walk {
        steps: walker.steps,
        uncertain: walker.is_uncertain,
        routing: walker.routing,
        arrival: walker.arrival,
        end,
    })
}

impl PacketTracer<'_> {
    fn say(&mut self, step: impl Into<String>) {
        self.steps.push(step.into());
    }

    fn begin(&mut self, start: &Start) -> Result<WalkStep, DebugError> {
        match start {
            Start::Task { task, to, port } => self.task_calls(task, *to, *port),
            Start::Client { client, to, port } if self.is_own_call(*client, *to, *port)? => {
                self.process_calls(*client, *to, *port)
            }
            Start::Client { client, to, port } => self.client_calls(*client, *to, *port),
            Start::Tunnel { frame, vni, .. } if !frame::is_of_trace(frame) || *vni == VNI_PROBE => {
                Err(DebugError::NoTrace)
            }
            Start::Tunnel { from, vni, frame, is_answer, encrypted } => {
                let ifindex = if *encrypted { self.encrypted_device()? } else { 0 };
                let input = TestIn { has_key: 1, vni: *vni, remote: Be32::new(*from), ifindex };
                let (frame, is_answer) = (frame.clone(), *is_answer);
                Ok(WalkStep::Packet(TracePacket { hook: Hook::Tunnel, input, frame, is_answer }))
            }
        }
    }

    fn task_calls(&mut self, task: &str, to: Ipv4Addr, port: u16) -> Result<WalkStep, DebugError> {
        let id = self.evidence.task_named(task)?;
        let own = || self.evidence.journal.joined().map(|(_, e)| e).filter(|e| e.task == id);
        let overlay = own().find(|e| !e.is_gateway() && e.address.contains(to));
        let task = self.evidence.task_name(&id);
        if own().next().is_none() {
            self.say(format!("{task} calls {to}, port {port}; it is not on a swarm network"));
            return Ok(WalkStep::End(End::Host));
        }
        let Some(endpoint) = overlay.or_else(|| own().find(|e| e.is_gateway())) else {
            let why =
                format!("{task} has no route to {to}: none of its networks contains this address");
            let remedy = "docker service update --network-add NETWORK SERVICE".to_owned();
            return Ok(WalkStep::End(End::Lost { why, remedy }));
        };
        let device = self.device(|iface| is_of(iface, endpoint))?;
        let Some((ifindex, iface)) = device else {
            let why = format!("the device of {task} is not in the tables of this node");
            return Ok(WalkStep::End(End::Lost {
                why,
                remedy: "swarmnet debug verify".to_owned(),
            }));
        };
        let by = match endpoint.is_gateway() {
            true => "by its gateway".to_owned(),
            false => format!("on network {}", self.evidence.network_name(endpoint.vni)),
        };
        self.say(format!("{task} ({}) calls {to}, port {port}, {by}", iface.addr.addr()));
        let frame = frame::call([VMAC, iface.mac], iface.addr.addr(), to, port);
        Ok(WalkStep::Packet(from_device(ifindex, &iface, frame, false)))
    }

    /// True if both addresses belong to this node, and it serves the port.
    fn is_own_call(&self, client: Ipv4Addr, to: Ipv4Addr, port: u16) -> Result<bool, DebugError> {
        let maps = &self.evidence.maps;
        let is_own = |address| maps.get::<LocalAddrs>(&Be32::new(address)).map(|own| own.is_some());
        let key = PortKey { addr: Be32::new(to), port: Be16::new(port), proto: TCP, pad: 0 };
        Ok(is_own(client)? && is_own(to)? && served_ports::find(maps, key).is_some())
    }

    fn process_calls(
        &mut self,
        source: Ipv4Addr,
        to: Ipv4Addr,
        port: u16,
    ) -> Result<WalkStep, DebugError> {
        self.say(format!("a process of the node calls {to}, port {port}"));
        let conf = self.evidence.maps.get::<Conf>(&0)?.unwrap_or_default();
        // The firewall sees the destination that the socket hook leaves.
        let (interface, address) =
            if conf.filters_processes == 0 { (HOST_DEVICE, MESH_SELF) } else { (LOOPBACK, to) };
        let destination = evaluate::End {
            interface: Some(interface),
            address: Some(address.into()),
            port: Some(port),
        };
        let rules = Handle::current().block_on(read());
        let verdict = paths::from_process(&rules, source, destination);
        if let Some(lost) = self.lost_by(verdict, PROCESS_REMEDY) {
            return Ok(WalkStep::End(lost));
        }
        // `sn_from_lo` passes frames on with the MAC of `lo` as their source.
        let frame = frame::call([VMAC, [0; 6]], source, to, port);
        let input = TestIn::default();
        Ok(WalkStep::Packet(TracePacket { hook: Hook::HostPair, input, frame, is_answer: false }))
    }

    fn client_calls(
        &mut self,
        client: Ipv4Addr,
        to: Ipv4Addr,
        port: u16,
    ) -> Result<WalkStep, DebugError> {
        let by_address = self.evidence.maps.get::<LocalAddrs>(&Be32::new(to))?;
        let is_uplink = |iface: &Iface| iface.flags & IFACE_UPLINK != 0;
        let known = match by_address {
            Some(index) => {
                self.evidence.maps.get::<Ifaces>(&index)?.filter(is_uplink).map(|_| index)
            }
            None => None,
        };
        let device = match known {
            Some(index) => Some(index),
            None => self.device(is_uplink)?.map(|(index, _)| index),
        };
        let Some(ifindex) = device else {
            let why = "swarmnet's eBPF programs are not attached to any interface of this node"
                .to_owned();
            return Ok(WalkStep::End(End::Lost {
                why,
                remedy: "swarmnet debug verify".to_owned(),
            }));
        };
        self.say(format!("{client} calls {to}, port {port}"));
        let (host, to_port) =
            (Handle::current().block_on(HostFirewall::observe())?, SocketAddrV4::new(to, port));
        if let Some((verdict, remedy)) =
            Handle::current().block_on(host.judge_client(&self.evidence.maps, client, to_port))
        {
            self.say("goes through the firewall of the node");
            if let Some(lost) = self.lost_by(verdict, &remedy) {
                return Ok(WalkStep::End(lost));
            }
        }
        // Frames of a test run arrive on `lo`, whose MAC is all zeros; with any other destination
        // MAC, the frame would not count as addressed to this host.
        let frame = frame::call([[0; 6], VMAC], client, to, port);
        let input = TestIn { ifindex, ..TestIn::default() };
        Ok(WalkStep::Packet(TracePacket { hook: Hook::Uplink, input, frame, is_answer: false }))
    }

    /// Runs the program of the packet's device, and follows its verdict.
    fn pass(&mut self, packet: TracePacket) -> Result<WalkStep, DebugError> {
        self.programs.load_for_trace(packet.hook).map_err(DebugError::Programs)?;
        let runner = self.programs.runner(packet.hook, false).map_err(DebugError::Run)?;
        let arrival = TestFrame { frame: packet.frame, input: packet.input, gso_size: 0 };
        let outcome = runner.run(&arrival).map_err(DebugError::Run)?;
        drop(runner);
        let rule = if packet.is_answer {
            None
        } else {
            self.deciding_rule(packet.hook, &arrival, &outcome)?
        };
        if let Some(reason) = lost_for(&outcome) {
            let (why, remedy) = rule
                .filter(|_| reason.number == DROP_POLICY)
                .unwrap_or_else(|| (reason.cause.to_owned(), reason.fix.to_owned()));
            return Ok(WalkStep::End(End::Lost { why, remedy }));
        }
        self.tell_choice(&arrival.frame, &outcome, packet.hook)?;
        self.steps.extend(rule.map(|(text, _)| text));
        let is_answer = packet.is_answer;
        if outcome.verdict != REDIRECTED {
            if packet.hook != Hook::Uplink {
                return self.leave(&outcome.frame).map(WalkStep::End);
            }
            return Ok(WalkStep::End(unpublished(frame::port(&outcome.frame))));
        }
        let TestOut { action, ifindex, vni, remote, .. } = outcome.out;
        Ok(match action {
            ACT_TUNNEL => {
                let to = remote.addr();
                let encrypted = ifindex == self.encrypted_device()?;
                let ifindex = arrival.input.ifindex;
                let hop = Hop { ifindex, to, vni, frame: &outcome.frame, is_answer, encrypted };
                let (step, routing) = hop.explain(self.evidence)?;
                self.say(step);
                self.routing = routing;
                WalkStep::End(End::Tunnel { to, vni, frame: outcome.frame, is_answer, encrypted })
            }
            ACT_PEER => self.deliver(ifindex, outcome.frame, is_answer)?,
            ACT_EGRESS | ACT_NEIGH | ACT_INGRESS if is_answer => {
                self.say(format!("the reply leaves for {}", frame::addresses(&outcome.frame).1));
                WalkStep::End(End::Answered)
            }
            _ => WalkStep::End(End::Host),
        })
    }

    /// Follows a task's packet through the host's firewall.
    fn leave(&mut self, packet: &[u8]) -> Result<End, DebugError> {
        let (host, (task, to)) =
            (Handle::current().block_on(HostFirewall::observe())?, frame::addresses(packet));
        let to = SocketAddrV4::new(to, frame::port(packet));
        let source = ContainerSource::of_gateway(self.evidence, &host.snapshot, task)
            .filter(|_| !host.receives(*to.ip()));
        if let Some(source) = &source {
            let Some(address) = source.address else {
                return Ok(End::Lost { why: source.lack("the caller"), remedy: source.remedy() });
            };
            let route = Handle::current().block_on(host.interface_from(task, *to.ip()));
            let Some(interface) = route else {
                let why = format!("the node has no route from {address} to {}", to.ip());
                let remedy = "check its routes and routing rules: ip route; ip rule".to_owned();
                return Ok(End::Lost { why, remedy });
            };
            let setting = source.setting;
            self.say(format!(
                "gets the source address {address} ({setting}), and is routed through {interface}"
            ));
        }
        let verdict = host.judge_task(&self.evidence.maps, task, to);
        Ok(self.lost_by(Handle::current().block_on(verdict), EGRESS_REMEDY).unwrap_or(End::Host))
    }

    /// Returns the end of a packet that the firewall drops.
    fn lost_by(&mut self, verdict: Verdict, remedy: &str) -> Option<End> {
        match verdict {
            Verdict::Accept => {}
            Verdict::Unknown(chain) => {
                self.is_uncertain = true;
                self.say(format!("it is unknown whether it passes {chain}"));
            }
            Verdict::Drop(chain) => {
                return Some(End::Lost {
                    why: format!("{chain} drops it"),
                    remedy: remedy.to_owned(),
                });
            }
        }
        None
    }

    /// Explains the verdict of a network policy on this node, if one has judged the packet.
    fn deciding_rule(
        &self,
        hook: Hook,
        arrival: &TestFrame,
        outcome: &RunOutcome,
    ) -> Result<Option<(String, String)>, DebugError> {
        let is_denied = outcome.out.reasons & 1 << DROP_POLICY != 0;
        let device = self.evidence.maps.get::<Ifaces>(&arrival.input.ifindex)?;
        let vni = device.map_or(arrival.input.vni, |iface| iface.vni);
        let judged = if is_denied || hook == Hook::Gateway {
            &arrival.frame
        } else if outcome.out.action == ACT_PEER {
            &outcome.frame
        } else {
            return Ok(None);
        };
        let (from, to) = frame::addresses(judged);
        Ok(policy::explain(
            self.evidence,
            &self.parties,
            &policy::Call { vni, from, to, port: frame::port(judged), is_denied },
        ))
    }

    /// Checks whether a program in the container listens on the port, and sends its answer back.
    fn deliver(
        &mut self,
        ifindex: u32,
        frame: Vec<u8>,
        is_answer: bool,
    ) -> Result<WalkStep, DebugError> {
        let iface = self.evidence.maps.get::<Ifaces>(&ifindex)?.unwrap_or_default();
        let Party { name, service } = self.parties.get(iface.vni, iface.addr.addr());
        if is_answer {
            self.say(format!("the reply arrives at {name}"));
            return Ok(WalkStep::End(End::Answered));
        }
        self.say(format!("arrives in the container of {name}"));
        let service = service.unwrap_or_else(|| name.clone());
        let port = frame::port(&frame);
        let mut endpoints = self.evidence.journal.joined().map(|(_, endpoint)| endpoint);
        let endpoint = endpoints.find(|endpoint| is_of(&iface, endpoint));
        let sandbox = endpoint.and_then(|endpoint| endpoint.sandbox.as_deref());
        let listeners = sandbox.and_then(|sandbox| task_sockets::of_namespace(sandbox).ok());
        let Some((endpoint, listeners)) = endpoint.zip(listeners) else {
            let why = format!("no process is running in the container of {name}");
            let remedy = format!("docker service ps {service}");
            return Ok(WalkStep::End(End::Lost { why, remedy }));
        };
        let (_, address) = frame::addresses(&frame);
        self.arrival = Some(Arrival { task: endpoint.task.clone(), address, port });
        if let Some((why, remedy)) = refusal(&listeners, [&name, &service], address, port) {
            return Ok(WalkStep::End(End::Lost { why, remedy }));
        }
        let task = assigned(&self.evidence.view, &endpoint.task);
        if task.is_some_and(|assigned| assigned.task.has_net_admin()) {
            self.is_uncertain = true;
            self.say(format!("it is unknown whether it passes the firewall rules inside {name}"));
        }
        self.say(format!("a process listens on port {port}"));
        let answer = frame::answer(&frame).ok_or(DebugError::NoTrace)?;
        Ok(WalkStep::Packet(from_device(ifindex, &iface, answer, true)))
    }

    /// Reports the backend that the programs have chosen for a virtual or published address.
    fn tell_choice(
        &mut self,
        before: &[u8],
        outcome: &RunOutcome,
        hook: Hook,
    ) -> Result<(), DebugError> {
        let ((_, asked), (_, chosen)) =
            (frame::addresses(before), frame::addresses(&outcome.frame));
        if asked == chosen || hook == Hook::Tunnel {
            return Ok(());
        }
        // Gateway addresses are the same on every node, so the node is needed, too.
        let node = match outcome.out.action {
            ACT_TUNNEL => {
                let nodes = self.evidence.maps.entries::<Nodes>()?;
                nodes
                    .into_iter()
                    .find(|(i, n)| *i > 0 && n.addr == outcome.out.remote)
                    .map(|(i, _)| i)
            }
            _ => Some(0),
        };
        let backends = self.evidence.maps.entries::<Backends>()?;
        let is_it = |backend: &Backend| {
            backend.addr.addr() == chosen && Some(backend.node & !NODE_ENCRYPTED) == node
        };
        let found = backends.iter().find(|(_, backend)| is_it(backend)).map(|(id, _)| *id);
        let keys = self.evidence.backend_keys();
        let task = found.and_then(|id| keys.get(&id)).map(|key| self.evidence.task_name(&key.task));
        let name = task.unwrap_or_else(|| chosen.to_string());
        let what = if hook == Hook::Task { "virtual" } else { "published" };
        self.say(format!("{asked} is a {what} address: {name} ({chosen}) was chosen"));
        Ok(())
    }

    fn device(&self, is_it: impl Fn(&Iface) -> bool) -> Result<Option<(u32, Iface)>, DebugError> {
        Ok(self.evidence.maps.entries::<Ifaces>()?.into_iter().find(|(_, iface)| is_it(iface)))
    }

    /// Returns the index of the encrypted tunnel's device; 0 if there is none.
    fn encrypted_device(&self) -> Result<u32, DebugError> {
        Ok(self.evidence.maps.get::<Conf>(&0)?.unwrap_or_default().wx_if)
    }
}

fn is_of(iface: &Iface, endpoint: &Endpoint) -> bool {
    (iface.vni, iface.addr.addr()) == (endpoint.vni, endpoint.address.ip())
}

/// Returns the packet as the task's device receives it from the task.
fn from_device(ifindex: u32, iface: &Iface, frame: Vec<u8>, is_answer: bool) -> TracePacket {
    let hook = if iface.flags & IFACE_GW != 0 { Hook::Gateway } else { Hook::Task };
    TracePacket { hook, input: TestIn { ifindex, ..TestIn::default() }, frame, is_answer }
}

/// Returns the end of a client's packet to a port that no service publishes.
fn unpublished(port: u16) -> End {
    let mut why = format!("no service publishes port {port}");
    if Handle::current().block_on(read()).foreign_rules().may_redirect {
        why.push_str(
            "; if a NAT rule of the node redirects it, trace the port that the rule leads to",
        );
    }
    End::Lost { why, remedy: "docker service ls; docker service update --publish-add".to_owned() }
}

/// Returns the reason why the packet was dropped or refused.
fn lost_for(outcome: &RunOutcome) -> Option<&'static Reason> {
    let reasons = outcome.out.reasons & !(1 << COUNT_OUTER_FRAG);
    let is_lost = reasons != 0 || outcome.verdict == DROPPED;
    is_lost.then(|| reason_of(reasons.trailing_zeros())).flatten()
}
