//! One command brings a project with a database, a migration and its own image to HTTPS.

use std::path::Path;

use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::packages;

use super::{Project, upgrade};
use crate::lab::{Lab, assert_contains, wait_for};
use crate::support::console;
use crate::support::releases::Installation;

const DEPLOY: &str = "swarmnet compose deploy --build";
const VARIABLES: &str = "DB_PASSWORD='se$ret'\n\
    ACME_SERVER=https://10.20.20.100:14000/dir\nCERTBOT_IMAGE=certbot:2\n";
const APPLICATION: &str = r#"
services:
  app:
    image: shop-app
    build: .
    healthcheck: {test: "nc 127.0.0.1 80", interval: 2s}
    depends_on: {migrate: {condition: service_completed_successfully}}
  migrate:
    image: postgres:15
    command: [psql, -h, db, -U, postgres, -c, "create table if not exists runs (); insert into runs default values"]
    environment: {PGPASSWORD: '{{secret "db"}}'}
    secrets: [db]
    depends_on: {db: {condition: service_healthy}}
  db:
    image: postgres:15
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/db}
    secrets: [db]
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: {test: "pg_isready -h 127.0.0.1", interval: 2s, start_period: 2m}
  certificate: &trust
    environment: {REQUESTS_CA_BUNDLE: /pebble}
    configs: [pebble]
  renewal: *trust
volumes: {data: {}}
secrets: {db: {environment: DB_PASSWORD}}
configs: {pebble: {file: pebble.crt}}
"#;
const PEBBLE: &str = r#"{"pebble": {"listenAddress": "10.20.20.100:14000", "managementListenAddress": "10.20.20.100:15000",
    "certificate": "pebble.crt", "privateKey": "pebble.key", "httpPort": 80, "tlsPort": 443}}"#;
const REQUEST: &str = "curl -fsS -m 10 --cacert /run/root.crt --resolve shop.example.com:443:10.20.20.200 https://shop.example.com/";
/// Stands in for public DNS and a public certificate authority.
const CURL_OPTIONS: &str = "cacert /run/root.crt\nresolve *:443:10.20.20.200";
const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/https");
const MAKE_DUE: &str = r#"docker secret inspect shop_certificate | jq '.[0].Spec | .Labels["renew-at"] = "0"' |
    curl -fs --unix-socket /run/swarmnet/docker.sock --json @- \
    "http://d/secrets/shop_certificate/update?version=$(docker secret inspect -f '{{.Version.Index}}' shop_certificate)""#;

fn start_pebble(lab: &Lab, project: &Project<'_>) {
    let programs = packages::unpacked("bookworm", "pebble").join("usr/bin");
    project.write("pebble.json", PEBBLE);
    project.run(&format!("PATH=$PATH:{}
        openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=pebble -addext subjectAltName=IP:10.20.20.100 -keyout pebble.key -out pebble.crt
        pebble-challtestsrv -defaultIPv4 10.20.20.200 -defaultIPv6 '' -http01 '' -https01 '' -tlsalpn01 '' >/dev/null 2>&1 &
        PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 pebble -config pebble.json -dnsserver 127.0.0.1:8053 >/run/pebble.log 2>&1 &", programs.display()));
    wait_for("the ACME server", || {
        lab.sh("client", "curl -fsk -o /run/root.crt https://10.20.20.100:15000/roots/0").ok()
    });
}

fn without_failed_request(lab: &Lab, work: impl FnOnce()) {
    let requests = format!("until rm /run/stop 2>/dev/null; do {REQUEST} 2>&1; sleep 0.1; done");
    let client = lab.spawn("client", &["sh", "-c", &requests]);
    work();
    lab.ok("client", &["touch", "/run/stop"]);
    let responses = String::from_utf8(client.wait_with_output().unwrap().stdout).unwrap();
    assert!(responses.lines().count() > 10);
    assert_eq!(responses.lines().find(|line| !line.starts_with("version")), None);
}

/// Returns a project with the application and an ACME server, but without the files of the example.
fn prepare(lab: &Lab) -> Project<'_> {
    for image in ["postgres", "traefik", "certbot"] {
        lab.lab_ok(&["image", image]);
    }
    let project = Project::new(lab);
    project.run("echo version 1 >index.html");
    project.write(".env", VARIABLES);
    project.write("compose.override.yaml", APPLICATION);
    project.write("Dockerfile", "FROM nginx\nCOPY index.html /usr/share/nginx/html/\n");
    start_pebble(lab, &project);
    lab.ok("client", &["sh", "-ec", "mkdir /run/shop; echo \"$0\" >/run/.curlrc", CURL_OPTIONS]);
    project
}

fn certificate_serial(lab: &Lab) -> String {
    lab.ok("client", &["sh", "-c", &format!("{REQUEST} -w %{{certs}} | grep -m 1 Serial")])
}

pub(crate) fn goes_live(lab: &Lab) {
    lab.form();
    let project = prepare(lab);
    let page = || lab.sh("client", REQUEST).text().trim().to_owned();
    let tasks = |services: &str| project.run(&format!("docker service ps -q {services} | sort"));
    let variables = "DOCKER_CONFIG=/run/cli CURL_HOME=/run";
    console::follow_in(lab, "docs/guides/https.md", Path::new("/run/shop"), variables);
    assert_eq!(page(), "version 1");
    for (domain, text) in [("www.example.com", "version 1"), ("blog.example.com", "nginx")] {
        let request = REQUEST.replace("shop.example.com", domain);
        assert_contains(&lab.sh("client", &request).text(), text);
    }

    let all = "shop_app shop_db shop_migrate shop_proxy";
    let before = tasks(all);
    project.run(DEPLOY);
    assert_eq!(tasks(all), before);

    let unchanged = tasks("shop_db shop_proxy");
    without_failed_request(lab, || {
        drop(project.run(&format!("echo version 2 >index.html; {DEPLOY}")))
    });
    assert_eq!(page(), "version 2");
    assert_eq!(tasks("shop_db shop_proxy"), unchanged);
    project.run("docker service rollback --detach shop_app; swarmnet status --wait 90");
    assert_eq!(page(), "version 1");

    let first = certificate_serial(lab);
    without_failed_request(lab, || {
        project.run(MAKE_DUE);
        project
            .run("docker service update --quiet --force shop_renewal; swarmnet status --wait 90");
    });
    assert_ne!(certificate_serial(lab), first);

    let proxies =
        lab.docker("service ps --filter desired-state=running --format {{.Node}} shop_proxy");
    lab.lab_ok(&["kill", proxies.lines().find(|node| *node != "master").unwrap(), "host"]);
    wait_for("HTTPS without the node", || (0..10).all(|_| page() == "version 1"));
}

/// Users can redeploy their earlier copy of the example, and replace it with the present one.
pub(crate) fn survives_an_upgrade(engine: Engine) {
    let installation = Installation::of_last_release();
    let lab = &installation.start_swarm(engine, "https", &[]);
    let project = prepare(lab);
    let copy_example = format!("cp {EXAMPLE}/* .");
    project.run(&copy_example);
    project.write("compose.yaml", include_str!("https_previous.yaml"));
    project.run("echo DOMAIN=shop.example.com >>.env; echo FLOATING_ADDRESS=10.20.20.200 >>.env");
    upgrade::deploy_with_last_release(&project);
    wait_for("HTTPS", || lab.sh("client", REQUEST).ok());
    let serial = certificate_serial(lab);
    let redeploy = || {
        project.run(DEPLOY);
        wait_for("the page", || lab.sh("client", REQUEST).stdout.trim() == "version 1");
        assert_eq!(certificate_serial(lab), serial);
    };

    upgrade::upgrade_nodes(lab, &installation);
    redeploy();
    project.run(&copy_example);
    redeploy();
    lab.stop();
}
