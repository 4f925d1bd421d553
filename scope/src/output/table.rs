//! Tables with aligned columns.

use api::printable::columns;

/// Formats rows of escaped text as lines. Each cell begins at the same column as those above and below it. Columns without any
/// text are left out.
pub(crate) fn aligned<const CELLS: usize>(rows: &[[String; CELLS]]) -> Vec<String> {
    let widths: [usize; CELLS] =
        std::array::from_fn(|cell| rows.iter().map(|row| columns(&row[cell])).max().unwrap_or(0));
    let line = |row: &[String; CELLS]| {
        // `format!` would count characters, but some characters take two columns.
        let padded = |(cell, width): (&String, &usize)| format!("{cell}{}", " ".repeat(width - columns(cell)));
        let cells: Vec<String> = row.iter().zip(&widths).filter(|(_, width)| **width > 0).map(padded).collect();
        cells.join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

/// Like [`aligned`], with two spaces before each line.
pub(crate) fn indented<const CELLS: usize>(rows: &[[String; CELLS]]) -> Vec<String> {
    aligned(rows).into_iter().map(|line| format!("  {line}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_are_aligned_by_their_width_in_a_terminal() {
        let rows = [["東京", "a", "1"], ["web", "long", ""], ["", "b", "2"]].map(|row| row.map(str::to_owned));
        assert_eq!(aligned(&rows), ["東京  a     1", "web   long", "      b     2"]);
        assert_eq!(indented(&rows[1..2]), ["  web  long"]);
        assert_eq!(aligned(&[["a", "", "b"].map(str::to_owned)]), ["a  b"]);
        assert_eq!(aligned::<3>(&[]), [""; 0]);
    }
}
