//! The web UI of the swarm in a real browser: what it shows, and that it follows what happens.

use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use fantoccini::{Client, ClientBuilder, Locator};
use serde_json::{Value, json};
use swarmnet_tests::harness::clients;

use crate::lab::{HOSTS, Lab};
use crate::network::policy::caller_of;

/// First word on the command line that makes this binary the reader of the web UI.
pub(crate) const VERB: &str = "read-page";
const ADDRESS: &str = "10.20.20.100:8443";
const PASSWORD: &str = "/var/lib/swarmnet/page-password";
const DRIVER_PORT: &str = "9515";
const PATIENCE: Duration = Duration::from_secs(20);
/// On a busy machine, Chromium needs much longer to start than the web UI needs to change.
const BROWSER_START_TIMEOUT: Duration = Duration::from_secs(120);

/// What must become true in the web UI, one after the other.
const SEEN: &[(&str, &str)] = &[
    ("the service runs", "text('[data-service=web]').includes('2/2')"),
    ("every node is there", "document.querySelectorAll('[data-node]').length === 3"),
    ("a task waits, and why", "text('[data-service=broken]').includes('no suitable node')"),
    ("the fault is named", "text('#verdict').includes('service broken runs 0 of 1 tasks')"),
    ("with its code", "text('#verdict .finding-code')"),
    (
        "its command can be copied",
        "/docker service update --constraint-rm .* brokenCopy/.test(text('#verdict .faults'))",
    ),
    ("its service is listed first", "text('#attention .service.bad').startsWith('broken')"),
    ("a one-shot service is no outage", "text('[data-service=once].idle').includes('completed')"),
    (
        "a node has its usage",
        "/CPU.*core.*Memory.* of .*Disk.* of /.test(text('[data-node=node01] .usage'))",
    ),
    ("visitors come", "document.querySelector('.flow[data-from=outside][data-to=web]')"),
    (
        "denied traffic is drawn",
        "document.querySelector('.flow.denied[data-from=intruder][data-to=web]')",
    ),
    ("with its port", "text('#denied:not([hidden])').includes('intruder to web, port 80/tcp')"),
    (
        "an open connection is measured",
        "text('#connections:not([hidden])').includes('web to web, port 80: 1 open, RTT ')",
    ),
    ("the service is marked", "text('[data-service=web] .policy') === 'policy: inbound enforced'"),
    ("and explained", "text('#drops').includes('denied by network policy')"),
    (
        "the holder is named",
        "text('#floating:not([hidden])').includes('10.20.20.200 is on node01 since')",
    ),
    ("the log is open", "text('#log').includes('serving on port 80')"),
    (
        "the evidence opens",
        "(document.querySelector('#evidence').open = true) && text('#evidence').includes('Listens on 0.0.0.0:80/tcp')",
    ),
];
/// What the reader does then, and what follows in the web UI by itself.
const CHANGE: [&str; 5] = ["docker", "service", "scale", "--detach", "web=3"];
const CHANGED: (&str, &str) = ("the change", "text('[data-service=web]').includes('3/3')");

pub(crate) fn shows_the_swarm(lab: &Lab) {
    lab.form();
    lab.docker("network create --driver overlay --label swarmnet.policy.isolate=services apart");
    lab.create(
        "--name web --network apart --replicas 2 --publish 8090:80 \
         --label swarmnet.publish.floating=10.20.20.200 \
         --label swarmnet.publish.floating.constraints=node.hostname==node01 whoami",
    );
    lab.create(&format!("--name intruder --network apart {}", caller_of(&lab.vip("web"))));
    lab.docker("service create --detach --name broken --constraint node.labels.no==such whoami");
    // It outlives its start, so that it does not look like a server that has gone into the background.
    lab.docker("service create --detach --name once --restart-condition none busybox sleep 6");
    let asks = |password: &str| {
        let curl = format!("curl -sk -o /dev/null -w %{{http_code}} {password} https://{ADDRESS}");
        let status = |path: &str| lab.sh("node01", &format!("{curl}{path}")).stdout;
        [status("/ui/"), status("/ui/events"), status("/v1.41/containers/json")]
    };
    assert_eq!(asks(""), ["401"; 3]);
    assert_eq!(asks("-u x:guessed"), ["401"; 3]);

    let own = std::env::current_exe().unwrap().display().to_string();
    let visits = "while curl -s -m 1 -o /dev/null http://10.20.20.110:8090/; do sleep 0.2; done";
    let mut client = lab.spawn("node02", &["timeout", "300", "sh", "-c", visits]);
    let host = HOSTS.into_iter().find(|it| lab.docker("service ps web").contains(it)).unwrap();
    let _open =
        clients::Client::in_task(lab, host, "web", &format!("{}:80", lab.vip("web"))).connect(1);
    let read = lab.on("master", &[&own, VERB]);
    println!("{}", read.text().trim());
    client.kill().unwrap();
    client.wait().unwrap();
    assert!(read.ok(), "the page does not show what it should");
    lab.docker("service rm web broken intruder once");
}

/// The reader, on a host of the lab.
pub(crate) fn run() -> ExitCode {
    in_browser(read)
}

/// Starts a browser on this host and works with it; prints the error if the work fails.
pub(crate) fn in_browser(work: impl AsyncFnOnce(&Client) -> anyhow::Result<()>) -> ExitCode {
    let port = format!("--port={DRIVER_PORT}");
    let mut driver = Command::new("chromedriver");
    let driver = driver.args([&port, "--silent"]).stdout(Stdio::null()).spawn();
    let mut driver = driver.expect("chromedriver is installed");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let done = runtime.block_on(async {
        let browser = browser().await?;
        work(&browser).await?;
        Ok::<_, anyhow::Error>(browser.close().await?)
    });
    driver.kill().unwrap();
    driver.wait().unwrap();
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            println!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn read(browser: &Client) -> anyhow::Result<()> {
    open(browser, "#service=web").await?;
    for seen in SEEN {
        becomes(browser, *seen).await?;
    }
    let [docker, words @ ..] = CHANGE;
    anyhow::ensure!(Command::new(docker).args(words).status()?.success(), "docker has refused");
    becomes(browser, CHANGED).await
}

/// Opens the web UI of this host's manager; `place` is the end of the address, such as `#service=web`.
pub(crate) async fn open(browser: &Client, place: &str) -> anyhow::Result<()> {
    let password = std::fs::read_to_string(PASSWORD)?;
    // A page may not ask for its data with the password in its address: the browser remembers it.
    browser.goto(&format!("https://x:{}@{ADDRESS}/ui/page.css", password.trim())).await?;
    Ok(browser.goto(&format!("https://{ADDRESS}/ui/{place}")).await?)
}

/// Waits until a script finds in the web UI what it should.
pub(crate) async fn becomes(browser: &Client, (what, holds): (&str, &str)) -> anyhow::Result<()> {
    let script = format!(
        "const text = of => document.querySelector(of)?.textContent ?? ''; return Boolean({holds})"
    );
    let waited = tokio::time::timeout(PATIENCE, async {
        while browser.execute(&script, Vec::new()).await? != Value::Bool(true) {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        anyhow::Ok(())
    });
    match waited.await {
        Ok(held) => held?,
        Err(_) => {
            let page = browser.find(Locator::Css("body")).await?.text().await?;
            anyhow::bail!("never: {what}\nthe page says:\n{page}");
        }
    }
    println!("{what}");
    Ok(())
}

async fn browser() -> anyhow::Result<Client> {
    let data = tempfile::tempdir()?.keep();
    let data = format!("--user-data-dir={}", data.display());
    let args = [
        "--headless",
        "--no-sandbox",
        "--disable-gpu",
        "--no-first-run",
        "--disable-background-networking",
        "--disable-component-update",
        "--disable-sync",
        &data,
    ];
    let capabilities = json!({
        "acceptInsecureCerts": true,
        "goog:chromeOptions": {"args": args},
    });
    let Value::Object(capabilities) = capabilities else { unreachable!("it is one") };
    let address = format!("http://127.0.0.1:{DRIVER_PORT}");
    let mut builder = ClientBuilder::new(hyper_util::client::legacy::connect::HttpConnector::new());
    builder.capabilities(capabilities);
    let connected = tokio::time::timeout(BROWSER_START_TIMEOUT, async {
        loop {
            match builder.connect(&address).await {
                Ok(browser) => return browser,
                // The driver needs a moment.
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    });
    Ok(connected.await?)
}
