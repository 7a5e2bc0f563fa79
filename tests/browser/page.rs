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
    let password = std::fs::read_to_string(PASSWORD)?;
    // A page may not ask for its data with the password in its address: the browser remembers it.
    browser.goto(&format!("https://x:{}@{MANAGER}:{PORT}/ui/page.css", password.trim())).await?;
    Ok(browser.goto(&format!("https://{MANAGER}:{PORT}/ui/{place}")).await?)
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
