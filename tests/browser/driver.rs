//! Starts Chromium through its driver.

use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::Context as _;
use fantoccini::{Client, ClientBuilder};
use serde_json::{Value, json};

const DRIVER_PORT: &str = "9515";
/// On a busy machine, Chromium needs much longer to start than the web UI needs to change.
const BROWSER_START_TIMEOUT: Duration = Duration::from_secs(120);

/// Starts a browser on this host and works with it.
pub(crate) fn in_browser(
    work: impl AsyncFnOnce(&Client) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut driver = Command::new("chromedriver")
        .args([&format!("--port={DRIVER_PORT}"), "--silent"])
        .stdout(Stdio::null())
        .spawn()
        .context("cannot start chromedriver")?;
    let done = runtime.block_on(async {
        let browser = browser().await?;
        work(&browser).await?;
        Ok(browser.close().await?)
    });
    driver.kill()?;
    driver.wait()?;
    done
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
