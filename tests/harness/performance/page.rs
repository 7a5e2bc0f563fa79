//! `docs/reference/performance.md` and its chart, made from the data file.
//!
//! Generated text stands between the lines `<!-- bench NAME -->` and `<!-- end -->`; all other text stays.

use std::collections::{BTreeMap, BTreeSet};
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
    page = fill(&page, "machines", &machines(&records))?;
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
        rows.iter().map(|(label, row)| line(label, &row.cells().each_ref().map(String::as_str)));
    [head, line("---", &["---"; 3])].into_iter().chain(body).collect()
}

/// Returns a table of the machines, each with the tables that it has measured.
fn machines(records: &[Record<'_>]) -> String {
    let mut tables: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for record in records {
        // A run without a lab names the same machine, but no engine.
        let longer = format!("{},", record.run.machine);
        let mut machines = records.iter().map(|other| other.run.machine);
        let with_engine = machines.find(|machine| machine.starts_with(&longer));
        let machine = with_engine.unwrap_or(record.run.machine);
        tables.entry(machine).or_default().insert(record.run.table);
    }
    let mut text = "| machine | tables |\n| --- | --- |\n".to_owned();
    for (machine, names) in tables {
        text += &format!("| {machine} | `{}` |\n", Vec::from_iter(names).join("`, `"));
    }
    text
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
