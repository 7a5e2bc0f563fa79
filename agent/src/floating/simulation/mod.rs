//! Elections of several nodes on a simulated network, on a LAN or in a cloud.

mod faults;
mod stories;

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use swarmnet_model::Timestamp;

use super::advertisement::Advertisement;
use super::desired::{Candidacy, NodeKey};
use super::election::actions::Action;
use super::election::{Election, Observed, Probe};
use super::members::Speaker;
use super::state::{Role, State};
use super::ticks::{SECOND, STALL};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Network {
    /// Cuts concern the tunnel, and with `shares_cuts` the clients' subnet, too.
    Lan { shares_cuts: bool },
    /// A hook takes `hook` ticks.
    Cloud { hook: u64, passes_ping: bool },
}

const LAN: Network = Network::Lan { shares_cuts: true };
const CLOUD: Network = Network::Cloud { hook: SECOND / 2, passes_ping: true };

enum Message {
    State(usize, State, Speaker),
    Advertisements(Vec<Advertisement>),
    Answer(usize),
    Beacon(usize, bool),
}

#[expect(clippy::struct_excessive_bools, reason = "independent faults")]
struct Host {
    election: Election,
    /// State in the map, by which the programs answer.
    lasting: State,
    inbox: Vec<Message>,
    is_answered: bool,
    is_on: bool,
    has_daemon: bool,
    has_carrier: bool,
    /// False if the host's port in the clients' network passes nothing; in a cloud, its hook fails then.
    reaches_clients: bool,
    is_drained: bool,
    has_task: bool,
    /// Ticks until the running hook ends, and its result.
    hook: Option<(u64, Option<bool>)>,
    hook_runs: u32,
    /// Ticks that the daemon has missed.
    stall: u64,
}

struct Swarm {
    network: Network,
    hosts: Vec<Host>,
    /// Directions in which nothing passes.
    cuts: BTreeSet<(usize, usize)>,
    /// Host to which clients send: by the last announcement, or by the cloud's route.
    route: Option<usize>,
    moves: u32,
    now: i64,
    loss: f64,
    is_in_use: bool,
    random: StdRng,
}

fn key(host: usize) -> NodeKey {
    Ipv4Addr::new(10, 0, 0, u8::try_from(host).unwrap() + 1).into()
}

fn index(node: NodeKey) -> usize {
    usize::from(node.addr().octets()[3]) - 1
}

fn boot(host: usize) -> Host {
    Host {
        election: Election::new(key(host), 7, State::default()),
        lasting: State::default(),
        inbox: Vec::new(),
        is_answered: false,
        is_on: true,
        has_daemon: true,
        has_carrier: true,
        reaches_clients: true,
        is_drained: false,
        has_task: true,
        hook: None,
        hook_runs: 0,
        stall: 0,
    }
}

impl Swarm {
    fn new(network: Network, hosts: usize, seed: u64) -> Self {
        Self {
            network,
            hosts: (0..hosts).map(boot).collect(),
            cuts: BTreeSet::new(),
            route: None,
            moves: 0,
            now: 0,
            loss: 0.0,
            is_in_use: false,
            random: StdRng::seed_from_u64(seed),
        }
    }

    /// Returns a swarm with its holder.
    fn settled(network: Network, hosts: usize, seed: u64) -> (Self, usize) {
        let mut swarm = Self::new(network, hosts, seed);
        let holder = swarm.holder_after(3 * SECOND / 2 + swarm.hook_time());
        if network != LAN {
            // The pause between two calls of a cloud's API passes.
            swarm.holder_after(3 * SECOND);
        }
        swarm.moves = 0;
        (swarm, holder)
    }

    fn hook_time(&self) -> u64 {
        if let Network::Cloud { hook, .. } = self.network { hook } else { 0 }
    }

    fn cut(&mut self, one: usize, other: usize) {
        self.cuts.extend([(one, other), (other, one)]);
    }

    fn isolate(&mut self, host: usize) {
        (0..self.hosts.len()).filter(|it| *it != host).for_each(|other| self.cut(host, other));
    }

    fn restart_daemon(&mut self, own: usize) {
        let host = &mut self.hosts[own];
        (host.election, host.hook) = (Election::new(key(own), 7, host.lasting), None);
        (host.has_daemon, host.inbox) = (true, Vec::new());
    }

    fn holders_after(&mut self, ticks: u64) -> Vec<usize> {
        let mut order = Vec::from_iter(0..self.hosts.len());
        for _ in 0..ticks {
            // Nodes keep their phases for a while.
            if self.random.random_ratio(1, 8) {
                order.shuffle(&mut self.random);
            }
            order.iter().for_each(|host| self.tick(*host));
        }
        (0..self.hosts.len()).filter(|it| self.holds(*it)).collect()
    }

    #[track_caller]
    fn holder_after(&mut self, ticks: u64) -> usize {
        let holders = self.holders_after(ticks);
        assert_eq!(holders.len(), 1, "{holders:?}");
        holders[0]
    }

    fn holds(&self, host: usize) -> bool {
        self.hosts[host].is_on && self.hosts[host].lasting.role.holds()
    }

    /// True if the tunnel from one host to another works.
    fn is_open(&self, from: usize, to: usize) -> bool {
        [from, to].iter().all(|it| self.hosts[*it].is_on && self.hosts[*it].has_carrier)
            && !self.cuts.contains(&(from, to))
    }

    fn are_linked(&self, one: usize, other: usize) -> bool {
        self.is_open(one, other) && self.is_open(other, one)
    }

    /// True if clients that send to this host reach a task.
    fn can_serve(&self, host: usize) -> bool {
        let has_backend = |it: usize| self.hosts[it].has_task && self.are_linked(host, it);
        self.hosts[host].reaches_clients && (0..self.hosts.len()).any(has_backend)
    }

    fn is_served(&self) -> bool {
        self.route.is_some_and(|host| self.can_serve(host))
    }

    fn tick(&mut self, own: usize) {
        self.run_hook(own);
        if !self.hosts[own].is_on || !self.hosts[own].has_daemon {
            self.hosts[own].stall += 1;
            // The socket's buffer has room for a second.
            return self.hosts[own].inbox.truncate(200);
        }
        self.now += 1;
        let (candidacy, backends) = (self.candidacy(own), self.backends());
        let (has_hook, host) =
            (matches!(self.network, Network::Cloud { .. }), &mut self.hosts[own]);
        let observed = Observed {
            candidacy: &candidacy,
            backends: &backends,
            is_connected: host.has_carrier,
            is_stopping: false,
            has_hook,
            is_hook_broken: false,
            probe: if has_hook { Probe::Ping } else { Probe::Neighbor },
            is_answered: std::mem::take(&mut host.is_answered),
            is_in_use: self.is_in_use,
            allowed_clients: 0,
            now: Timestamp(self.now),
        };
        if std::mem::take(&mut host.stall) >= STALL {
            host.election.outlive_rival();
        }
        host.receive();
        host.election.advance(&observed);
        self.follow_hook(own);
        self.hosts[own].lasting = self.hosts[own].election.state().lasting();
        for action in self.hosts[own].election.actions(&observed) {
            self.apply(own, action);
        }
    }

    fn candidacy(&self, own: usize) -> Candidacy {
        let others = |is_drained| {
            let all = (0..self.hosts.len())
                .filter(|it| *it != own && self.hosts[*it].is_drained == is_drained);
            all.map(key).collect()
        };
        let is_drained = self.hosts[own].is_drained;
        Candidacy {
            may_hold: !is_drained,
            is_standby: !is_drained,
            is_witness: is_drained,
            standbys: others(false),
            witnesses: others(true),
            ..Candidacy::default()
        }
    }

    fn backends(&self) -> [Vec<NodeKey>; 1] {
        [(0..self.hosts.len()).filter(|it| self.hosts[*it].has_task).map(key).collect()]
    }

    /// Lets the process of a hook work, which needs no daemon.
    fn run_hook(&mut self, own: usize) {
        let host = &mut self.hosts[own];
        match &mut host.hook {
            Some((0, result @ None)) if host.is_on => {
                *result = Some(host.reaches_clients);
                if host.reaches_clients {
                    self.lead_clients_to(own);
                }
            }
            Some((left @ 1.., _)) if host.is_on => *left -= 1,
            _ => {}
        }
    }

    /// Starts, kills and ends the hook as the election says.
    fn follow_hook(&mut self, own: usize) {
        let (network, host) = (self.network, &mut self.hosts[own]);
        match (host.election.runs_hook(), host.hook, network) {
            (false, ..) => host.hook = None,
            (true, _, Network::Lan { .. }) => host.election.end_hook(true),
            (true, None, Network::Cloud { hook, .. }) => {
                (host.hook, host.hook_runs) = (Some((hook, None)), host.hook_runs + 1);
            }
            (true, Some((_, Some(result))), _) => {
                host.hook = None;
                host.election.end_hook(result);
            }
            (true, Some((_, None)), _) => {}
        }
    }

    fn lead_clients_to(&mut self, host: usize) {
        self.moves += u32::from(self.route.replace(host) != Some(host));
    }

    fn apply(&mut self, own: usize, action: Action) {
        let election = &self.hosts[own].election;
        match action {
            Action::Heartbeat(to) => {
                self.send(own, index(to), Message::State(own, election.state(), Speaker::Daemon));
            }
            Action::Advertise(to) => {
                self.send(
                    own,
                    index(to),
                    Message::Advertisements(election.advertisements(to, [0; 6])),
                );
            }
            Action::Query(to) => self.query(own, index(to)),
            Action::TryPath(to) if self.passes(own, index(to)) => {
                self.send(index(to), own, Message::Answer(index(to)))
            }
            Action::Beacon { to, confirms } if self.passes_in_subnet(own, index(to)) => {
                self.hosts[index(to)].inbox.push(Message::Beacon(own, confirms));
            }
            Action::Probe => self.hosts[own].is_answered |= self.is_answered(own),
            Action::Announce
                if matches!(self.network, Network::Lan { .. })
                    && self.hosts[own].reaches_clients =>
            {
                self.lead_clients_to(own);
            }
            Action::TryPath(_) | Action::Beacon { .. } | Action::Announce | Action::Avoid(_) => {}
        }
    }

    /// Does what `answer_query` of the programs does.
    fn query(&mut self, own: usize, asked: usize) {
        if !self.passes(own, asked) {
            return;
        }
        let (asking, lasting) = (self.hosts[own].election.state(), &mut self.hosts[asked].lasting);
        let mut answer = *lasting;
        if lasting.role.holds()
            && asking.role == Role::Holding
            && asking.takeover.term > lasting.takeover.term
        {
            answer.role = if lasting.role == Role::Leaving { Role::Standby } else { Role::Yielded };
            lasting.role = Role::Standby;
        }
        self.send(asked, own, Message::State(asked, answer, Speaker::Programs));
    }

    fn is_answered(&mut self, own: usize) -> bool {
        match self.network {
            Network::Lan { .. } => (0..self.hosts.len()).any(|it| {
                it != own
                    && self.holds(it)
                    && self.passes_in_subnet(own, it)
                    && self.passes_in_subnet(it, own)
            }),
            Network::Cloud { passes_ping, .. } => {
                let answers = |it: usize| self.holds(it) && self.hosts[it].reaches_clients;
                passes_ping && self.hosts[own].reaches_clients && self.route.is_some_and(answers)
            }
        }
    }

    fn passes(&mut self, from: usize, to: usize) -> bool {
        self.is_open(from, to) && !self.random.random_bool(self.loss)
    }

    fn passes_in_subnet(&self, from: usize, to: usize) -> bool {
        let is_plugged = |it: &Host| it.is_on && it.has_carrier && it.reaches_clients;
        [from, to].iter().all(|it| is_plugged(&self.hosts[*it]))
            && (self.network != LAN || self.is_open(from, to))
    }

    fn send(&mut self, from: usize, to: usize, message: Message) {
        if self.passes(from, to) {
            self.hosts[to].inbox.push(message);
        }
    }
}

impl Host {
    fn receive(&mut self) {
        for message in std::mem::take(&mut self.inbox) {
            match message {
                Message::State(from, state, speaker) => {
                    if speaker == Speaker::Programs {
                        self.election.note_answer(key(from));
                    }
                    self.election.hear(key(from), state, [0; 6], speaker);
                }
                Message::Advertisements(all) => all.iter().for_each(|it| self.election.learn(it)),
                Message::Answer(from) => self.election.note_answer(key(from)),
                Message::Beacon(from, confirms) => self.election.note_beacon(key(from), confirms),
            }
        }
    }
}
