//! Pure: turns the reports of all nodes into results of the connectivity test: whether each path
//! between two nodes carries full frames, and if not, where frames get lost and how to mend the
//! path.

mod loss;
mod routing;

use std::collections::BTreeMap;

use swarmnet_manager::judge::{TestScope, is_path_tested};
use swarmnet_model::defaults::DATA_PATH_PORT;
use swarmnet_model::diagnostics::connectivity::{
    Connectivity, NodeTested, PathFound, PathTested, ProbeReport, Problem,
};
use swarmnet_model::network::encryption::{ENCRYPTION_PORT, EncryptionScope};
use swarmnet_model::network::tunnel_overhead;
use swarmnet_model::{Node, NodeId, NodeState};

use self::loss::Loss;
use self::routing::routing;

/// Returns the test result for every node, and for every tested path from a node with a report to a node that is up.
pub(crate) fn assess(scope: &TestScope<'_>, found: &BTreeMap<NodeId, ProbeReport>) -> Connectivity {
    let nodes: Vec<_> =
        scope.tables.nodes.values().map(|node| tested(scope, node, found)).collect();
    if !is_path_tested(scope.tables) {
        return Connectivity { nodes, paths: Vec::new() };
    }
    let cluster = scope.tables.cluster.as_ref();
    let port = cluster.map_or(DATA_PATH_PORT, |cluster| cluster.data_path_port);
    let mut paths = Vec::new();
    for from in &nodes {
        let Some(report) = found.get(&from.id).filter(|f| f.problem.is_none()) else { continue };
        let others = nodes.iter().filter(|to| to.id != from.id && is_up(scope, &to.id));
        for to in others {
            let clear = NodePair { from, to, port, encrypted: false };
            let is_encrypted = sends_encrypted(scope, &clear, report);
            let mut tested = if is_encrypted {
                encrypted_path(scope, &clear, report, found)
            } else {
                path(&clear, report, found)
            };
            tested.problem =
                tested.problem.or_else(|| encrypted_problem(scope, &clear, report, found));
            tested.routing = Some(routing(scope.tables, found, from, to, is_encrypted));
            paths.push(tested);
        }
    }
    Connectivity { nodes, paths }
}

fn is_up(scope: &TestScope<'_>, id: &NodeId) -> bool {
    scope.tables.nodes.get(id).is_some_and(|node| node.status.state == NodeState::Ready)
}

fn tested(scope: &TestScope<'_>, node: &Node, found: &BTreeMap<NodeId, ProbeReport>) -> NodeTested {
    let hostname = node.description.as_ref().map(|d| d.hostname.clone()).unwrap_or_default();
    let hostname = if hostname.is_empty() { node.id.to_string() } else { hostname };
    let problem = |what: String, fix: &str| {
        let hop = hostname.clone();
        Some(Problem { hop, what, fix: fix.to_owned() })
    };
    let problem = match found.get(&node.id) {
        Some(report) => report.problem.clone().and_then(|text| {
            problem(format!("could not test: {text}"), "see the daemon's log on that node")
        }),
        None if node.status.state != NodeState::Ready => problem(
            format!("not tested: the node is {}", node.status.state.as_str()),
            "start it and its daemon, or remove it with `docker node rm`",
        ),
        None if !scope.asked.contains(&node.id) => problem(
            "not tested: it has no session with the managers now".to_owned(),
            "is its daemon running, and does it reach the managers?",
        ),
        None => problem(
            "did not report its results in time".to_owned(),
            "see the daemon's log on that node",
        ),
    };
    NodeTested { id: node.id.clone(), hostname, addr: node.data_path_addr(), problem }
}

struct NodePair<'a> {
    from: &'a NodeTested,
    to: &'a NodeTested,
    port: u16,
    /// True for the path through the encrypted tunnel.
    encrypted: bool,
}

/// True if all traffic of a path takes the encrypted tunnel. A node tests no clear path to such a peer.
fn sends_encrypted(scope: &TestScope<'_>, clear: &NodePair<'_>, report: &ProbeReport) -> bool {
    scope.tables.encryption_mode().applies_between(clear.from.addr, clear.to.addr)
        && report.paths.iter().all(|path| path.to != clear.to.id)
}

fn encrypted_path(
    scope: &TestScope<'_>,
    clear: &NodePair<'_>,
    report: &ProbeReport,
    all: &BTreeMap<NodeId, ProbeReport>,
) -> PathTested {
    let key_of = |node: &NodeTested| scope.tables.nodes.get(&node.id)?.tunnel_key();
    let port = key_of(clear.to).map_or(ENCRYPTION_PORT, |key| key.port);
    let way = NodePair { port, encrypted: true, ..*clear };
    let mut tested = path(&way, report, all);
    if let Some(node) = [way.from, way.to].into_iter().find(|node| key_of(node).is_none()) {
        let what = format!("no traffic passes, because {} cannot encrypt", node.hostname);
        tested.problem =
            Some(way.at(what, format!("run `swarmnet check-config` on {}", node.hostname)));
    }
    tested
}

/// Returns the problem of the tunnel for encrypted networks, between two nodes that both have one.
fn encrypted_problem(
    scope: &TestScope<'_>,
    clear: &NodePair<'_>,
    report: &ProbeReport,
    all: &BTreeMap<NodeId, ProbeReport>,
) -> Option<Problem> {
    let is_tested = report.encrypted_paths.iter().any(|path| path.to == clear.to.id);
    let is_used = is_tested && scope.tables.encryption_scope() != EncryptionScope::Nothing;
    is_used.then(|| encrypted_path(scope, clear, report, all).problem)?
}

fn path(
    way: &NodePair<'_>,
    report: &ProbeReport,
    all: &BTreeMap<NodeId, ProbeReport>,
) -> PathTested {
    let (paths, mtu) = match way.encrypted {
        true => (&report.encrypted_paths, report.encrypted_mtu),
        false => (&report.paths, report.mtu),
    };
    let found = paths.iter().find(|path| path.to == way.to.id);
    let problem = match found {
        Some(found) => way.problem(found, mtu, all),
        None => Some(
            way.at(
                "was not tested in time".to_owned(),
                "run the test again; a node that has just joined may not be known to all nodes yet"
                    .to_owned(),
            ),
        ),
    };
    PathTested {
        from: way.from.hostname.clone(),
        to: way.to.hostname.clone(),
        sent: found.map_or(0, |path| path.sent),
        answered: found.map_or(0, |path| path.answered),
        round_trip_us: found.and_then(|path| path.round_trip_us),
        mtu,
        largest: found.map_or(0, |path| path.largest),
        problem,
        routing: None,
    }
}

impl NodePair<'_> {
    fn at(&self, what: String, fix: String) -> Problem {
        let tunnel = if self.encrypted { ", encrypted" } else { "" };
        Problem {
            hop: format!("{} → {}{tunnel}", self.from.hostname, self.to.hostname), what, fix
        }
    }

    fn back(&self) -> NodePair<'_> {
        NodePair { from: self.to, to: self.from, ..*self }
    }

    fn problem(
        &self,
        found: &PathFound,
        mtu: u32,
        all: &BTreeMap<NodeId, ProbeReport>,
    ) -> Option<Problem> {
        if found.answered == 0 {
            return Some(self.silence(found, all));
        }
        // Loss comes first, because it can make each of the other checks fail.
        if let Some(loss) = Loss::between(all, &self.from.id, &self.to.id, self.encrypted) {
            return Some(self.lossy(&loss));
        }
        if found.largest < mtu {
            return Some(self.too_narrow(found, mtu));
        }
        if !found.whole {
            let what = "full-size replies are lost".to_owned();
            return Some(self.back().at(what, "check the return path and its MTU".to_owned()));
        }
        if let Some(percent @ 20..) = found.bulk_loss_percent {
            let what =
                format!("single frames pass, but a bulk transfer loses {percent} % of its frames");
            return Some(self.at(
                what,
                "look for a rate limit on UDP, and for drops in: ethtool -S INTERFACE".to_owned(),
            ));
        }
        None
    }

    /// Explains a path without answers: frames are lost either on the way there or on the way back.
    fn silence(&self, found: &PathFound, all: &BTreeMap<NodeId, ProbeReport>) -> Problem {
        let (from, to, port) = (self.from, self.to, self.port);
        if self.encrypted {
            // A handshake needs both directions, so the blocked one is not known.
            let what =
                format!("no encrypted traffic from {} arrives at {}", from.hostname, to.hostname);
            let fix = format!(
                "let {port}/udp pass between {} and {}, in both directions: host firewalls, security groups",
                from.addr, to.addr
            );
            return self.at(what, fix);
        }
        if let Some(refusal) = &found.refused {
            let what = format!("{} refuses to send to {}: {refusal}", from.hostname, to.addr);
            return self.at(what, self.remedy_of_refusal());
        }
        let seen_by_other = all.get(&to.id).and_then(|report| {
            report.paths.iter().find(|path| path.to == from.id).map(|path| path.heard)
        });
        let blocked = |way: &NodePair<'_>| {
            let (from, to) = (way.from, way.to);
            let fix = format!(
                "let {port}/udp pass from {} to {}: host firewalls, security groups, routes",
                from.addr, to.addr
            );
            (format!("no traffic from {} arrives at {}", from.hostname, to.hostname), fix)
        };
        if seen_by_other == Some(true) {
            let back = self.back();
            let (what, fix) = blocked(&back);
            return back.at(what, fix);
        }
        let (what, fix) = blocked(self);
        self.at(what, fix)
    }

    fn remedy_of_refusal(&self) -> String {
        let (addr, port) = (self.to.addr, self.port);
        format!(
            "check that the daemon is running there, that {port}/udp is allowed, and that {addr} has a route"
        )
    }

    fn too_narrow(&self, found: &PathFound, mtu: u32) -> Problem {
        let overhead = tunnel_overhead(self.encrypted);
        let (carried, needed) = (found.largest + overhead, mtu + overhead);
        let outcome = match found.whole {
            true => "larger ones are fragmented, which is slow",
            false => "larger ones are lost",
        };
        let what = format!(
            "the underlay carries only {carried} bytes, full frames need {needed}: {outcome}"
        );
        let fix = format!(
            "raise the path MTU to {needed}, or configure {} with `ip route … mtu {carried}`, or \
             create networks with `-o com.docker.network.driver.mtu={}`",
            self.from.hostname, carried
        );
        self.at(what, fix)
    }

    /// Returns the same problem for both directions, because each frame has taken both.
    fn lossy(&self, loss: &Loss) -> Problem {
        let mut ends = [self.from.hostname.as_str(), self.to.hostname.as_str()];
        ends.sort_unstable();
        let tunnel = if self.encrypted { ", encrypted" } else { "" };
        Problem {
            hop: format!("{}{tunnel}", ends.join(" ↔ ")),
            what: loss.to_string(),
            fix: "look for a bad link, an overloaded host or a rate limit".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use swarmnet_manager::world::World;
    use swarmnet_model::limits::CONNECTIVITY_NODES_MAX;

    use super::*;

    const MTU: u32 = 1_450;

    fn good(to: &str) -> PathFound {
        PathFound {
            to: NodeId::from_text(to),
            refused: None,
            sent: 10,
            answered: 10,
            gaps: 0,
            round_trip_us: Some(90),
            heard: true,
            largest: MTU,
            whole: true,
            bulk_loss_percent: Some(0),
        }
    }

    fn silent(to: &str, heard: bool) -> PathFound {
        let round_trip_us = None;
        PathFound { answered: 0, largest: 0, whole: false, heard, round_trip_us, ..good(to) }
    }

    /// Returns the result of a test between nodes `a` and `b`, from the path that each has found.
    fn result(of_a: PathFound, of_b: PathFound) -> Connectivity {
        let world = World::given("node a\nnode b");
        let report = |path| ProbeReport { mtu: MTU, paths: vec![path], ..ProbeReport::default() };
        let (a, b) = (NodeId::from_text("a"), NodeId::from_text("b"));
        let asked = [a.clone(), b.clone()].into();
        let found = [(a, report(of_a)), (b, report(of_b))].into();
        assess(&TestScope { tables: &world.tables, asked: &asked }, &found)
    }

    fn problems(result: &Connectivity) -> Vec<String> {
        let problems = result.paths.iter().filter_map(|path| path.problem.as_ref());
        problems.map(|problem| format!("{}: {}", problem.hop, problem.what)).collect()
    }

    #[test]
    fn a_way_that_carries_everything_is_good() {
        let result = result(good("b"), good("a"));
        assert!(result.is_good());
        assert_eq!(result.paths.len(), 2);
    }

    #[test]
    fn a_swarm_that_is_too_large_for_path_tests_still_names_its_silent_nodes() {
        let lines = (0..=CONNECTIVITY_NODES_MAX).map(|index| format!("node n{index}\n"));
        let world = World::given(&lines.collect::<String>());
        let asked: BTreeSet<_> = world.tables.nodes.keys().cloned().collect();
        let mut found: BTreeMap<_, _> =
            asked.iter().map(|id| (id.clone(), ProbeReport::default())).collect();
        found.remove(&NodeId::from_text("n7"));
        let result = assess(&TestScope { tables: &world.tables, asked: &asked }, &found);
        let silent = result.nodes.iter().filter(|node| node.problem.is_some());
        assert_eq!(Vec::from_iter(silent.map(|node| node.hostname.as_str())), ["n7"]);
        assert!(result.paths.is_empty());
    }

    #[test]
    fn silence_is_the_way_on_which_nothing_arrives() {
        let both = result(silent("b", false), silent("a", false));
        assert!(!both.is_good());
        let texts =
            ["a → b: no traffic from a arrives at b", "b → a: no traffic from b arrives at a"];
        assert_eq!(problems(&both), texts);
        let back = result(silent("b", true), silent("a", false));
        assert_eq!(problems(&back), [texts[0], texts[0]], "a hears b: its answers are lost");
        let fix = &back.paths[0].problem.as_ref().unwrap().fix;
        assert!(fix.contains("4789/udp"), "{fix}");
    }

    #[test]
    fn a_refusal_is_told_as_the_system_said_it() {
        let refused = Some("connection refused".to_owned());
        let result = result(PathFound { refused, ..silent("b", false) }, silent("a", false));
        assert!(problems(&result)[0].contains("connection refused"));
    }

    #[test]
    fn a_narrow_way_is_named_with_what_it_carries() {
        let narrow = |whole| PathFound { largest: 1_350, whole, ..good("b") };
        let lost = result(narrow(false), good("a"));
        assert_eq!(
            problems(&lost),
            [
                "a → b: the underlay carries only 1400 bytes, full frames need 1500: larger ones are \
              lost"
            ]
        );
        let pieces = result(narrow(true), good("a"));
        assert!(problems(&pieces)[0].ends_with("are fragmented, which is slow"));
        assert!(pieces.paths[0].problem.as_ref().unwrap().fix.contains("driver.mtu=1400"));
    }

    #[test]
    fn a_blocked_encrypted_tunnel_is_named_with_its_port() {
        let world = World::given("node a key=1\nnode b key=2\nnetwork net 10.0.1.0/24 encrypted");
        let report = ProbeReport {
            mtu: MTU,
            paths: vec![good("b")],
            encrypted_paths: vec![silent("b", false)],
            ..ProbeReport::default()
        };
        let found = [(NodeId::from_text("a"), report)].into();
        let result = assess(&TestScope { tables: &world.tables, asked: &BTreeSet::new() }, &found);
        assert_eq!(
            problems(&result),
            ["a → b, encrypted: no encrypted traffic from a arrives at b"]
        );
        assert!(result.paths[0].problem.as_ref().unwrap().fix.starts_with("let 7946/udp pass"));
    }

    #[test]
    fn between_public_addresses_only_the_tunnel_in_use_is_judged() {
        let judged = |key: &str, paths, encrypted_paths| {
            let world =
                World::given(&format!("node a key=1 data-path=203.0.113.1\nnode b key={key}"));
            let report = ProbeReport {
                mtu: MTU,
                paths,
                encrypted_mtu: MTU,
                encrypted_paths,
                ..ProbeReport::default()
            };
            let found = [(NodeId::from_text("a"), report)].into();
            problems(&assess(&TestScope { tables: &world.tables, asked: &BTreeSet::new() }, &found))
        };
        assert_eq!(judged("2", vec![], vec![good("b")]), [""; 0]);
        assert_eq!(
            judged("2", vec![good("b")], vec![silent("b", false)]),
            [""; 0],
            "before the switch"
        );
        let blocked = "a → b, encrypted: no encrypted traffic from a arrives at b";
        assert_eq!(judged("2", vec![], vec![silent("b", false)]), [blocked]);
        let unable = "a → b, encrypted: no traffic passes, because b cannot encrypt";
        assert_eq!(judged("unable", vec![], vec![]), [unable]);
    }

    #[test]
    fn lasting_loss_is_one_problem_of_the_pair_and_not_of_its_mtu() {
        let lossy = |to| PathFound { sent: 330, answered: 320, gaps: 10, ..good(to) };
        let both = result(PathFound { largest: 900, ..lossy("b") }, lossy("a"));
        let text = "a ↔ b: packet loss of 3.0 %, there or on the way back (20 of 660 frames)";
        assert_eq!(problems(&both), [text; 2]);
        let one = result(good("b"), lossy("a"));
        assert_eq!(problems(&one), [text.replace("20 of 660", "10 of 330").as_str(); 2]);
    }

    #[test]
    fn stray_losses_and_a_short_outage_are_no_problem() {
        let stray = PathFound { sent: 1_400, answered: 1_397, gaps: 3, ..good("b") };
        let outage = PathFound { sent: 1_400, answered: 1_360, gaps: 1, ..good("a") };
        assert!(result(stray, outage).is_good());
    }

    #[test]
    fn ten_frames_show_only_heavy_loss() {
        let is_good = |answered| result(PathFound { answered, ..good("b") }, good("a")).is_good();
        assert_eq!([9, 8, 7].map(is_good), [true, true, false]);
    }

    #[test]
    fn a_node_that_says_nothing_is_named_with_the_reason() {
        let world = World::given("node a\nnode b down\nnode c\nnode d");
        let asked = [NodeId::from_text("a"), NodeId::from_text("c")].into();
        let report = ProbeReport { mtu: MTU, ..ProbeReport::default() };
        let found = [(NodeId::from_text("a"), report)].into();
        let result = assess(&TestScope { tables: &world.tables, asked: &asked }, &found);
        let reasons: Vec<_> =
            result.nodes.iter().map(|n| n.problem.as_ref().map(|p| &*p.what)).collect();
        let late = Some("did not report its results in time");
        let away = Some("not tested: it has no session with the managers now");
        assert_eq!(reasons, [None, Some("not tested: the node is down"), late, away]);
        let ways: Vec<_> = result.paths.iter().map(|p| (&*p.from, &*p.to)).collect();
        assert_eq!(ways, [("a", "c"), ("a", "d")], "nobody is blamed for a node that is down");
        assert!(!result.is_good());
    }
}
