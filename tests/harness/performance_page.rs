//! Pure: the tables of `docs/performance.md`, and the results that are worse than those in a table.
//!
//! A table stands between the lines `<!-- bench NAME -->` and `<!-- end -->`; all other text stays.

use super::interval::NOISE;

/// Share by which a result may be worse without being named.
const TOLERANCE: f64 = 0.1;
const HEAD: &str = "| measurement | swarmnet | peer | ratio |\n|---|---|---|---|\n";
const END: &str = "<!-- end -->";
/// Cell without a value.
pub const NONE: &str = "–";

/// Line of a table. Values begin with their number, such as `12.5 ms`.
pub struct PageRow {
    pub name: String,
    pub ours: String,
    pub peer: String,
    pub ratio: String,
    pub more_is_better: bool,
}

/// Page with a new table.
pub struct UpdatedPage {
    pub text: String,
    /// Results that have become worse, a line each.
    pub worse: Vec<String>,
}

/// Replaces a table; `machine` is the line below it. Returns `None` if the page has no such table.
pub fn update(page: &str, table: &str, rows: &[PageRow], machine: &str) -> Option<UpdatedPage> {
    let begin = format!("<!-- bench {table} -->\n");
    let (before, rest) = page.split_once(&begin)?;
    let (old, after) = rest.split_once(END)?;
    let line =
        |row: &PageRow| format!("| {} | {} | {} | {} |\n", row.name, row.ours, row.peer, row.ratio);
    let lines: String = rows.iter().map(line).collect();
    Some(UpdatedPage {
        text: format!("{before}{begin}{HEAD}{lines}\n{machine}\n{END}{after}"),
        worse: rows.iter().filter_map(|row| regression(row, old)).collect(),
    })
}

/// Compares the ratios, which depend less on the machine; without a peer, the values.
fn regression(row: &PageRow, table: &str) -> Option<String> {
    let name = format!("| {} | ", row.name);
    let mut cells = table.lines().find_map(|line| line.strip_prefix(&name))?.split('|');
    let (column, now) = if row.ratio == NONE { (0, &row.ours) } else { (2, &row.ratio) };
    let before = cells.nth(column)?.trim();
    let number = |cell: &str| match cell.starts_with(NOISE) {
        true => Some(1.0),
        false => cell.split(' ').next()?.parse::<f64>().ok(),
    };
    let growth = number(now)? / number(before)? - 1.0;
    let loss = if row.more_is_better { -growth } else { growth };
    (loss > TOLERANCE).then(|| format!("{}: {before} before, {now} now", row.name))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: &str =
        "above\n<!-- bench a -->\n<!-- end -->\nbelow\n<!-- bench b -->\n<!-- end -->\n";

    fn rows(ratio: &str, time: &str) -> [PageRow; 2] {
        let row = |cells: [&str; 4], more_is_better| {
            let [name, ours, peer, ratio] = cells.map(str::to_owned);
            PageRow { name, ours, peer, ratio, more_is_better }
        };
        [row(["rate", "9 /s", "6 /s", ratio], true), row(["time", time, NONE, NONE], false)]
    }

    #[test]
    fn only_the_named_table_is_replaced() {
        let first = update(PAGE, "a", &rows("1.00", "1 ms"), "old machine").unwrap();
        let second = update(&first.text, "a", &rows("1.50", "10 ms"), "machine").unwrap();
        let table = "| rate | 9 /s | 6 /s | 1.50 |\n| time | 10 ms | – | – |\n\nmachine\n";
        assert_eq!(second.text, PAGE.replacen(END, &format!("{HEAD}{table}{END}"), 1));
        assert!(update(PAGE, "c", &[], "machine").is_none());
    }

    #[test]
    fn results_that_are_worse_by_more_than_a_tenth_are_named() {
        let page = update(PAGE, "a", &rows("1.50", "10 ms"), "machine").unwrap().text;
        let worse = |ratio, time| update(&page, "a", &rows(ratio, time), "machine").unwrap().worse;
        assert!(worse("1.40", "10.9 ms").is_empty() && worse("3.00", "1 ms").is_empty());
        let expected = ["rate: 1.50 before, 1.30 now", "time: 10 ms before, 12 ms now"];
        assert_eq!(worse("1.30", "12 ms"), expected);
        assert_eq!(worse("within noise (0.9 to 1.6)", "1 ms").len(), 1);
    }
}
