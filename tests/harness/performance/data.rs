//! Pure: the benchmark's data file, with a line of tab-separated values for each measurement.
//!
//! Medians and intervals are in the file for its readers. Programs compute them from the rounds.

use anyhow::{Context as _, Result, bail};

use super::figures::Samples;
use super::row::{Row, Unit, with_digits};

const HEAD: &str = "table\tmeasurement\tunit\tswarmnet\tpeer\tratio\tlow\thigh\t\
                    rounds of swarmnet\trounds of the peer\tconditions\tdate\tmachine";
const DIGITS: usize = 5;

/// Origin of some rows.
#[derive(Clone, Copy)]
pub struct Run<'a> {
    pub table: &'a str,
    pub date: &'a str,
    pub machine: &'a str,
}

/// Line of the data file.
pub struct Record<'a> {
    pub(super) run: Run<'a>,
    pub(super) row: Row,
}

pub fn parse(data: &str) -> Result<Vec<Record<'_>>> {
    let lines = (1..).zip(data.lines()).skip(1);
    lines.map(|(number, line)| record(line).with_context(|| format!("line {number}"))).collect()
}

fn record(line: &str) -> Result<Record<'_>> {
    let fields: Vec<&str> = line.split('\t').collect();
    let [table, name, unit, _, _, _, _, _, ours, peer, _, date, machine] = fields[..] else {
        bail!("has {} fields instead of 13", fields.len());
    };
    let unit = Unit::from_symbol(unit).with_context(|| format!("unknown unit {unit:?}"))?;
    let rounds = |field: &str| -> Result<Samples> {
        field.split_whitespace().map(|round| round.parse::<f64>().context("rounds")).collect()
    };
    let row = Row::new(name.to_owned(), unit, rounds(ours)?, rounds(peer)?);
    Ok(Record { run: Run { table, date, machine }, row })
}

pub(super) fn find<'a>(records: &'a [Record<'_>], table: &str, name: &str) -> Option<&'a Row> {
    records.iter().find(|it| it.run.table == table && it.row.name == name).map(|it| &it.row)
}

/// Describes the rows that are worse than their records, a line each.
pub fn regressions(records: &[Record<'_>], table: &str, rows: &[Row]) -> Vec<String> {
    let worse = rows.iter().filter_map(|row| row.regression(find(records, table, &row.name)?));
    worse.map(|line| format!("{table}: {line}")).collect()
}

/// Returns the data file with new rows for one table.
pub fn replace(data: &str, run: Run<'_>, rows: &[Row]) -> String {
    fn table_of(line: &str) -> &str {
        line.split('\t').next().unwrap_or_default()
    }
    let new: Vec<String> = rows.iter().map(|row| line(run, row)).collect();
    let others = data.lines().skip(1).filter(|line| table_of(line) != run.table);
    let mut lines: Vec<&str> = others.chain(new.iter().map(String::as_str)).collect();
    lines.sort_by_key(|line| table_of(line));
    format!("{HEAD}\n{}\n", lines.join("\n"))
}

fn line(Run { table, date, machine }: Run<'_>, row: &Row) -> String {
    let number = |value: f64| with_digits(value, DIGITS);
    let rounds = |it: &Samples| it.all().iter().copied().map(number).collect::<Vec<_>>().join(" ");
    let compared =
        row.ratio().map(|it| [row.peer.median(), it.median, it.low, it.high].map(number));
    let conditions: Vec<&str> =
        row.conditions.iter().map(|it| it.trim_matches([' ', ';'])).collect();
    let fields = [
        table,
        &row.name,
        row.unit.symbol(),
        &number(row.ours.median()),
        &compared.unwrap_or_default().join("\t"),
        &rounds(&row.ours),
        &rounds(&row.peer),
        &conditions.join("; "),
        date,
        machine,
    ];
    fields.join("\t")
}

#[cfg(test)]
mod tests {
    use super::*;

    const RUN: Run<'_> = Run { table: "start", date: "2026-01-01", machine: "machine" };

    fn row(unit: Unit, ours: &[f64], peer: &[f64]) -> Row {
        let [ours, peer] = [ours, peer].map(|it| it.iter().copied().collect());
        Row::new("3 tasks".to_owned(), unit, ours, peer)
    }

    fn worse(before: Row, now: Row) -> Vec<String> {
        regressions(&parse(&replace("", RUN, &[before])).unwrap(), RUN.table, &[now])
    }

    #[test]
    fn a_slowdown_is_named_however_noisy_its_rounds_are() {
        let time = |ratios: [f64; 3]| {
            let peer = [400.0, 614.0, 900.0];
            row(Unit::Milliseconds, &[0, 1, 2].map(|at| ratios[at] * peer[at]), &peer)
        };
        for noisy in [[1.2, 1.39, 1.64], [0.9, 1.39, 1.64]] {
            let named = worse(time([1.11; 3]), time(noisy));
            assert_eq!(named, ["start: 3 tasks: 1.11 before, 1.39 now"]);
            assert!(worse(time(noisy), time([1.11; 3])).is_empty());
            assert!(worse(time([1.11; 3]).into_control(), time(noisy).into_control()).is_empty());
        }
        assert!(worse(time([1.11; 3]), time([1.2; 3])).is_empty());
    }

    #[test]
    fn a_lower_rate_is_a_loss_and_a_slower_machine_is_none() {
        let rate = |ours, peer: &[f64]| row(Unit::PerSecond, &[ours], peer);
        assert_eq!(worse(rate(150.0, &[100.0]), rate(130.0, &[100.0])).len(), 1);
        assert!(worse(rate(150.0, &[100.0]), rate(75.0, &[50.0])).is_empty());
        let without_peer = worse(rate(150.0, &[]), rate(75.0, &[]));
        assert_eq!(without_peer, ["start: 3 tasks: 150.00 before, 75.00 now"]);
    }

    #[test]
    fn only_the_measured_table_is_replaced() {
        let tables = [("start", 1.0), ("dns", 2.0), ("start", 3.0)];
        let data = tables.into_iter().fold(String::new(), |data, (table, value)| {
            replace(&data, Run { table, ..RUN }, &[row(Unit::PerSecond, &[value, 0.125], &[])])
        });
        let records = parse(&data).unwrap();
        let read: Vec<_> = records.iter().map(|it| (it.run.table, it.row.ours.all())).collect();
        assert_eq!(read, [("dns", &[2.0, 0.125][..]), ("start", &[3.0, 0.125])]);
    }

    #[test]
    fn a_damaged_line_is_named() {
        let error = parse("head\n<<<<<<< HEAD\n").err().unwrap();
        assert_eq!(format!("{error:#}"), "line 2: has 1 fields instead of 13");
    }
}
