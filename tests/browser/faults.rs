//! What the web UI shows while services, nodes and the manager fail.

use std::io::stdin;
use std::time::{Duration, Instant};

use fantoccini::Client;

use crate::page::{becomes, open, open_with_password};

/// With HTTP/1.1, the events and logs of three tabs block the next one.
const TABS: usize = 4;
const OLD_DATA_MAX: Duration = Duration::from_secs(10);

#[rustfmt::skip]
const LEAKY_SERVICE: &[(&str, &str)] = &[
    ("the log is masked", "text('#log').includes('secret *** password *** host plain')"),
    ("so is the finding", "text('#verdict').includes('secret *** password *** host plain')"),
    ("no secret is on the page", "!/sesame|hunter2/.test(text('body'))"),
    ("a rejected task has its cause", "text('[data-service=rejected]').includes('/absent')"),
];

#[rustfmt::skip]
const ROLLBACK: &[(&str, &str)] = &[
    ("the rollback needs attention", "text('#attention [data-service=everywhere]').includes('rolled back')"),
    ("the details have its cause", "/Update failure.*task everywhere/.test(text('#properties'))"),
];

#[rustfmt::skip]
const DEAD_NODE: &[(&str, &str)] = &[
    ("the node is red", "document.querySelector('[data-node=node02] .dot.bad')"),
    ("its task is unknown", "/node02unknown/.test(text('#tasks')) && !document.querySelector('[data-node=node02] .task.good')"),
    ("a finding follows", "text('#verdict .faults').includes('node02')"),
    ("the headline never disagreed", "!window.hasDisagreed"),
];

const HEALTHY: (&str, &str) = ("all is well", "text('#summary') === 'No problems found'");
const OLD: (&str, &str) = (
    "the data is greyed and dated",
    "document.querySelector('.stale [data-severity=unknown]') && text('#connection').startsWith('Showing data from')",
);

const WATCH_HEADLINE: &str = "
    new MutationObserver(() => {
      const isMarked = document.querySelector('#nodes .dot.bad, #attention:not([hidden]), #updates:not([hidden])');
      window.hasDisagreed ||= Boolean(isMarked && document.querySelector('#verdict[data-severity=none]'));
    }).observe(document.body, { subtree: true, attributes: true });";

/// Nodes connect to a new leader too quickly for a test to wait for that state.
const AFTER_LEADER_CHANGE: &str = "
    return import('./model.js').then(({ understand, conditionOf, taskCountOf }) => {
      const [service] = understand({
        nodes: [{ id: 'n', state: 'unknown', connecting: true }],
        services: [{ id: 's', name: 'web', mode: 'replicated', running: 0, desired: 1 }],
        tasks: [{ name: 'web.1', service: 's', node: 'n', state: 'running', desired: 'running' }],
      }).services.values();
      const condition = conditionOf(service, []);
      return `${taskCountOf(service, condition)} ${condition.kind}`;
    });";

pub(crate) async fn read(browser: &Client) -> anyhow::Result<()> {
    open_with_password(browser, "").await?;
    becomes(browser, HEALTHY).await?;
    read_in_tabs(browser).await?;
    let shown = browser.execute(AFTER_LEADER_CHANGE, Vec::new()).await?;
    anyhow::ensure!(shown == "?/1 new", "a change of leader looks like this: {shown}");

    cause("failing services")?;
    open(browser, "#service=leaky").await?;
    for seen in LEAKY_SERVICE {
        becomes(browser, *seen).await?;
    }
    cause("their removal")?;
    open(browser, "#service=everywhere").await?;
    becomes(browser, HEALTHY).await?;

    cause("a hanging manager")?;
    let stopped_at = Instant::now();
    becomes(browser, OLD).await?;
    anyhow::ensure!(stopped_at.elapsed() < OLD_DATA_MAX, "old data looked current for too long");
    becomes(browser, ("with the reason", "text('#connection').includes('not responding')")).await?;
    cause("its return")?;
    becomes(browser, HEALTHY).await?;

    browser.execute(WATCH_HEADLINE, Vec::new()).await?;
    cause("a failed update")?;
    for seen in ROLLBACK {
        becomes(browser, *seen).await?;
    }
    cause("three managers")?;
    cause("a dead node")?;
    for seen in DEAD_NODE {
        becomes(browser, *seen).await?;
    }
    cause("the loss of the majority")?;
    becomes(browser, OLD).await?;
    becomes(browser, ("with the reason", "text('#connection').includes('not have a leader')")).await
}

async fn read_in_tabs(browser: &Client) -> anyhow::Result<()> {
    for _ in 0..TABS {
        let tab = browser.new_window(true).await?;
        browser.switch_to_window(tab.handle).await?;
        open(browser, "#service=everywhere").await?;
        becomes(browser, ("the log names hosts", "text('#log').includes('everywhere.node01')"))
            .await?;
    }
    Ok(())
}

/// Asks the case in `tests/cluster` for a change of the lab, and waits until that is done.
fn cause(change: &str) -> anyhow::Result<()> {
    println!("cause: {change}");
    anyhow::ensure!(stdin().read_line(&mut String::new())? > 0, "the case has ended");
    Ok(())
}
