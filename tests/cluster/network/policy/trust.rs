//! Labels mean what they say, and no protection goes by accident.

use super::{label, swarmnet};
use crate::lab::{Lab, SLEEPER, assert_contains, wait_for};
use crate::support::vip_client::call;

pub(crate) fn labels_mean_what_they_say(lab: &Lab) {
    lab.docker("network create --driver overlay apps");
    let (stack, place) =
        ("--label com.docker.stack.namespace=own", "--constraint node.hostname==node01");
    lab.create(&format!("--name own_db {stack} --network apps --hostname db whoami"));
    lab.create(&format!("--name api --network apps {place} {SLEEPER}"));
    let vip = lab.vip("own_db");
    let answers =
        |text| wait_for(text, || call(lab, "node01", "api", &format!("{vip} 80")).contains(text));
    let listed = || Vec::from_iter(swarmnet(lab, "policy ls").split_whitespace()).join(" ");
    answers("db");
    assert_contains(&call(lab, "node01", "api", &format!("{vip} 81")), "refused");
    let suggested = swarmnet(lab, "policy suggest own --since 1h");
    assert_contains(&suggested, r#"allow: "service/api:80/tcp""#);
    assert_contains(&suggested, "the port was closed: api to own_db:81/tcp");
    assert_contains(&listed(), "own_db open open apps: no allow, no isolate");

    for (entries, answer) in [
        ("*:81", "refused"),
        ("*:1-60000", "db"),
        ("api:81-60000", "refused"),
        ("api:443,80", "db"),
    ] {
        label(lab, "own_db", &format!("allow={entries}"));
        answers(answer);
    }
    // The namesake in the own stack is on no network of the database.
    lab.create(&format!("--name own_api {stack} {SLEEPER}"));
    answers("refused");

    label(lab, "own_db", "egress=none --label-add swarmnet.policy.mode.egress=audit");
    assert_contains(&listed(), "own_db enforced audited apps: allow");

    // An audit protects nothing, so a rollback may remove it.
    lab.docker("service rollback --detach own_db");
    let removal = "service update --detach --label-rm swarmnet.policy.allow own_db";
    let refusal = lab.refused("master", removal);
    assert_contains(&refusal, "would remove the policy for callers");
    let (_, command) = refusal.split_once("on purpose: ").unwrap();
    lab.ok("master", &["sh", "-c", command.lines().next().unwrap()]);
    answers("db");
    assert_contains(&listed(), "own_db open open apps: no allow, no isolate");
    lab.docker(removal);
    assert!(!swarmnet(lab, "status").contains("has removed"));

    label(lab, "own_db", "allow=none");
    let refusal = lab.refused("master", "service rollback --detach own_db");
    assert_contains(&refusal, "the rollback would loosen the policy for callers");
    answers("refused");
}
