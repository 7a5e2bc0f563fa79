//! Pure: text of `swarmnet debug trace`.

use swarmnet_model::diagnostics::query::{Loss, Trace};

/// Returns the trace as text; the name of the server appears only where the server changes.
pub fn text(trace: &Trace) -> String {
    let widest = trace.steps.iter().map(|step| step.host.chars().count()).max().unwrap_or(0);
    let mut text = String::new();
    let mut before = "";
    for step in &trace.steps {
        let host = if step.host == before { "" } else { &step.host };
        text += &format!("{host:widest$}  {}\n", step.what);
        before = &step.host;
    }
    match &trace.lost {
        None if trace.uncertain => {
            text += "? swarmnet passes it, but the firewall's verdict is unknown\n"
        }
        None if let Some(reason) = &trace.unchecked => {
            text += &format!("? swarmnet passes it, but {reason}\n")
        }
        None if trace.leaves => text += "✓ it leaves the swarm; what happens there is not known\n",
        None => text += "✓ the connection would succeed, and its reply would arrive\n",
        Some(Loss { host, why, remedy }) => {
            text += &format!("✗ {host}: {why}\n");
            if !remedy.is_empty() {
                text += &format!("    to do: {remedy}\n");
            }
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use swarmnet_model::diagnostics::query::TraceStep;

    use super::*;

    #[test]
    fn a_trace_names_each_server_once() {
        let step = |host: &str, what: &str| TraceStep {
            host: host.into(),
            what: what.into(),
            routing: None,
        };
        let steps = vec![step("master", "a"), step("master", "b"), step("node01", "c")];
        let lost = Loss { host: "node01".into(), why: "nobody listens".into(), remedy: "x".into() };
        expect![[r"
            master  a
                    b
            node01  c
            ✗ node01: nobody listens
                to do: x
        "]]
        .assert_eq(&text(&Trace { steps, lost: Some(lost), ..Trace::default() }));
    }
}
