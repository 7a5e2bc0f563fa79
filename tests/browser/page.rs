//! Opens the web UI, and waits for what it shows.

use std::time::Duration;

use fantoccini::{Client, Locator};
use serde_json::Value;

/// Address of the host `master` in every lab.
pub(crate) const MANAGER: &str = "10.20.20.100";
const PORT: u16 = 8443;
const PASSWORD: &str = "/var/lib/swarmnet/page-password";
const PATIENCE: Duration = Duration::from_secs(20);

/// Opens the web UI of this host's manager; `place` is the end of the address, such as `#service=web`.
pub(crate) async fn open(browser: &Client, place: &str) -> anyhow::Result<()> {
    // This logs in, and makes the browser load the page again.
    open_with_password(browser, "page.css").await?;
    Ok(browser.goto(&format!("https://{MANAGER}:{PORT}/ui/{place}")).await?)
}

/// Opens a file of the web UI with the password in the address. The browser remembers the password.
pub(crate) async fn open_with_password(browser: &Client, file: &str) -> anyhow::Result<()> {
    let password = std::fs::read_to_string(PASSWORD)?;
    Ok(browser.goto(&format!("https://x:{}@{MANAGER}:{PORT}/ui/{file}", password.trim())).await?)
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
