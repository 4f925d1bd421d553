//! Draws the results as an SVG image for the documents.

use std::fmt::Write as _;
use std::time::Duration;

use super::Alternative;
use super::report::{ScenarioResult, time};

/// The bars of a scenario: the stores of [`Alternative::STORES`], then the whole peer.
const COLOURS: [&str; 5] = ["#0b63ce", "#4f91e0", "#8a929c", "#c4c9d0", "#9cc3f2"];

const NAME_WIDTH: usize = 210;
const LONGEST_BAR: f64 = 330.0;
const BAR_HEIGHT: usize = 15;
const WIDTH: usize = 820;

/// A bar chart with one group for each scenario. The longest bar of each group has the same length.
#[must_use]
pub fn svg(results: &[ScenarioResult]) -> String {
    let group_height = BAR_HEIGHT * (COLOURS.len() + 1);
    let height = BAR_HEIGHT + group_height * results.len();
    let mut svg = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' width='{WIDTH}' height='{height}' font-family='sans-serif' font-size='12'>\n\
         <rect width='100%' height='100%' fill='white'/>\n"
    );
    for (number, result) in results.iter().enumerate() {
        write_group(&mut svg, result, BAR_HEIGHT + number * group_height).expect("writing to memory does not fail");
    }
    svg + "</svg>\n"
}

fn write_group(svg: &mut String, result: &ScenarioResult, top: usize) -> std::fmt::Result {
    let stores = Alternative::STORES.iter().zip(&result.stores);
    let mut bars: Vec<(String, Duration)> =
        stores.map(|(store, measurement)| (format!("merge: {}", store.name()), measurement.time)).collect();
    bars.push(("scope, from frames to the map".to_owned(), result.peer.time));
    let longest = bars.iter().map(|(_, time)| *time).max().unwrap_or_default();

    writeln!(svg, "<text x='12' y='{top}' dy='11' font-weight='bold'>{}</text>", result.name)?;
    for (row, ((name, duration), colour)) in bars.iter().zip(COLOURS).enumerate() {
        let y = top + row * BAR_HEIGHT;
        let width = (LONGEST_BAR * duration.div_duration_f64(longest)).max(1.0);
        writeln!(svg, "<rect x='{NAME_WIDTH}' y='{y}' width='{width:.0}' height='13' fill='{colour}'/>")?;
        writeln!(
            svg,
            "<text x='{NAME_WIDTH}' y='{y}' dx='{:.0}' dy='11'>{} · {name}</text>",
            width + 6.0,
            time(*duration)
        )?;
    }
    Ok(())
}
