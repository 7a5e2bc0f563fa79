//! Streams of the docker CLI that are cut on their way. The law: input and output are complete, or
//! the exit status is not 0.

use std::io::{Read as _, Write as _};
use std::process::Child;
use std::thread;

use crate::lab::{DEADLINE, Lab, SLEEPER, wait_for};
use crate::platforms::products::CERTIFICATES;

/// Far more than all buffers between a container and a client hold.
const DATA_BYTES: usize = 8_000_000;
/// More than the client's buffers hold, but little enough that the program exits before it is read.
const SHORT_BYTES: usize = 700_000;
const LOG_LINES: usize = 20_000;
/// Ends the log with a line that the engine and the nodes each split into pieces.
const TASK_SCRIPT: &str = r#"head -c $1 /dev/zero >/data
    yes "$(seq -s- 40)" | head -n $2 | grep -n .
    head -c 200000 /dev/zero | tr '\0' x; echo end; sleep 100000"#;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flow {
    /// The command writes at least [`SHORT_BYTES`]. Its reader stalls during the cut.
    Output,
    /// The command reads an archive of `/data` and prints a size. Its writer stalls during the cut.
    Input,
    /// The command's output has no end, so it must fail.
    Endless,
}

/// Commands for a task on any node. `$S` is a service, and `$S-tty` its twin with a terminal. The
/// engine locks a container while it copies files, so each copy has its own task of `$S-files`.
const TASK_ROUTES: &[(Flow, &str)] = &[
    (Flow::Output, "docker exec $S.1 cat /data"),
    (Flow::Output, "docker exec $S.1 head -c $SHORT /data"),
    (Flow::Output, "docker exec -t $S.1 head -c $((SHORT * 3)) /data"),
    (Flow::Output, "docker $TCP exec $S.1 cat /data"),
    (Flow::Input, "docker exec -i $S.1 wc -c"),
    (Flow::Input, "docker $TCP exec -i $S.1 wc -c"),
    (Flow::Output, "docker cp $S-files.1:/data -"),
    (
        Flow::Input,
        "docker cp - $S-files.2:/ && until docker exec $S-files.2 wc -c /data; do sleep 1; done",
    ),
    (Flow::Output, "docker export $S-files.3"),
    (Flow::Output, "docker logs $S.1"),
    (Flow::Output, "docker logs $S-tty.1"),
    (Flow::Endless, "docker logs --follow $S.1"),
    (Flow::Output, "docker service logs --raw $S"),
    (Flow::Output, "docker service logs --raw $S-tty"),
];

/// Commands that reach only the client's own node.
const LOCAL_ROUTES: &[(Flow, &str)] = &[
    (Flow::Output, "docker run $PLAIN busybox head -c $DATA /dev/zero"),
    (Flow::Output, "docker run $PLAIN --label short busybox head -c $SHORT /dev/zero"),
    (Flow::Input, "docker run -i $PLAIN busybox wc -c"),
    (Flow::Input, "docker start -ai $(docker create -i $PLAIN busybox wc -c)"),
    (
        Flow::Output,
        r#"docker attach $(docker run -di $PLAIN busybox sh -c "read go; head -c $DATA /dev/zero")"#,
    ),
    (
        Flow::Output,
        r#"docker attach $(docker run -di $PLAIN --label short busybox sh -c "read go; head -c $SHORT /dev/zero")"#,
    ),
    (Flow::Endless, "docker events --since 1"),
    (Flow::Endless, "docker service logs --raw --follow near-tty"),
];

/// The clients run on master. The service `near` runs there too, and `far` on node01.
struct Cut {
    name: &'static str,
    hits_master: bool,
    apply: fn(&Lab),
}

/// The partition comes last, because the managers then replace the tasks of node01.
const CUTS: &[Cut] = &[
    Cut { name: "restart of master", hits_master: true, apply: |lab| lab.restart_daemon("master") },
    Cut { name: "kill of master", hits_master: true, apply: |lab| kill(lab, "master") },
    Cut {
        name: "restart of node01",
        hits_master: false,
        apply: |lab| lab.restart_daemon("node01"),
    },
    Cut { name: "kill of node01", hits_master: false, apply: |lab| kill(lab, "node01") },
    Cut { name: "partition", hits_master: false, apply: partition },
];

fn kill(lab: &Lab, host: &str) {
    lab.lab_ok(&["kill", host, "daemon"]);
    lab.lab_ok(&["start", host, "daemon"]);
}

fn partition(lab: &Lab) {
    lab.lab_ok(&["cut", "master", "node01"]);
    wait_for("node01 has given up its relays", || {
        !lab.ok("node01", &["ss", "-xn"]).contains("swarmnet/docker.sock")
    });
    lab.lab_ok(&["heal"]);
}

struct Stream {
    flow: Flow,
    /// The command with its service, for messages.
    name: String,
    script: String,
    is_far: bool,
}

struct Outcome {
    succeeded: bool,
    output: Vec<u8>,
    errors: String,
}

impl Stream {
    /// Starts the command, and returns when a part of its data has passed.
    fn begin(&self, lab: &Lab, input: &[u8]) -> (Child, Vec<u8>) {
        let limit = (2 * DEADLINE).as_secs().to_string();
        let mut child = lab.spawn("master", &["timeout", &limit, "sh", "-c", &self.script]);
        let stdin = child.stdin.as_mut().unwrap();
        let mut output = Vec::new();
        let begun = match self.flow {
            Flow::Input => stdin.write_all(&input[..input.len() / 2]),
            Flow::Output | Flow::Endless => stdin.write_all(b"go\n").and_then(|()| {
                output.push(0);
                child.stdout.as_mut().unwrap().read_exact(&mut output)
            }),
        };
        assert!(begun.is_ok(), "{} did not begin: {:?}", self.name, child.wait_with_output());
        (child, output)
    }

    fn finish(&self, (mut child, mut output): (Child, Vec<u8>), input: &[u8]) -> Outcome {
        // `docker attach` ends with its input, so the input of an output stream stays open.
        let mut stdin = child.stdin.take();
        if self.flow == Flow::Input {
            // A command that has failed takes no more input.
            let _refused = stdin.take().unwrap().write_all(&input[input.len() / 2..]);
        }
        let ended = child.wait_with_output().unwrap();
        assert_ne!(ended.status.code(), Some(124), "{} hangs", self.name);
        output.extend(ended.stdout);
        let errors = String::from_utf8_lossy(&ended.stderr).trim().to_owned();
        Outcome { succeeded: ended.status.success(), output, errors }
    }
}

/// Returns the shell variables that the commands use.
fn variables(certificates: &str) -> String {
    format!(
        "DATA={DATA_BYTES} SHORT={SHORT_BYTES} PLAIN='--rm --network none --log-driver none' \
         TCP='-H tcp://10.20.20.100:2376 --tlsverify'; export no_proxy=* DOCKER_CERT_PATH={certificates}"
    )
}

fn streams(certificates: &str) -> Vec<Stream> {
    let variables = variables(certificates);
    let tables = [("far", TASK_ROUTES), ("near", TASK_ROUTES), ("near", LOCAL_ROUTES)];
    let mut streams = Vec::new();
    for (service, routes) in tables {
        streams.extend(routes.iter().map(|(flow, line)| Stream {
            flow: *flow,
            name: format!("`{line}` ({service})"),
            script: format!("S={service} {variables}; {line}"),
            is_far: service == "far",
        }));
    }
    streams
}

/// Starts all streams, interrupts them together, and lets them finish.
fn run(lab: &Lab, streams: &[&Stream], input: &[u8], interrupt: fn(&Lab)) -> Vec<Outcome> {
    thread::scope(|scope| {
        let starts = streams.iter().map(|stream| scope.spawn(|| stream.begin(lab, input)));
        let starts: Vec<_> = starts.collect();
        let running: Vec<_> = starts.into_iter().map(|start| start.join().unwrap()).collect();
        wait_for("the short container has exited", || {
            lab.docker("ps --quiet --filter label=short").is_empty()
        });
        interrupt(lab);
        let ends = streams.iter().zip(running);
        let ends = ends.map(|(stream, running)| scope.spawn(move || stream.finish(running, input)));
        let ends: Vec<_> = ends.collect();
        ends.into_iter().map(|end| end.join().unwrap()).collect()
    })
}

fn prepare(lab: &Lab, certificates: &str) {
    lab.form();
    lab.ok("master", &["sh", "-ec", &format!("cd {certificates}; {CERTIFICATES}")]);
    let files = [("tlscacert", "ca.pem"), ("tlscert", "server.pem"), ("tlskey", "server.key")];
    let options = files.map(|(key, file)| format!("{key} = \"{certificates}/{file}\"\n")).concat();
    lab.set_options("master", &format!("{options}tls-addr = \":2376\""));
    let sizes = [DATA_BYTES, LOG_LINES].map(|size| size.to_string());
    for (place, host) in [("far", "node01"), ("near", "master")] {
        for service in ["", "-tty --tty", "-files --replicas 3"] {
            let create = format!(
                "docker service create --detach --stop-signal KILL --name {place}{service} \
                 --constraint node.hostname=={host} busybox sh -c"
            );
            let mut words: Vec<&str> = create.split(' ').collect();
            words.extend([TASK_SCRIPT, "sh", &sizes[0], &sizes[1]]);
            lab.ok("master", &words);
        }
    }
    for place in ["far", "near"] {
        for task in [".1", "-tty.1", "-files.1", "-files.2", "-files.3"] {
            let last_line = format!("docker logs --tail 1 {place}{task} | tail -c 6");
            wait_for("the whole log", || lab.sh("master", &last_line).stdout.contains("xend"));
        }
    }
}

/// Returns the output of each stream when nothing interrupts it; `None` if it has no end.
fn whole_outputs(lab: &Lab, streams: &[Stream], input: &[u8]) -> Vec<Option<Vec<u8>>> {
    let finite: Vec<_> = streams.iter().filter(|stream| stream.flow != Flow::Endless).collect();
    let mut outcomes = run(lab, &finite, input, |_| {}).into_iter();
    let mut whole = |stream: &Stream| {
        let Outcome { succeeded, output, errors } = outcomes.next().unwrap();
        assert!(succeeded, "{} without a cut: {errors}", stream.name);
        let size = match stream.flow {
            Flow::Input => {
                String::from_utf8_lossy(&output).split_whitespace().next().unwrap().parse().unwrap()
            }
            Flow::Output | Flow::Endless => output.len(),
        };
        assert!(size >= SHORT_BYTES, "{} without a cut: {size} bytes", stream.name);
        output
    };
    streams.iter().map(|stream| (stream.flow != Flow::Endless).then(|| whole(stream))).collect()
}

fn unread_input_over_tcp_loses_no_output(lab: &Lab, certificates: &str) {
    for command in ["run -i $PLAIN busybox", "exec -i near.1", "exec -i far.1"] {
        let client = format!("yes | docker $TCP {command} head -c $SHORT /dev/zero");
        let line =
            format!("{}; ({client} || echo failed) | (sleep 2; wc -c)", variables(certificates));
        let ran = lab.on("master", &["timeout", "60", "sh", "-c", &line]);
        assert_eq!(ran.stdout.trim(), SHORT_BYTES.to_string(), "{command}: {}", ran.stderr);
    }
}

pub(crate) fn are_complete_or_fail(lab: &Lab) {
    let folder = tempfile::tempdir().unwrap();
    let certificates = folder.path().display().to_string();
    prepare(lab, &certificates);
    let input = lab.spawn("master", &["docker", "cp", "near.1:/data", "-"]);
    let input = input.wait_with_output().unwrap().stdout;
    let streams = streams(&certificates);
    let whole = whole_outputs(lab, &streams, &input);
    unread_input_over_tcp_loses_no_output(lab, &certificates);
    let logs = ["service logs --raw far-tty", "logs far-tty.1"].map(|line| lab.docker(line));
    assert!(logs[0] == logs[1], "the service's log differs from the log of its container");
    let mut violations = Vec::new();
    for cut in CUTS {
        wait_for("node01 is in reach", || lab.sh("master", "docker exec far.1 true").ok());
        let (hit, expected): (Vec<_>, Vec<_>) = streams
            .iter()
            .zip(&whole)
            .filter(|(stream, _)| cut.hits_master || stream.is_far)
            .unzip();
        let outcomes = run(lab, &hit, &input, cut.apply);
        assert!(outcomes.iter().any(|outcome| !outcome.succeeded), "{}: no effect", cut.name);
        for ((stream, expected), outcome) in hit.iter().zip(expected).zip(outcomes) {
            let Outcome { succeeded, output, errors } = outcome;
            let result = format!("{}: {}: {} bytes", cut.name, stream.name, output.len());
            println!("{result}, {}", if succeeded { "success" } else { &errors });
            if succeeded && expected.as_ref() != Some(&output) {
                violations.push(result);
            }
        }
    }
    assert!(violations.is_empty(), "exit status 0 with incomplete data: {violations:#?}");
}

/// Ends that resemble a cut, because one side leaves first.
pub(crate) fn are_not_confused_with_early_ends(lab: &Lab) {
    lab.form();
    let check = |line: &str, code: i32, output: &str| {
        let ran = lab.on("master", &["timeout", "60", "sh", "-c", line]);
        assert_eq!((ran.code, ran.stdout.trim()), (Some(code), output), "{line}: {}", ran.stderr);
    };
    for (service, host) in [("far", "node01"), ("near", "master")] {
        lab.create(&format!("--name {service} --constraint node.hostname=={host} {SLEEPER}"));
        check(&format!("yes | docker exec -i {service}.1 head -n 1"), 0, "y");
        let unread_input =
            format!("yes | docker exec -i {service}.1 head -c {SHORT_BYTES} /dev/zero");
        let slowly = format!("({unread_input} || echo failed) | (sleep 2; wc -c)");
        check(&slowly, 0, &SHORT_BYTES.to_string());
        check(&format!("docker exec {service}.1 sh -c 'exit 7'"), 7, "");
        check(&format!("docker exec --detach {service}.1 true"), 0, "");
    }
    let run = "docker run --rm --network none";
    check(&format!("{run} busybox no-such-program"), 127, "");
    check(&format!("echo | {run} -i busybox no-such-program"), 127, "");
    check(&format!("echo | {run} -i -a stdin busybox sh -c 'read line; exit 7' >/dev/null"), 7, "");
    check(&format!("{run} -t busybox echo hello"), 0, "hello");
    wait_for("no container is left", || lab.docker("ps --all --quiet").lines().count() == 1);
}
