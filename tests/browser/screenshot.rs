//! Picture of the web UI for the README.

use std::net::UdpSocket;

use fantoccini::Client;

use crate::page::{MANAGER, becomes, open};

/// Width and first height in pixels; the height then follows the page.
const SIZE: (u32, u32) = (1280, 800);
/// State of the page in the picture.
const SHOWN: &[(&str, &str)] = &[
    ("the swarm is healthy", "document.querySelector('#verdict[data-severity=none]')"),
    ("all traffic is there", "document.querySelectorAll('.flow').length === 8"),
];

/// Writes the page to a PNG file when the page shows the whole stack.
pub(crate) async fn save(browser: &Client, path: &str) -> anyhow::Result<()> {
    let name_server = UdpSocket::bind((MANAGER, 53))?;
    std::thread::spawn(move || answer_queries(&name_server));
    browser.set_window_size(SIZE.0, SIZE.1).await?;
    open(browser, "").await?;
    for shown in SHOWN {
        becomes(browser, *shown).await?;
    }
    // The height outside the page belongs to the browser's window.
    let height = "return outerHeight - innerHeight + document.body.offsetHeight";
    let height = browser.execute(height, Vec::new()).await?;
    let height = height.as_u64().and_then(|height| u32::try_from(height).ok());
    browser.set_window_size(SIZE.0, height.unwrap_or(SIZE.1)).await?;
    Ok(std::fs::write(path, browser.screenshot().await?)?)
}

/// Answers each DNS query with itself: the health check counts any reply.
fn answer_queries(socket: &UdpSocket) -> std::io::Result<()> {
    let mut query = [0; 512];
    loop {
        let (length, from) = socket.recv_from(&mut query)?;
        socket.send_to(&query[..length], from)?;
    }
}
