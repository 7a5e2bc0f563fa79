//! Pure: an SVG bar chart of ratios on a logarithmic axis, with gains to the right and losses to the left.

use super::interval::{Ratio, Verdict};
use super::row::Row;

/// Sizes and places, in pixels.
const WIDTH: f64 = 920.0;
const LINE: f64 = 26.0;
const TOP: f64 = 62.0;
const LABELS_END: f64 = 345.0;
const AXIS: f64 = 590.0;
const PER_DOUBLING: f64 = 52.0;
/// Factors with a grid line. Bars end a little beyond the first and the last.
const GRID: [f64; 8] = [0.125, 0.25, 0.5, 1.0, 2.0, 4.0, 8.0, 16.0];
const RANGE: (f64, f64) = (1.0 / 12.0, 32.0);

pub(super) fn draw(rows: &[(&str, &Row)]) -> String {
    let (mut bars, mut y) = (String::new(), TOP);
    for (label, row) in rows {
        bars += &text(LABELS_END, y, "end", label);
        bars.extend(row.ratio().map(|ratio| bar(y, ratio, row.unit.higher_is_better())));
        y += LINE;
    }
    let grid = GRID.map(|factor| grid_line(factor, y - LINE / 2.0)).concat();
    let worse = text(AXIS - 12.0, 16.0, "end", "← Docker Swarm is better");
    let better = text(AXIS + 12.0, 16.0, "start", "swarmnet is better →");
    let legend = "Black lines are the intervals. A grey bar is inconclusive.";
    let (legend, height) = (text(AXIS, y, "middle", legend), y + LINE);
    format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {WIDTH} {height}' width='{WIDTH}' \
         font-family='sans-serif' font-size='13'>\n<title>swarmnet against Docker Swarm</title>\n\
         <rect width='100%' height='100%' fill='white'/>\n{worse}{better}{grid}{bars}{legend}</svg>\n"
    )
}

/// Returns the place of the factor by which swarmnet is better.
fn x_of(factor: f64) -> f64 {
    AXIS + factor.clamp(RANGE.0, RANGE.1).log2() * PER_DOUBLING
}

fn grid_line(factor: f64, bottom: f64) -> String {
    let (x, top) = (x_of(factor), TOP - LINE / 2.0);
    let label = text(x, top - 10.0, "middle", &format!("{}×", factor.max(factor.recip())));
    format!("{label}<path d='M{x:.1} {top}V{bottom}' stroke='#ddd'/>\n")
}

fn bar(y: f64, ratio: Ratio, higher_is_better: bool) -> String {
    let place = |value: f64| x_of(if higher_is_better { value } else { value.recip() });
    let [end, low, high] = [ratio.median, ratio.low, ratio.high].map(place);
    let colour = match ratio.verdict(higher_is_better) {
        Verdict::Better => "#56b4e9",
        Verdict::Worse => "#e69f00",
        Verdict::Inconclusive => "#bbb",
    };
    let (x, anchor) =
        if end < AXIS { (low.min(high) - 6.0, "end") } else { (low.max(high) + 6.0, "start") };
    let factor = text(x, y, anchor, &format!("{:.2}×", ratio.median.max(ratio.median.recip())));
    format!(
        "<path d='M{AXIS} {y}H{end:.1}' stroke='{colour}' stroke-width='16'/>\n\
         <path d='M{low:.1} {y}H{high:.1}' stroke='black'/>\n{factor}"
    )
}

fn text(x: f64, y: f64, anchor: &str, words: &str) -> String {
    let words = words.replace('&', "&amp;").replace('<', "&lt;");
    format!("<text x='{x:.1}' y='{y}' dy='0.35em' text-anchor='{anchor}'>{words}</text>\n")
}

#[cfg(test)]
mod tests {
    use super::super::figures::Samples;
    use super::super::row::Unit;
    use super::*;

    #[test]
    fn twice_the_rate_points_right_and_twice_the_time_left() {
        for (unit, end) in [(Unit::PerSecond, "H642.0"), (Unit::Milliseconds, "H538.0")] {
            let row = Row::new(String::new(), unit, Samples::of(2.0), Samples::of(1.0));
            let chart = draw(&[("a < b", &row)]);
            assert!([end, ">2.00×<", "a &lt; b"].iter().all(|it| chart.contains(it)), "{chart}");
        }
    }
}
