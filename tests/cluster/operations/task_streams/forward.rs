//! `swarmnet port forward`.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use swarmnet_model::limits::TASK_STREAMS_PER_NODE_MAX;
use swarmnet_tests::harness::clients::Client;

use super::{Background, ON_NODE02, swarmnet};
use crate::lab::{DEADLINE, Lab, SLEEPER, assert_contains, wait_for};

pub(super) fn forward<'l>(lab: &'l Lab, service: &str, port: u16) -> (Background<'l>, Client) {
    let command = Background::start(lab, &format!("port forward {service} 15432:{port}"));
    command.await_text("Forwarding 127.0.0.1:15432", 1);
    (command, Client::on_host(lab, "master", "127.0.0.1:15432"))
}

pub(crate) fn serves_a_pool_beside_exec(lab: &Lab) {
    lab.create(&format!("--name web {ON_NODE02} whoami"));
    let (command, client) = forward(lab, "web", 80);
    let mut pool: Vec<_> = thread::scope(|scope| {
        let opening = Vec::from_iter((0..100).map(|_| scope.spawn(|| client.connect(1))));
        opening.into_iter().flat_map(|it| it.join().unwrap()).collect()
    });
    lab.docker("exec web.1 true");
    pool.iter_mut().for_each(|it| drop(it.request().unwrap()));
    assert!(!lab.on("client", &["curl", "-sm", "2", "http://master:15432/"]).ok());

    lab.docker("service update --detach --force --stop-grace-period 1s web");
    wait_for("the end of the task", || pool[0].request().is_err());
    wait_for("the next task", || {
        lab.on("master", &["curl", "-sf", "http://127.0.0.1:15432/"]).ok()
    });
    let next = client.connect(1);
    assert_ne!(next[0].task, pool[0].task);
    drop(command);
    wait_for("no connection in the task", || {
        lab.beside("node02", "web", &["ss", "-Ht", "state", "established"]).stdout.is_empty()
    });
}

pub(crate) fn serves_only_its_user_and_root(lab: &Lab) {
    lab.create(&format!("--name web {ON_NODE02} whoami"));
    let is_served = |user: u32| {
        let curl = "curl -sf -m 20 --noproxy '*' http://127.0.0.1:15432/";
        lab.sh("master", &format!("setpriv --reuid {user} --regid {user} --clear-groups {curl}"))
            .ok()
    };
    let sudo_user = 4711;
    let command = Background::with_variables(
        lab,
        &format!("SUDO_UID={sudo_user}"),
        "port forward web 15432:80",
    );
    command.await_text("Forwarding 127.0.0.1:15432", 1);
    assert_eq!([0, sudo_user, 65534].map(is_served), [true, true, false]);
    command.await_text("from user 65534", 1);
}

/// Sends megabytes and closes that direction, before or after it has slowly read those of the other side.
fn talk(mut socket: TcpStream, begins: bool) {
    let data = Vec::from_iter((0..3_000_000_u32).flat_map(u32::to_be_bytes));
    socket.set_read_timeout(Some(DEADLINE)).unwrap();
    for sends in [begins, !begins] {
        if sends {
            socket.write_all(&data).and(socket.shutdown(Shutdown::Write)).unwrap();
            continue;
        }
        let mut received = Vec::new();
        while (&socket).take(100_000).read_to_end(&mut received).unwrap() > 0 {
            thread::sleep(Duration::from_millis(50));
        }
        assert!(received == data, "{} of {} bytes", received.len(), data.len());
    }
}

pub(crate) fn passes_half_closes_on(lab: &Lab) {
    lab.docker("network create --driver overlay --internal closed");
    lab.create(&format!("--name db --network closed {ON_NODE02} {SLEEPER}"));
    let not_loopback = format!("{}:7", lab.address_in("node02", "db", "eth0"));
    let listener = Client::in_task(lab, "node02", "db", &not_loopback)
        .spawn(TcpListener::bind)
        .join()
        .unwrap()
        .unwrap();
    let (command, client) = forward(lab, "db", 7);
    let connect = || {
        (client.spawn(TcpStream::connect).join().unwrap().unwrap(), listener.accept().unwrap().0)
    };
    for client_begins in [true, false] {
        let (near, far) = connect();
        thread::scope(|scope| {
            scope.spawn(|| talk(far, !client_begins));
            talk(near, client_begins);
        });
    }

    let all = Vec::from_iter((0..TASK_STREAMS_PER_NODE_MAX).map(|_| connect()));
    assert_contains(
        &swarmnet(lab, "port forward --stdio db 7").text(),
        "256 connections and captures are already open",
    );
    lab.docker("exec db.1 true");
    // The task closes none of them.
    drop(command);
    wait_for("no socket of the daemon", || {
        !lab.beside("node02", "db", &["ss", "-Htp"]).stdout.contains("swarmnet")
    });
    drop(all);
}

pub(crate) fn serves_psql_and_pg_dump(lab: &Lab) {
    lab.lab_ok(&["database", "postgres"]);
    lab.sh("master", "echo secret | docker secret create password -");
    let options = "--secret password -e POSTGRES_PASSWORD_FILE=/run/secrets/password --mount src=data,dst=/var/lib/postgresql/data";
    lab.create(&format!("--name db {ON_NODE02} {options} postgres:15"));
    let _forward = forward(lab, "db", 5432);
    let client = "docker run --rm --network host -e PGHOST=127.0.0.1 -e PGPORT=15432 -e PGUSER=postgres -e PGPASSWORD=secret postgres:15";
    let run = |line: &str| lab.sh("master", &format!("{client} {line}"));
    let dumps_all = || {
        wait_for("the database", || run("psql -c SELECT").ok());
        assert_eq!(run("pg_dump | grep -c ^row-").text().trim(), "200000");
    };
    wait_for("the table", || {
        run(r#"psql -c "CREATE TABLE t AS SELECT 'row-' || md5(generate_series(1, 200000)::text)""#)
            .ok()
    });
    dumps_all();
    lab.converge("service update --force db");
    dumps_all();
    lab.restart_daemon("master");
    dumps_all();
}
