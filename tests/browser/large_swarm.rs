//! The web UI with 300 services, on a desktop and on a phone.

use fantoccini::{Client, Locator};

use crate::page::{becomes, open};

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

const FILTERED: (&str, &str) = (
    "a filter unfolds its 30 matches",
    "document.querySelectorAll('#stacks details[open] [data-service^=team2_]').length === 30",
);

/// Leaves a screenshot of each size in the directory.
pub(crate) async fn read(browser: &Client, directory: &str) -> anyhow::Result<()> {
    browser.set_window_size(1440, 1000).await?;
    open(browser, "").await?;
    for seen in OVERVIEW {
        becomes(browser, *seen).await?;
    }
    save_screenshot(browser, directory, "desktop").await?;
    browser.find(Locator::Css(".faults a[href]")).await?.click().await?;
    becomes(
        browser,
        ("the fault leads to its constraint", "text('#properties').includes('disk==ssd')"),
    )
    .await?;
    browser.find(Locator::Css("#filter")).await?.send_keys("team2_").await?;
    becomes(browser, FILTERED).await?;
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
    save_screenshot(browser, directory, "phone").await?;
    browser.find(Locator::Css("nav a[href='#view=nodes']")).await?.click().await?;
    becomes(browser, ONLY_NODES).await
}

async fn save_screenshot(browser: &Client, directory: &str, name: &str) -> anyhow::Result<()> {
    let path = format!("{directory}/page-{name}.png");
    Ok(std::fs::write(path, browser.screenshot().await?)?)
}
