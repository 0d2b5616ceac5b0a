//! Draws the tables of `-w table`.

use unicode_width::UnicodeWidthStr as _;

/// A wider key or value overflows its column. Otherwise, one large value would pad every row.
const TEXT_WIDTH_MAX: usize = 120;

/// Draws a table with centered uppercase titles and right-aligned cells.
pub fn draw(titles: &[&str], rows: &[Vec<String>]) -> String {
    draw_with(titles, rows, u16::MAX.into(), |cell, padding| padding + cell)
}

/// Works like [`draw`], but a very wide cell overflows its column.
pub fn draw_narrow(titles: &[&str], rows: &[Vec<String>]) -> String {
    draw_with(titles, rows, TEXT_WIDTH_MAX, |cell, padding| padding + cell)
}

/// Draws a table with left-aligned cells, which suits keys and values.
pub fn draw_left(titles: &[&str], rows: &[Vec<String>]) -> String {
    draw_with(titles, rows, TEXT_WIDTH_MAX, |cell, padding| cell.to_owned() + &padding)
}

fn draw_with(titles: &[&str], rows: &[Vec<String>], width_max: usize, align: fn(&str, String) -> String) -> String {
    let titles: Vec<String> = titles.iter().map(|t| t.to_uppercase().replace('_', " ")).collect();
    let width = |column: usize| {
        let cells = rows.iter().map(|row| &row[column]).chain([&titles[column]]);
        cells.map(|cell| cell.width()).filter(|width| *width <= width_max).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..titles.len()).map(width).collect();
    let border = |left: &str, middle: &str, right: &str| {
        let lines: Vec<String> = widths.iter().map(|w| "─".repeat(w + 2)).collect();
        format!("{left}{}{right}\n", lines.join(middle))
    };
    let mut out = border("┌", "┬", "┐");
    out += &line(titles.iter().zip(&widths).map(|(t, &w)| format!("{t:^w$}")));
    out += &border("├", "┼", "┤");
    for row in rows {
        out += &line(row.iter().zip(&widths).map(|(cell, &w)| align(cell, " ".repeat(w.saturating_sub(cell.width())))));
    }
    out + &border("└", "┴", "┘")
}

fn line(cells: impl Iterator<Item = String>) -> String {
    format!("│ {} │\n", cells.collect::<Vec<_>>().join(" │ "))
}

#[cfg(test)]
mod tests {
    use super::draw;

    #[test]
    fn draws_a_table() {
        let drawn = draw(&["id", "hash_revision"], &[vec!["abc".to_string(), "7".to_string()]]);
        assert_eq!(
            drawn,
            "┌─────┬───────────────┐\n\
             │ ID  │ HASH REVISION │\n\
             ├─────┼───────────────┤\n\
             │ abc │             7 │\n\
             └─────┴───────────────┘\n"
        );
    }
}
