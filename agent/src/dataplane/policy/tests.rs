//! Tests of network policy on maps in memory.

use swarmnet_ebpf::abi::RuleKey;
use swarmnet_ebpf::map::{EpPolicies, MapId, Maps, PolicyRules};
use swarmnet_ebpf::memory::MemoryMaps;
use swarmnet_model::labels::ALLOW;
use swarmnet_model::view::{AssignedTask, Settings};
use swarmnet_model::{Item, NodeView, TaskId, testing};

use super::{apply::apply, desired::desired, observe::observe, plan::plan};
use crate::dataplane::policy::identity::{hash, task_tag};
use crate::endpoint_journal::EndpointJournal;

/// Returns a view in which the task `t1` allows these callers.
fn view(allow: &str) -> NodeView {
    let task = AssignedTask {
        policy: testing::labels(&[(ALLOW.name, allow)]),
        ..testing::assigned(testing::task("t1", "db"))
    };
    testing::view([
        Item::Settings(Settings { uses_policy: true, ..testing::settings() }),
        testing::network("n", 1).into(),
        Item::Task(Box::new(task)),
    ])
}

/// Returns those of the callers a, b and c that the endpoint 1 lets in.
fn allowed(maps: &Maps) -> String {
    let policy = maps.get::<EpPolicies>(&1).unwrap().unwrap().policy;
    let has_rule = |name| {
        maps.get::<PolicyRules>(&RuleKey { policy, peer: hash(name), ..RuleKey::default() })
            .unwrap()
            .is_some()
    };
    ["a", "b", "c"].into_iter().filter(|name| policy == 0 || has_rule(*name)).collect()
}

/// Runs a round with `task` at the endpoint 1; returns the allowed callers after each action.
fn round(maps: &Maps, view: &NodeView, task: &str, is_current: bool) -> Vec<String> {
    let endpoint = serde_json::json!({"network": {"Overlay": "n"}, "task": task, "address": "10.0.1.3/24", "vni": 4097,
        "internal": false, "mac": [2, 0, 0, 0, 0, 1], "mtu": 1450, "lidx": 1, "sandbox": "/s"});
    let journal = EndpointJournal {
        endpoints: [("e".to_owned(), serde_json::from_value(endpoint).unwrap())].into(),
        ..EndpointJournal::default()
    };
    let wanted = desired(view, &journal);
    let actions = plan(&wanted, &observe(maps, &wanted, true).unwrap(), is_current);
    actions
        .iter()
        .map(|action| apply(maps, action).map_or("full".to_owned(), |()| allowed(maps)))
        .collect()
}

#[test]
fn a_policy_changes_in_one_step() {
    let maps = MemoryMaps::new().maps();
    round(&maps, &view("a,b"), "t1", true);
    assert_eq!(round(&maps, &view("b,c"), "t1", true), ["ab", "bc", "bc"]);
    assert_eq!(round(&maps, &view("c,b"), "t1", true), [""; 0]);
    assert_eq!(maps.entries::<PolicyRules>().unwrap().len(), 5);
}

#[test]
fn an_old_or_empty_view_opens_nothing_and_the_next_task_inherits_nothing() {
    let maps = MemoryMaps::new().maps();
    round(&maps, &view("a"), "t1", false);
    round(&maps, &view("a,b"), "t1", false);
    round(&maps, &NodeView::new(), "t1", true);
    assert_eq!(allowed(&maps), "a");
    round(&maps, &view("a"), "unknown", true);
    assert_eq!(allowed(&maps), "");
}

#[test]
fn a_full_map_denies() {
    let memory = MemoryMaps::new();
    memory.limit(MapId::PolicyRules, 3);
    round(&memory.maps(), &view("a"), "t1", true);
    assert_eq!(round(&memory.maps(), &view("b"), "t1", true), ["full", "", ""]);
    assert_eq!(round(&memory.maps(), &view("b"), "t1", true), ["b"]);
}

#[test]
fn all_versions_have_the_same_hashes() {
    assert_eq!(
        (hash("abc"), task_tag(&TaskId::from_text("abc"))),
        (0xeacf_018f_bf16_78ba, 0xbf16_78ba)
    );
}
