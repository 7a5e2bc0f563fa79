//! `swarmnet volume export` and `import`: a restore in place, their warnings, and their history.

use super::tasks::{await_on, await_row, create_writer, running, sh};
use crate::lab::{Lab, assert_contains, until};

const ON_NODE01: &str = "--constraint node.hostname==node01";
/// The `VOLUME` of the image `postgres`.
const IMAGE_VOLUME: &str = "/var/lib/postgresql/data";

pub(crate) fn restore_in_place_and_warn(lab: &Lab) {
    let folder = tempfile::tempdir().unwrap();
    let archive = folder.path().join("db.tar").display().to_string();
    restore_in_place(lab, &archive);
    protect_an_anonymous_volume(lab, &archive);
    refuse_an_inconsistent_archive(lab, &archive);
    report_a_killed_writer(lab);
    record_the_history(lab);
}

/// Runs a line on the manager that must succeed, and returns both output streams.
#[track_caller]
fn output(lab: &Lab, line: &str) -> String {
    let ran = lab.sh("master", line);
    assert!(ran.ok(), "{line}: {}", ran.text());
    ran.text()
}

/// Waits until `swarmnet status` succeeds and shows a text, regardless of line breaks.
#[track_caller]
fn await_status(lab: &Lab, options: &str, text: &str) {
    let mut printed = String::new();
    let is_shown = until(|| {
        let ran = lab.sh("master", &format!("swarmnet status {options}"));
        printed = ran.text();
        ran.ok() && Vec::from_iter(printed.split_whitespace()).join(" ").contains(text)
    });
    assert!(is_shown, "status fails or lacks {text:?}:\n{printed}");
}

fn restore_in_place(lab: &Lab, archive: &str) {
    create_writer(lab, "db", "");
    output(lab, &format!("swarmnet volume export --stop db >{archive}"));
    output(lab, "docker exec db.1 sh -c 'echo damaged >/data/row'");
    let import = format!("gzip <{archive} | swarmnet volume import db node01");
    assert!(!lab.sh("master", &import).ok());

    let notes = output(lab, &format!("{import} --replace"));
    assert_contains(&notes, "the previous content of db on node01 is kept as");
    assert_eq!(running(lab, "db"), ["db.1 node01"]);
    await_row(lab, "db");
    assert_eq!(replaced_row(lab), "damaged");

    // The manual's way to undo the import.
    let name = sh(lab, "node01", "docker volume ls --quiet --filter name=db.swarmnet-replaced-");
    output(
        lab,
        &format!(
            "swarmnet volume export --from node01 {name} | swarmnet volume import --replace db node01"
        ),
    );
    assert_eq!(sh(lab, "master", "docker exec db.1 cat /data/row"), "damaged");
    sh(lab, "node01", "docker volume rm $(docker volume ls -qf name=db.swarmnet-replaced-)");
    output(lab, &format!("{import} --replace"));
}

fn replaced_row(lab: &Lab) -> String {
    let name = sh(lab, "node01", "docker volume ls --quiet --filter name=db.swarmnet-replaced-");
    sh(lab, "node01", &format!("docker run --rm --volume {name}:/data busybox cat /data/row"))
}

fn protect_an_anonymous_volume(lab: &Lab, archive: &str) {
    lab.lab_ok(&["image", "postgres"]);
    lab.create(&format!(
        "--name high {ON_NODE01} --stop-signal KILL --mount source=high,target=/var/lib/postgresql \
         postgres:15 sleep 100000"
    ));
    lab.docker(&format!("exec high.1 touch {IMAGE_VOLUME}/row"));

    let files = || sh(lab, "master", &format!("docker exec high.1 ls {IMAGE_VOLUME}"));
    for (command, advice) in [
        ("export high >/dev/null", "--force"),
        ("export --stop high >/dev/null", "--force"),
        ("move --update-constraint high node02", "--discard-anonymous-volumes"),
        (format!("import --replace high node01 <{archive}").as_str(), "would hide"),
    ] {
        let ran = lab.sh("master", &format!("swarmnet volume {command}"));
        assert!(!ran.ok(), "{command}: {}", ran.text());
        for part in ["anonymous volume", IMAGE_VOLUME, "docker cp", advice] {
            assert_contains(&ran.text(), part);
        }
        assert_eq!(files(), "row", "{command}");
    }
    output(lab, "swarmnet volume export --stop --force high >/dev/null");
    assert_eq!(files(), "row");
}

fn refuse_an_inconsistent_archive(lab: &Lab, archive: &str) {
    let export = format!("swarmnet volume export db >{archive}");
    assert_eq!(output(lab, &export).trim(), "", "an idle volume gets no warning");
    // The consumer writes while most of the large file is still to be read.
    output(lab, "docker exec db.1 dd if=/dev/urandom of=/data/large bs=1M count=64");
    let consumer = "head -c 512; docker exec db.1 touch /data/row; cat";
    let printed = output(
        lab,
        &format!("(swarmnet volume export db; echo status $? >&2) | ({consumer}) >{archive}"),
    );
    for part in [r#""row" changed during the export"#, "--stop", "--force", "status 1"] {
        assert_contains(&printed, part);
    }
    assert!(!lab.sh("master", &format!("tar -tf {archive}")).ok());
    output(lab, "docker exec db.1 rm /data/large");
}

fn report_a_killed_writer(lab: &Lab) {
    // As PID 1, `sleep` ignores the stop signal.
    lab.create(&format!(
        "--name slow {ON_NODE01} --stop-grace-period 1s --mount source=slow,target=/data busybox sleep 100000"
    ));
    let notes = output(lab, "swarmnet volume export --stop slow >/dev/null");
    assert_contains(&notes, "task slow.1 was killed");
    assert_eq!(running(lab, "slow"), ["slow.1 node01"]);
}

fn record_the_history(lab: &Lab) {
    output(lab, "swarmnet volume move db node02 && swarmnet volume prune --yes");
    assert_eq!(replaced_row(lab), "damaged", "a prune keeps replaced data");
    lab.docker("service update --detach --constraint-add node.hostname==master db");
    await_status(lab, "", "has no successor");
    output(lab, "swarmnet volume accept db");
    await_on(lab, "db", "master");
    for entry in [
        "volume db exported from node01",
        "volume db imported on node01",
        "copy db pruned on node01",
        "task db.1 starts on master with an empty volume db",
    ] {
        await_status(lab, "--since 1h", entry);
    }
}
