//! The commands of `docs/concepts/policy.md`.

use swarmnet_tests::harness::engine::Engine;

use super::{flows, swarmnet};
use crate::lab::{HOSTS, Lab, assert_contains};
use crate::support::console;

pub(crate) fn is_written_from_observed_traffic(engine: Engine) {
    // The counters of a shared lab have the flows of other cases.
    let lab = &Lab::on_engine(engine, "flows", &["--swarm"]);
    console::follow(lab, "docs/concepts/policy.md");
    assert_contains(
        &swarmnet(lab, "debug trace shop_store db:5432"),
        "allowed by swarmnet.policy.allow of shop_db: store:5432/tcp",
    );
    for call in ["proxy.1 nc -z blog 80", "proxy.1 nc -z store 80", "store.1 nc -z db 5432"] {
        lab.docker(&format!("exec shop_{call}"));
    }
    let mut denied = flows(lab, "--denied");
    // The page's last call is repeated until the node knows that the proxy is trusted.
    denied.retain(|flow| !flow.starts_with("shop_proxy shop_db "));
    assert_eq!(denied, ["shop_blog shop_db 5432/tcp audited", "shop_blog shop_db 5432/tcp denied"]);
    let metrics = HOSTS.map(|host| lab.api(host, "GET /metrics", "").1).concat();
    assert_contains(
        &metrics,
        r#"swarmnet_flow_connections_total{callee="shop_db",caller="shop_blog",port="5432/tcp",verdict="denied"} "#,
    );
    assert_contains(
        &lab.docker("network inspect shop_default"),
        r#""swarmnet.policy.trusted": "proxy""#,
    );
    assert_eq!(lab.docker("stack ps --quiet shop").lines().count(), 4, "no task was replaced");
    lab.stop();
}
