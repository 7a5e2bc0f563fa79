//! Reads the web UI in a real browser. The cases in `tests/cluster/operations` prepare a swarm, and start this
//! program on the host `master` of their lab.
#![expect(clippy::disallowed_methods, reason = "a test that runs commands")]

mod driver;
mod faults;
mod large_swarm;
mod page;
mod screenshot;
mod small_swarm;

use driver::in_browser;

const USAGE: &str =
    "usage: swarmnet-browser small-swarm | faults | large-swarm DIRECTORY | screenshot FILE";

fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match words[..] {
        ["small-swarm"] => in_browser(small_swarm::read),
        // The case reads only the standard output.
        ["faults"] => in_browser(faults::read).inspect_err(|error| println!("{error:#}")),
        ["large-swarm", directory] => {
            in_browser(async |browser| large_swarm::read(browser, directory).await)
        }
        ["screenshot", file] => in_browser(async |browser| screenshot::save(browser, file).await),
        _ => anyhow::bail!(USAGE),
    }
}
