//! Pure: text of `swarmnet debug task`.

use swarmnet_model::diagnostics::query::TaskHistory;

/// Returns the task's states as text, each with its duration.
pub fn text(history: &TaskHistory) -> String {
    let node = history.node.as_deref().unwrap_or("no node yet");
    let mut text = format!("{} ({}) on {node}\n", history.name, history.id);
    let ends = history.states.iter().skip(1).map(|(_, at)| Some(*at)).chain([None]);
    for ((state, at), end) in history.states.iter().zip(ends) {
        let took =
            end.map_or_else(String::new, |end| format!("  {:.3} s", end.since(*at).as_secs_f64()));
        text += &format!("  {at}  {:9}{took}\n", state.as_str());
    }
    for said in [&history.message, &history.error].into_iter().filter(|said| !said.is_empty()) {
        text += &format!("{said}\n");
    }
    for (node, why) in &history.refused_by {
        text += &format!("  {node}: {why}\n");
    }
    text
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use swarmnet_model::{TaskState, Timestamp};

    use super::*;

    #[test]
    fn each_state_stands_with_its_time() {
        let at = |ms: i64| Timestamp(1_700_000_000_000_000_000 + ms * 1_000_000);
        let history = TaskHistory {
            id: "t1".into(),
            name: "web.1".into(),
            node: None,
            states: vec![(TaskState::New, at(0)), (TaskState::Pending, at(20))],
            message: "pending task scheduling".into(),
            error: "no suitable node (insufficient resources on 1 node)".into(),
            refused_by: vec![("node01".into(), "insufficient resources".into())],
        };
        expect![[r#"
            web.1 (t1) on no node yet
              2023-11-14T22:13:20.000000000Z  new        0.020 s
              2023-11-14T22:13:20.020000000Z  pending  
            pending task scheduling
            no suitable node (insufficient resources on 1 node)
              node01: insufficient resources
        "#]]
        .assert_eq(&text(&history));
    }
}
