//! Pure: the part of `swarmnet connectivity test` about the ways of paths. Equal results share a line,
//! so its length does not depend on the number of nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};

use swarmnet_model::diagnostics::connectivity::PathTested;
use swarmnet_model::diagnostics::routing::{Cause, Exception, PathRouting, Reason, Way};

/// Further nodes or pairs that a line names.
const NAMES_MAX: usize = 3;
/// Lines about traffic that takes another way than its pair of nodes.
const EXCEPTION_LINES_MAX: usize = 10;

/// Returns the cell of a way in the table.
pub(super) fn name_of(way: Way) -> &'static str {
    match way {
        Way::Direct => "direct",
        Way::Vxlan => "VXLAN",
        Way::Encrypted => "WireGuard",
        Way::Unknown => "unknown",
    }
}

/// Number of paths with each way, the reasons, and the exceptions.
pub(super) struct RoutingText<'a>(pub(super) &'a [PathTested]);

impl Display for RoutingText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut by_way: BTreeMap<Way, usize> = BTreeMap::new();
        for (_, routed) in self.paths() {
            *by_way.entry(routed.routing.way).or_default() += 1;
        }
        if by_way.is_empty() {
            return Ok(());
        }
        let counts = by_way.iter().map(|(way, count)| format!("{count} {}", name_of(*way)));
        writeln!(f, "\nways of these paths: {}", Vec::from_iter(counts).join(", "))?;
        self.write_reasons(f)?;
        self.write_exceptions(f)
    }
}

impl RoutingText<'_> {
    fn paths(&self) -> impl Iterator<Item = (&PathTested, &PathRouting)> {
        self.0.iter().filter_map(|path| Some((path, path.routing.as_ref()?)))
    }

    /// Writes a line for each cause: its first reason, and the other nodes or pairs that have it.
    fn write_reasons(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut by_cause: BTreeMap<Cause, BTreeMap<String, &str>> = BTreeMap::new();
        for (path, routed) in self.paths() {
            let Some(reason) = &routed.routing.reason else { continue };
            let texts = by_cause.entry(reason.cause).or_default();
            texts.entry(subject(path, reason)).or_insert(&reason.text);
        }
        for texts in by_cause.values() {
            let Some(first_text) = texts.values().next() else { continue };
            let others: Vec<_> = texts.keys().skip(1).map(String::as_str).collect();
            match others.as_slice() {
                [] => writeln!(f, "  {first_text}")?,
                names => writeln!(f, "  {first_text}; likewise {}", some_of(names))?,
            }
        }
        Ok(())
    }

    /// Writes a line for each kind of traffic, with the first path that has it.
    fn write_exceptions(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut by_traffic: BTreeMap<_, Vec<(&PathTested, &Exception)>> = BTreeMap::new();
        let mut is_incomplete = false;
        for (path, routed) in self.paths() {
            is_incomplete |= routed.unlisted > 0;
            for exception in &routed.exceptions {
                let cause = exception.routing.reason.as_ref().map(|reason| reason.cause);
                by_traffic.entry((&exception.traffic, cause)).or_default().push((path, exception));
            }
        }
        if by_traffic.is_empty() {
            return Ok(());
        }
        writeln!(f, "\nrecent traffic that takes another way:")?;
        for group in by_traffic.values().take(EXCEPTION_LINES_MAX) {
            let Some((first, Exception { traffic, routing })) = group.first() else { continue };
            write!(f, "  {}: {traffic} ", hop(first))?;
            match &routing.reason {
                Some(reason) => write!(f, "uses VXLAN: {}", reason.text)?,
                None => write!(f, "is direct")?,
            }
            let others: BTreeSet<_> = group.iter().skip(1).map(|(path, _)| hop(path)).collect();
            match Vec::from_iter(others.iter().map(String::as_str)).as_slice() {
                [] => writeln!(f)?,
                names => writeln!(f, "; likewise {}", some_of(names))?,
            }
        }
        if is_incomplete || by_traffic.len() > EXCEPTION_LINES_MAX {
            writeln!(f, "  and more; `swarmnet debug trace` shows the way of one connection")?;
        }
        Ok(())
    }
}

fn hop(path: &PathTested) -> String {
    format!("{} → {}", path.from, path.to)
}

/// Returns the node or the pair that a reason is about; both directions are one pair. The setting has neither.
fn subject(path: &PathTested, reason: &Reason) -> String {
    if reason.cause == Cause::Off {
        return String::new();
    }
    if reason.cause.is_of_one_node() {
        return reason.node.clone();
    }
    let mut ends = [path.from.as_str(), path.to.as_str()];
    ends.sort_unstable();
    ends.join(" ↔ ")
}

/// Lists the first names, and counts the rest.
fn some_of(names: &[&str]) -> String {
    let (listed, rest) = names.split_at(names.len().min(NAMES_MAX));
    match rest.len() {
        0 => listed.join(", "),
        count => format!("{} and {count} more", listed.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use swarmnet_model::diagnostics::routing::{Obstacle, Routing};

    use super::*;

    /// Returns the paths between the nodes `n00`, `n01`, …, each with the obstacle for its ends.
    fn swarm(nodes: usize, obstacle: impl Fn(usize, usize) -> Option<Obstacle>) -> Vec<PathTested> {
        let path = |(from_index, to_index)| {
            let [from, to] = [from_index, to_index].map(|index| format!("n{index:02}"));
            let routing = Routing::new(obstacle(from_index, to_index), &from, &to);
            PathTested {
                from,
                to,
                sent: 10,
                answered: 10,
                round_trip_us: None,
                mtu: 1450,
                largest: 1450,
                problem: None,
                routing: Some(PathRouting { routing, exceptions: Vec::new(), unlisted: 0 }),
            }
        };
        let pairs = (0..nodes).flat_map(|from| (0..nodes).map(move |to| (from, to)));
        pairs.filter(|(from, to)| from != to).map(path).collect()
    }

    fn add_exception(path: &mut PathTested, port: usize, obstacle: Option<Obstacle>) {
        let traffic = format!("TCP port {port} to 10.0.1.5");
        let routing = Routing::new(obstacle, &path.from, &path.to);
        path.routing.as_mut().unwrap().exceptions.push(Exception { traffic, routing });
    }

    #[test]
    fn a_hundred_nodes_need_a_line_for_each_cause() {
        let paths = swarm(100, |from, to| match (from, to) {
            (98.., _) => Some(Obstacle::local(Cause::Ipsec)),
            (_, 98..) => Some(Obstacle::remote(Cause::Ipsec)),
            _ if from / 50 != to / 50 => Some(Obstacle::local(Cause::OtherSegment)),
            _ => None,
        });
        expect![[r"

            ways of these paths: 4706 direct, 5194 VXLAN
              n98 has IPsec policies; likewise n99
              n00 reaches n50 through a router; likewise n00 ↔ n51, n00 ↔ n52, n00 ↔ n53 and 2396 more
        "]]
        .assert_eq(&RoutingText(&paths).to_string());
    }

    #[test]
    fn an_ordinary_swarm_needs_one_reason() {
        let text = |cause| RoutingText(&swarm(3, |_, _| Some(Obstacle::local(cause)))).to_string();
        expect![[r"

            ways of these paths: 6 VXLAN
              n00 has tunnel offload, so VXLAN is fast there; likewise n01, n02

            ways of these paths: 6 WireGuard
              n00 encrypts the traffic to n01; likewise n00 ↔ n02, n01 ↔ n02

            ways of these paths: 6 VXLAN
              direct routing is off
        "]]
        .assert_eq(&[Cause::TunnelOffload, Cause::Encrypted, Cause::Off].map(text).concat());
    }

    #[test]
    fn traffic_that_takes_another_way_is_named() {
        let lost = Some(Obstacle::remote(Cause::FramesLost));
        let mut paths = swarm(3, |from, to| lost.filter(|_| (from, to) == (1, 0)));
        add_exception(&mut paths[1], 25, lost);
        add_exception(&mut paths[3], 25, lost);
        add_exception(&mut paths[2], 80, None);
        expect![[r"

            ways of these paths: 5 direct, 1 VXLAN
              n00 gets no answer from n01 to its full-size probes

            recent traffic that takes another way:
              n00 → n02: TCP port 25 to 10.0.1.5 uses VXLAN: n02 gets no answer from n00 to its full-size probes; likewise n01 → n02
              n01 → n00: TCP port 80 to 10.0.1.5 is direct
        "]]
        .assert_eq(&RoutingText(&paths).to_string());
    }

    #[test]
    fn the_list_of_exceptions_is_bounded() {
        let mut paths = swarm(20, |_, _| None);
        for (port, path) in paths.iter_mut().enumerate() {
            add_exception(path, port, Some(Obstacle::local(Cause::AmbiguousAddress)));
        }
        let text = RoutingText(&paths).to_string();
        assert_eq!(text.matches("uses VXLAN").count(), EXCEPTION_LINES_MAX);
        assert!(text.lines().last().unwrap().starts_with("  and more"), "{text}");
    }
}
