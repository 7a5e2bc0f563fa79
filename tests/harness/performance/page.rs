//! `docs/reference/performance.md` and its chart, made from the data file.
//!
//! Generated text stands between the lines `<!-- bench NAME -->` and `<!-- end -->`; all other text stays.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context as _, Result};

use super::chart;
use super::data::{self, Record};
use super::row::Row;
use super::sections::{OTHERS, SUMMARY, Section};

pub const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/performance.tsv");
const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/performance.md");
const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/performance.svg");
const END: &str = "<!-- end -->";

/// Returns the paths of the page and the chart, with their new texts.
pub fn generate() -> Result<[(&'static str, String); 2]> {
    let data = fs::read_to_string(DATA).context(DATA)?;
    let records = data::parse(&data).context(DATA)?;
    let mut page = fs::read_to_string(PAGE).context(PAGE)?;
    let all: Vec<_> = records.iter().collect();
    let is_summarized =
        |record: &&Record<'_>| SUMMARY.rows.iter().any(|(_, table, _)| *table == record.run.table);
    let summarized: Vec<_> = records.iter().filter(is_summarized).collect();
    page = fill(&page, "summary-machine", &origin("These figures", &summarized))?;
    page = fill(&page, "machine", &origin("The figures on this page", &all))?;
    for section in OTHERS.iter().chain([&SUMMARY]) {
        page = fill(&page, section.name, &table(section, &select(section, &records)?))?;
    }
    Ok([(PAGE, page), (CHART, chart::draw(&select(&SUMMARY, &records)?))])
}

fn select<'a>(section: &Section, records: &'a [Record<'_>]) -> Result<Vec<(&'a str, &'a Row)>> {
    let labelled = |&(label, table, name): &(&'static str, &str, &str)| {
        let missing = || format!("{name:?} is not measured; run: make bench TABLES={table}");
        Ok((label, data::find(records, table, name).with_context(missing)?))
    };
    section.rows.iter().map(labelled).collect()
}

fn table(section: &Section, rows: &[(&str, &Row)]) -> String {
    let line = |label: &str, cells: &[&str]| {
        let shown = if section.peer.is_some() { cells } else { &cells[..1] };
        format!("| {label} | {} |\n", shown.join(" | ").replace("worse", "**worse**"))
    };
    let head = line("measurement", &["swarmnet", section.peer.unwrap_or_default(), "ratio"]);
    let body =
        rows.iter().map(|(label, row)| line(label, &cells(row).each_ref().map(String::as_str)));
    [head, line("---", &["---"; 3])].into_iter().chain(body).collect()
}

/// Returns the cells of a row. A policy only adds work, so its comparison with no policy is never called better.
fn cells(row: &Row) -> [String; 3] {
    let is_cost = row.name.contains("policy / no policy");
    row.cells().map(|cell| if is_cost { cell.replace(", better", "") } else { cell })
}

/// Returns a sentence with the dates and machines of the records.
fn origin(subject: &str, records: &[&Record<'_>]) -> String {
    let dates: BTreeSet<&str> = records.iter().map(|it| it.run.date).collect();
    let all: BTreeSet<&str> = records.iter().map(|it| it.run.machine).collect();
    // A run without a lab names the same machine, but no engine.
    let is_whole = |machine: &&str| !all.iter().any(|it| it.starts_with(&format!("{machine},")));
    let machines: Vec<&str> = all.iter().copied().filter(is_whole).collect();
    let dates = Vec::from_iter(dates).join(", ");
    format!("{subject} were measured on {dates} with {}.\n", machines.join("; "))
}

fn fill(page: &str, name: &str, text: &str) -> Result<String> {
    let begin = format!("<!-- bench {name} -->\n");
    let parts = page.split_once(&begin).and_then(|(a, rest)| Some((a, rest.split_once(END)?.1)));
    let (before, after) = parts.with_context(|| format!("{PAGE} has no place for {name}"))?;
    Ok(format!("{before}{begin}{text}{END}{after}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reference_has_the_figures_of_the_data_file() {
        let files = generate().unwrap();
        for (path, text) in &files {
            expect_test::expect_file![path].assert_eq(text);
        }
    }
}
