//! Pure: adds the way of each path, direct or VXLAN, to the result of the connectivity test.

use std::collections::BTreeMap;

use swarmnet_model::diagnostics::connectivity::{NodeTested, ProbeReport};
use swarmnet_model::diagnostics::routing::{
    Cause, Exception, ExceptionFound, Obstacle, PathRouting, Routing, RoutingFound,
};
use swarmnet_model::{NodeId, Tables};

/// Returns the way from one node to another; `None` while direct routing is off.
pub(super) fn routing(
    tables: &Tables,
    found: &BTreeMap<NodeId, ProbeReport>,
    from: &NodeTested,
    to: &NodeTested,
) -> Option<PathRouting> {
    if tables.swarm_options().direct_routing != Some(true) {
        return None;
    }
    let explained = |obstacle| Routing::new(obstacle, &from.hostname, &to.hostname);
    let Some(path) = found_between(found, from, to) else {
        let routing = explained(Some(Obstacle::local(Cause::Untested)));
        return Some(PathRouting { routing, exceptions: Vec::new(), unlisted: 0 });
    };
    // A refusal does not say why, but the report of the refusing node does.
    let is_refused = path.obstacle == Some(Obstacle::remote(Cause::NotAllowed));
    let way_back = if is_refused { found_between(found, to, from) } else { None };
    let refusal = way_back.and_then(|back| back.obstacle).filter(|obstacle| !obstacle.is_remote);
    let obstacle = refusal.map(|refusal| Obstacle::remote(refusal.cause)).or(path.obstacle);
    let exception = |exception: &ExceptionFound| Exception {
        traffic: exception.traffic.clone(),
        routing: explained(exception.obstacle),
    };
    Some(PathRouting {
        routing: explained(obstacle),
        exceptions: path.exceptions.iter().map(exception).collect(),
        unlisted: path.unlisted,
    })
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

    use swarmnet_model::Connectivity;
    use swarmnet_model::labels::DIRECT_ROUTING;

    use super::*;
    use crate::dispatcher::assess::{TestScope, assess};
    use crate::world::World;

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
    fn without_the_setting_the_result_has_no_new_field() {
        let result = result("node a\nnode b", "false", report("b", None), report("a", None));
        assert_eq!(result.paths.len(), 2);
        assert!(!serde_json::to_string(&result).unwrap().contains("routing"));
    }

    #[test]
    fn a_refusal_gets_the_reason_of_the_refusing_node() {
        let refused = report("b", Some(Obstacle::remote(Cause::NotAllowed)));
        let ipsec = report("a", Some(Obstacle::local(Cause::Ipsec)));
        let result = result("node a\nnode b", "true", refused, ipsec);
        assert_eq!(reasons(result), ["b has IPsec policies"; 2]);
    }

    #[test]
    fn a_node_without_a_report_has_not_tested() {
        let late = result("node a\nnode b", "true", report("b", None), ProbeReport::default());
        assert_eq!(reasons(late), ["direct", "b could not test the direct path to a"]);
    }
}
