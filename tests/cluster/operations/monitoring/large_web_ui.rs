//! The web UI with 300 services, on a desktop and on a phone. The screenshots stay in `target/tmp`.

use std::process::ExitCode;

use fantoccini::{Client, Locator};

use super::run;
use crate::lab::Lab;
use crate::operations::web_ui::{becomes, in_browser, open};

/// First word on the command line that makes this binary the reader of the web UI.
pub(crate) const VERB: &str = "read-large-page";

#[rustfmt::skip]
const OVERVIEW: &[(&str, &str)] = &[
    ("the broken stack comes first", "text('#stacks h3') === 'zoo'"),
    ("its service is listed apart", "document.querySelector('#attention [data-service=zoo_broken].bad')"),
    ("the stacks are folded", "document.querySelectorAll('#stacks details[open]').length === 0"),
    ("no stack is in a scroll area", "document.querySelector('#services').scrollHeight <= document.querySelector('#services').offsetHeight"),
    ("traffic is on the first screen", "document.querySelector('#traffic').getBoundingClientRect().bottom < innerHeight"),
    ("jobs have their runs", "document.querySelector('#jobs .dot.good')"),
    ("volumes have their nodes", "text('#volumes tbody').includes('datanode01db.1')"),
    ("the history is there", "text('#history').includes('service zoo_broken was created')"),
];

const ONLY_NODES: (&str, &str) = (
    "a tab shows only its sections",
    "document.querySelector('#nodes').offsetParent && !document.querySelector('#services').offsetParent",
);

pub(crate) fn handles_300_services(lab: &Lab) {
    lab.form();
    let services: String = (0..30)
        .map(|index| format!("  s{index}: {{image: whoami, deploy: {{replicas: 0}}}}\n"))
        .collect();
    run(
        lab,
        &format!(
            "for index in $(seq 10); do echo 'services:\n{services}' | docker stack deploy --resolve-image never -c - team$index; done"
        ),
    );
    lab.create("--name db --constraint node.hostname==node01 --limit-memory 64M --mount source=data,target=/data whoami");
    run(
        lab,
        "docker service create --detach --name dump --mode replicated-job --label 'swarmnet.schedule=@every 5s' busybox true",
    );
    lab.docker("service create --detach --name zoo_broken --label com.docker.stack.namespace=zoo --constraint node.labels.disk==ssd whoami");
    lab.ok("master", &[std::env::current_exe().unwrap().to_str().unwrap(), VERB]);
}

pub(crate) fn read() -> ExitCode {
    in_browser(async |browser| {
        browser.set_window_size(1440, 1000).await?;
        open(browser, "").await?;
        for seen in OVERVIEW {
            becomes(browser, *seen).await?;
        }
        save_screenshot(browser, "desktop").await?;
        browser.find(Locator::Css(".faults a[href]")).await?.click().await?;
        becomes(
            browser,
            ("the fault leads to its constraint", "text('#properties').includes('disk==ssd')"),
        )
        .await?;
        browser.set_window_size(390, 2600).await?;
        open(browser, "#service=db").await?;
        becomes(
            browser,
            (
                "mounts, limits and usage",
                "/data → .data.*64 MiB.*node01: .* CPU/.test(text('#properties'))",
            ),
        )
        .await?;
        becomes(browser, OVERVIEW[0]).await?;
        becomes(
            browser,
            ("it fits a phone", "innerWidth <= 390 && document.body.scrollWidth <= innerWidth"),
        )
        .await?;
        save_screenshot(browser, "phone").await?;
        browser.find(Locator::Css("nav a[href='#view=nodes']")).await?.click().await?;
        becomes(browser, ONLY_NODES).await
    })
}

async fn save_screenshot(browser: &Client, name: &str) -> anyhow::Result<()> {
    let path = format!("{}/page-{name}.png", env!("CARGO_TARGET_TMPDIR"));
    Ok(std::fs::write(path, browser.screenshot().await?)?)
}
