//! Pure: adds the way of each path, direct, VXLAN or WireGuard, to the result of the connectivity test.

use std::collections::BTreeMap;

use swarmnet_model::diagnostics::connectivity::{NodeTested, ProbeReport};
use swarmnet_model::diagnostics::routing::{
    Cause, Exception, ExceptionFound, Obstacle, PathRouting, Routing, RoutingFound,
};
use swarmnet_model::labels::network_modes::DirectRoutingMode;
use swarmnet_model::{NodeId, Tables};

use super::loss::Loss;

/// Returns the way from one node to another. `is_encrypted`: all traffic of this path is encrypted.
pub(super) fn routing(
    tables: &Tables,
    found: &BTreeMap<NodeId, ProbeReport>,
    from: &NodeTested,
    to: &NodeTested,
    is_encrypted: bool,
) -> PathRouting {
    let explained = |obstacle| Routing::new(obstacle, &from.hostname, &to.hostname);
    let Some(path) = found_between(found, from, to) else {
        let cause = if is_encrypted {
            Cause::Encrypted
        } else if tables.direct_routing() == DirectRoutingMode::Off {
            Cause::Off
        } else {
            Cause::Untested
        };
        let routing = explained(Some(Obstacle::local(cause)));
        return PathRouting { routing, exceptions: Vec::new(), unlisted: 0 };
    };
    // A refusal does not say why, but the report of the refusing node does.
    let is_refused = path.obstacle == Some(Obstacle::remote(Cause::NotAllowed));
    let way_back = if is_refused { found_between(found, to, from) } else { None };
    let refusal = way_back.and_then(|back| back.obstacle).filter(|obstacle| !obstacle.is_remote);
    let obstacle = refusal.map(|refusal| Obstacle::remote(refusal.cause)).or(path.obstacle);
    // On a lossy path, a lost probe says nothing about filters or the MTU.
    let is_lossy = Loss::between(found, &from.id, &to.id, false).is_some();
    let is_due_to_loss = |obstacle: Option<Obstacle>| {
        let cause = obstacle.map(|obstacle| obstacle.cause);
        is_lossy && matches!(cause, Some(Cause::FramesLost | Cause::FramesFiltered))
    };
    let obstacle =
        if is_due_to_loss(obstacle) { Some(Obstacle::local(Cause::Untested)) } else { obstacle };
    let exception = |exception: &ExceptionFound| Exception {
        traffic: exception.traffic.clone(),
        routing: explained(exception.obstacle),
    };
    let exceptions = path.exceptions.iter().filter(|exception| !is_due_to_loss(exception.obstacle));
    PathRouting {
        routing: explained(obstacle),
        exceptions: exceptions.map(exception).collect(),
        unlisted: path.unlisted,
    }
}

fn found_between<'a>(
    found: &'a BTreeMap<NodeId, ProbeReport>,
    from: &NodeTested,
    to: &NodeTested,
) -> Option<&'a RoutingFound> {
    found.get(&from.id)?.routing.iter().find(|path| path.to == to.id)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use swarmnet_manager::judge::TestScope;
    use swarmnet_manager::world::World;
    use swarmnet_model::Connectivity;
    use swarmnet_model::diagnostics::connectivity::PathFound;
    use swarmnet_model::labels::DIRECT_ROUTING;

    use super::*;
    use crate::connectivity::assess;

    fn report(to: &str, obstacle: Option<Obstacle>) -> ProbeReport {
        let to = NodeId::from_text(to);
        let path = RoutingFound { to, obstacle, exceptions: Vec::new(), unlisted: 0 };
        ProbeReport { routing: vec![path], ..ProbeReport::default() }
    }

    fn result(given: &str, setting: &str, of_a: ProbeReport, of_b: ProbeReport) -> Connectivity {
        let mut tables = World::given(given).tables;
        let cluster = Arc::make_mut(tables.cluster.as_mut().unwrap());
        cluster.spec.labels.extend([(DIRECT_ROUTING.name.to_owned(), setting.to_owned())]);
        let found = [(NodeId::from_text("a"), of_a), (NodeId::from_text("b"), of_b)].into();
        assess(&TestScope { tables: &tables, asked: &BTreeSet::new() }, &found)
    }

    fn reasons(result: Connectivity) -> Vec<String> {
        let routings = result.paths.into_iter().map(|path| path.routing.unwrap().routing);
        routings.map(|routing| routing.reason.map_or("direct".into(), |why| why.text)).collect()
    }

    #[test]
    fn the_setting_false_is_the_reason_for_every_path() {
        let none = ProbeReport::default;
        let result = result("node a\nnode b", "false", none(), none());
        assert_eq!(reasons(result), ["direct routing is off"; 2]);
    }

    #[test]
    fn an_encrypted_path_needs_no_test() {
        let node = |name: &str| NodeTested {
            id: NodeId::from_text(name),
            hostname: name.to_owned(),
            addr: [203, 0, 113, 1].into(),
            problem: None,
        };
        let tables = World::given("node a\nnode b").tables;
        let path = routing(&tables, &BTreeMap::new(), &node("a"), &node("b"), true);
        assert_eq!(path.routing.reason.unwrap().text, "a encrypts the traffic to b");
    }

    #[test]
    fn a_refusal_gets_the_reason_of_the_refusing_node() {
        let refused = report("b", Some(Obstacle::remote(Cause::NotAllowed)));
        let ipsec = report("a", Some(Obstacle::local(Cause::Ipsec)));
        let result = result("node a\nnode b", "auto", refused, ipsec);
        assert_eq!(reasons(result), ["b has IPsec policies"; 2]);
    }

    #[test]
    fn loss_is_not_blamed_on_a_filter() {
        let mut of_a = report("b", Some(Obstacle::local(Cause::FramesFiltered)));
        of_a.paths.push(PathFound {
            to: NodeId::from_text("b"),
            refused: None,
            sent: 330,
            answered: 320,
            gaps: 10,
            round_trip_us: None,
            heard: true,
            largest: 0,
            whole: true,
            bulk_loss_percent: None,
        });
        let result = result("node a\nnode b", "true", of_a, report("a", None));
        assert_eq!(reasons(result), ["a could not test the direct path to b", "direct"]);
    }

    #[test]
    fn a_node_without_a_report_has_not_tested() {
        let late = result("node a\nnode b", "true", report("b", None), ProbeReport::default());
        assert_eq!(reasons(late), ["direct", "b could not test the direct path to a"]);
    }
}
