//! Volume commands that start at the same time, as from cron.

use std::fs;
use std::path::Path;
use std::thread;

use super::maintenance::peak_memory_kib;
use super::tasks::{await_row, create_writer, sh};
use crate::lab::{HOSTS, Lab, assert_contains, wait_for};

const COMMANDS: usize = 20;
const WAITING: &str = "waiting for up to";

pub(crate) fn take_turns(lab: &Lab) {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path().display().to_string();
    lab.docker("node promote node01 node02");
    wait_for("three managers", || lab.followers_at("master") == 2);
    create_writer(lab, "db", "");

    in_parallel(lab, &HOSTS, |number| {
        format!(
            "mkdir {folder}/{number} && cd {folder}/{number} && echo {number} >row && \
             tar -c row | swarmnet volume import night{number} node02"
        )
    });
    assert_no_lock(lab);
    in_parallel(lab, &HOSTS, |number| {
        format!("swarmnet volume export --from node02 night{number} >{folder}/{number}.tar")
    });
    assert_no_lock(lab);
    for number in 0..COMMANDS {
        let row = sh(lab, "master", &format!("tar -xOf {folder}/{number}.tar --wildcards '*row'"));
        assert_eq!(row, number.to_string());
    }

    let printed = in_parallel(lab, &HOSTS, |number| {
        let option = if number % 2 == 0 { "--no-spool" } else { "" };
        format!("swarmnet volume export --stop {option} db >{folder}/db{number}.tar")
    });
    assert_contains(&printed, WAITING);
    await_row(lab, "db");
    wait_behind_a_slow_import(lab, &folder);
}

/// Runs shell lines at once, spread over the managers. All must succeed. Returns their output.
fn in_parallel(lab: &Lab, managers: &[&str], line: impl Fn(usize) -> String) -> String {
    thread::scope(|threads| {
        let commands = (0..COMMANDS).zip(managers.iter().cycle()).map(|(number, host)| {
            let line = line(number);
            threads.spawn(move || {
                let ran = lab.sh(host, &line);
                assert!(ran.ok(), "{line}: {}", ran.text());
                ran.text()
            })
        });
        Vec::from_iter(commands).into_iter().map(|command| command.join().unwrap()).collect()
    })
}

/// The next command for a volume would wait for a lock that was left behind.
fn assert_no_lock(lab: &Lab) {
    for number in 0..COMMANDS {
        let ran = lab.sh("master", &format!("swarmnet volume accept night{number} node02"));
        assert!(ran.ok() && !ran.text().contains(WAITING), "{}", ran.text());
    }
}

/// One command waits and succeeds. Another one is interrupted while it waits, and must not run later.
fn wait_behind_a_slow_import(lab: &Lab, folder: &str) {
    let await_text = |file: &str, text: &str| {
        let path = format!("{folder}/{file}");
        wait_for(text, || fs::read_to_string(&path).is_ok_and(|printed| printed.contains(text)));
    };
    let run = |host, line: &str| sh(lab, host, &format!("cd {folder}; {line}"));
    let import = "swarmnet volume import --replace night0 node02";
    let input = "timeout 60 sh -c 'until [ -e go ]; do sleep 0.1; done; cat 1.tar'";
    thread::scope(|threads| {
        threads.spawn(|| run("master", &format!("{input} | {import}")));
        wait_for("the import", || sh(lab, "node02", "docker volume ls -q").contains("incoming"));
        threads.spawn(|| run("node01", "swarmnet volume accept night0 node02 2>accept.log"));
        let interrupted = run("node01", &format!("{import} <2.tar >import.log 2>&1 & echo $!"));
        await_text("accept.log", WAITING);
        await_text("import.log", WAITING);
        run("node01", &format!("kill {interrupted}; touch go"));
    });
    let row = "swarmnet volume export --from node02 night0 | tar -xO --wildcards '*row'";
    assert_eq!(run("master", row), "1");
    let replaced = sh(lab, "node02", "docker volume ls -qf name=night0.swarmnet-replaced-");
    assert_eq!(replaced.lines().count(), 1, "{replaced}");
}

pub(crate) fn share_the_memory_for_decompression(lab: &Lab) {
    /// One window of 128 MiB, and the buffers of eight imports.
    const GROWTH_KIB_MAX: u64 = 192 << 10;
    let folder = tempfile::tempdir().unwrap();
    let archive = folder.path().join("zeros.tar.zst");
    fs::write(&archive, archive_with_a_large_window(lab, folder.path())).unwrap();
    let before = peak_memory_kib(lab.daemon_pid("node01"));
    let printed = in_parallel(lab, &["master"], |number| {
        format!("swarmnet volume import large{number} node01 <{}", archive.display())
    });
    let after = peak_memory_kib(lab.daemon_pid("node01"));
    assert!(after < before + GROWTH_KIB_MAX, "{before} KiB, then {after} KiB");
    assert_contains(&printed, "memory for decompression: waiting");
}

/// Returns what `zstd --long=27` makes of an archive whose zeros fill the window.
fn archive_with_a_large_window(lab: &Lab, folder: &Path) -> Vec<u8> {
    const FRAME_HEADER: &[u8] = b"\x28\xb5\x2f\xfd\x00\x88";
    const BLOCK_BYTES: u32 = 128 << 10;
    const FILE_BLOCKS: u32 = 1_100;
    // Flags in the header of a block.
    const LAST: u32 = 1;
    const REPEATED_BYTE: u32 = 2;
    let block = |length: u32, flags: u32, data: &[u8]| {
        [&((length << 3) | flags).to_le_bytes()[..3], data].concat()
    };
    let size = FILE_BLOCKS * BLOCK_BYTES;
    let line = format!("truncate -s {size} zeros; tar -c zeros | head -c 512 >header");
    sh(lab, "master", &format!("cd {}; {line}", folder.display()));
    let tar_header = block(512, 0, &fs::read(folder.join("header")).unwrap());
    let file = block(BLOCK_BYTES, REPEATED_BYTE, &[0]).repeat(FILE_BLOCKS as usize);
    let end = block(1_024, REPEATED_BYTE | LAST, &[0]);
    [FRAME_HEADER, &tar_header, &file, &end].concat()
}
