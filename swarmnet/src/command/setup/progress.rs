//! Progress of `swarmnet setup`: lines with the seconds since its start and the name of a host.

use std::time::Instant;

use anyhow::ensure;
use futures::{StreamExt as _, stream};

use super::ssh::Host;
use crate::cli::output::stdout;

/// Most hosts that work at the same time.
pub(super) const PARALLEL: usize = 16;

pub(super) struct Progress<'a> {
    hosts: &'a [Host],
    began: Instant,
    width: usize,
}

impl<'a> Progress<'a> {
    pub(super) fn new(hosts: &'a [Host]) -> Self {
        let width = hosts.iter().map(|host| host.name.len()).max().unwrap_or_default();
        Self { hosts, began: Instant::now(), width }
    }

    pub(super) fn print(&self, host: usize, text: &str) {
        let (seconds, name, width) =
            (self.began.elapsed().as_secs(), &self.hosts[host].name, self.width);
        for line in text.lines() {
            // A closed output must not end the work halfway with exit status 0.
            let _ = writeln!(stdout(), "{seconds:>3} s  {name:width$}  {line}");
        }
    }

    /// Works on so many hosts at a time, and prints every failure; a failure stops no other host.
    pub(super) async fn on_each<T>(
        &self,
        hosts: impl IntoIterator<Item = usize>,
        parallel: usize,
        work: impl AsyncFn(usize) -> anyhow::Result<T>,
    ) -> anyhow::Result<Vec<T>> {
        let reported = async |host: usize| {
            work(host).await.map_err(|error| {
                // The lines of `check-config` have their own marks.
                let text = format!("{error:#}");
                self.print(
                    host,
                    &if text.starts_with(['✗', '!']) { text } else { format!("✗ {text}") },
                );
                self.hosts[host].name.as_str()
            })
        };
        let results: Vec<_> = stream::iter(hosts).map(&reported).buffered(parallel).collect().await;
        let failed: Vec<&str> =
            results.iter().filter_map(|it| it.as_ref().err().copied()).collect();
        ensure!(failed.is_empty(), "stopped at {}", failed.join(", "));
        Ok(results.into_iter().flatten().collect())
    }
}
