//! Pure: text of `swarmnet connectivity test`.

use std::fmt::{self, Display};

use swarmnet_model::Connectivity;
use swarmnet_model::diagnostics::connectivity::{PathTested, Problem};

use super::routing::{RoutingText, name_of};
use super::table;

/// Returns the problems of all nodes and paths.
pub fn problems(result: &Connectivity) -> impl Iterator<Item = &Problem> {
    let nodes = result.nodes.iter().filter_map(|node| node.problem.as_ref());
    nodes.chain(result.paths.iter().filter_map(|path| path.problem.as_ref()))
}

/// Test result as text: every path, the ways, and the problems with their remedies.
pub struct ConnectivityText<'a>(pub &'a Connectivity);

impl Display for ConnectivityText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rows: Vec<_> = self.0.paths.iter().map(row).collect();
        let mut header = vec!["FROM", "TO", "RESULT", "ROUND TRIP", "LARGEST PACKET"];
        if self.0.paths.iter().any(|path| path.routing.is_some()) {
            header.push("WAY");
        }
        table::write(f, &header, &rows)?;
        if self.0.is_good() {
            let (nodes, ways) = (self.0.nodes.len(), self.0.paths.len());
            writeln!(f, "\n{nodes} nodes, {ways} paths between them: all carry full frames")?;
        }
        RoutingText(&self.0.paths).fmt(f)?;
        let mut told = Vec::new();
        for problem in problems(self.0) {
            if !told.contains(&problem) {
                told.push(problem);
                let Problem { hop, what, fix } = problem;
                writeln!(f, "\n{hop}: {what}\n  to do: {fix}")?;
            }
        }
        Ok(())
    }
}

fn row(path: &PathTested) -> Vec<String> {
    #[expect(clippy::cast_precision_loss, reason = "shown with three digits")]
    let round_trip = |us: u64| format!("{:.3} ms", us as f64 / 1_000.0);
    vec![
        path.from.clone(),
        path.to.clone(),
        if path.problem.is_none() { "ok" } else { "FAILED" }.to_owned(),
        path.round_trip_us.map_or_else(|| "-".to_owned(), round_trip),
        format!("{} of {}", path.largest, path.mtu),
        path.routing.as_ref().map_or("", |routed| name_of(routed.routing.way)).to_owned(),
    ]
}

#[cfg(test)]
mod tests {
    use swarmnet_model::NodeId;
    use swarmnet_model::diagnostics::connectivity::NodeTested;
    use swarmnet_model::diagnostics::routing::{Cause, Obstacle, PathRouting, Routing};

    use super::*;

    fn path(from: &str, to: &str, problem: Option<Problem>) -> PathTested {
        PathTested {
            from: from.to_owned(),
            to: to.to_owned(),
            sent: 10,
            answered: 10,
            round_trip_us: problem.is_none().then_some(214),
            mtu: 1450,
            largest: if problem.is_none() { 1450 } else { 0 },
            problem,
            routing: None,
        }
    }

    fn result(problem: Option<Problem>) -> Connectivity {
        let node = |name: &str| NodeTested {
            id: NodeId::from_text(name),
            hostname: name.to_owned(),
            addr: [10, 20, 20, 100].into(),
            problem: None,
        };
        let nodes = ["a", "b"].map(node).into();
        Connectivity { nodes, paths: vec![path("a", "b", None), path("b", "a", problem)] }
    }

    #[test]
    fn a_good_result_is_a_table_and_a_line() {
        assert_eq!(
            ConnectivityText(&result(None)).to_string(),
            "FROM  TO  RESULT  ROUND TRIP  LARGEST PACKET\n\
             a     b   ok      0.214 ms    1450 of 1450\n\
             b     a   ok      0.214 ms    1450 of 1450\n\
             \n2 nodes, 2 paths between them: all carry full frames\n"
        );
    }

    #[test]
    fn with_direct_routing_each_path_has_a_way_and_vxlan_is_no_problem() {
        let mut result = result(None);
        let obstacles = [None, Some(Obstacle::local(Cause::Gateway))];
        for (path, obstacle) in result.paths.iter_mut().zip(obstacles) {
            let routing = Routing::new(obstacle, &path.from, &path.to);
            path.routing = Some(PathRouting { routing, exceptions: Vec::new(), unlisted: 0 });
        }
        assert!(result.is_good());
        expect_test::expect![[r"
            FROM  TO  RESULT  ROUND TRIP  LARGEST PACKET  WAY
            a     b   ok      0.214 ms    1450 of 1450    direct
            b     a   ok      0.214 ms    1450 of 1450    VXLAN

            2 nodes, 2 paths between them: all carry full frames

            ways of these paths: 1 direct, 1 VXLAN
              a is the default gateway of b
        "]]
        .assert_eq(&ConnectivityText(&result).to_string());
        let json = serde_json::to_value(&result).unwrap();
        assert_eq!(json["paths"][0]["routing"]["way"], "direct");
        assert_eq!(json["paths"][1]["routing"]["reason"]["cause"], "gateway");
        assert_eq!(serde_json::from_value::<Connectivity>(json).unwrap(), result);
    }

    #[test]
    fn a_problem_names_the_hop_and_the_remedy() {
        let hop = "b → a".to_owned();
        let problem = Problem { hop, what: "silence".into(), fix: "open the port".into() };
        let text = ConnectivityText(&result(Some(problem))).to_string();
        assert!(text.contains("b     a   FAILED  -           0 of 1450"), "{text}");
        assert!(text.ends_with("\nb → a: silence\n  to do: open the port\n"), "{text}");
    }
}
