//! The commands of `docs/policy.md`.

use swarmnet_tests::harness::engine::Engine;

use super::{flows, swarmnet};
use crate::lab::{HOSTS, Lab, assert_contains, binaries, wait_for};

const PAGE: &str = include_str!("../../../docs/policy.md");

fn blocks(kind: &str) -> Vec<&'static str> {
    PAGE.split(&format!("```{kind}\n"))
        .skip(1)
        .filter_map(|rest| rest.split("```").next())
        .collect()
}

pub(crate) fn is_written_from_observed_traffic(engine: Engine) {
    // The counters of a shared lab have the flows of other cases.
    let lab = &Lab::on_engine(engine, "flows", &["--swarm"]);
    let folder = tempfile::tempdir().unwrap();
    let run = |commands: &str| {
        let ran = lab.sh(
            "master",
            &format!(
                "set -e; cd {}; PATH={}:$PATH\n{commands}",
                folder.path().display(),
                binaries().display()
            ),
        );
        println!("{commands}\n{}", ran.text());
        assert!(ran.ok());
        ran.text()
    };
    // A busy machine may need more than the page's second.
    let shows = |commands, parts: [&str; 2]| {
        wait_for(parts[0], || {
            let text = run(commands);
            parts.iter().all(|part| text.contains(part))
        })
    };
    let [stack, suggested] = blocks("yaml")[..] else { panic!("two files") };
    let [observe, suggest, audit, enforce, isolate] = blocks("sh")[..] else {
        panic!("five steps")
    };
    std::fs::write(folder.path().join("shop.yml"), stack).unwrap();
    run("docker stack deploy -c shop.yml shop");
    for path in ["proxy blog:80", "proxy store:80", "store db:5432", "blog db:5432"] {
        wait_for(path, || {
            swarmnet(lab, &format!("debug trace shop_{path}")).contains("the answer arrives")
        });
    }
    let containers = HOSTS.map(|host| lab.task_containers(host));

    run(observe);
    assert_eq!(
        flows(lab, "--from shop"),
        [
            "shop_proxy shop_blog 80/tcp allowed",
            "shop_proxy shop_store 80/tcp allowed",
            "shop_store shop_db 5432/tcp allowed"
        ]
    );
    assert_contains(&run(suggest), suggested);
    shows(audit, ["audited", "shop_blog"]);
    shows(enforce, ["refused", "allowed by swarmnet.policy.allow of shop_db: store:5432/tcp"]);
    assert_contains(
        &swarmnet(lab, "debug trace shop_blog db:5432"),
        "denied by swarmnet.policy.allow of shop_db: no rule allows shop_blog:5432/tcp",
    );
    run(observe);
    assert_eq!(
        flows(lab, "--denied"),
        ["shop_blog shop_db 5432/tcp audited", "shop_blog shop_db 5432/tcp denied"]
    );
    let metrics = HOSTS.map(|host| lab.api(host, "GET /metrics", "").1).concat();
    assert_contains(
        &metrics,
        r#"swarmnet_flow_connections_total{callee="shop_db",caller="shop_blog",port="5432/tcp",verdict="denied"} "#,
    );

    run(isolate);
    assert_contains(
        &lab.docker("network inspect shop_default"),
        r#""swarmnet.policy.trusted": "proxy""#,
    );
    wait_for("the trusted proxy", || {
        lab.sh("master", "docker exec shop_proxy.1 nc -z db 5432").ok()
    });
    assert_eq!(HOSTS.map(|host| lab.task_containers(host)), containers);
    lab.stop();
}
