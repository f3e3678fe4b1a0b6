//! Draws aligned columns as sqlite3 does in its modes `column`, `box` and `markdown`, and our own
//! table where it needs no wrapping.

use std::io::{self, Write};
use std::iter::repeat_n;

use unicode_width::UnicodeWidthStr as _;

/// Texts before the first cell, between two cells, and after the last cell.
type Edges = [&'static str; 3];

pub(super) struct Grid {
    row: Edges,
    dash: &'static str,
    header_dash: &'static str,
    top: Option<Edges>,
    below_header: Edges,
    bottom: Option<Edges>,
    centers_header: bool,
}

pub(super) const COLUMN: Grid = Grid {
    row: ["", "  ", ""],
    dash: "-",
    header_dash: "-",
    top: None,
    below_header: ["", "  ", ""],
    bottom: None,
    centers_header: false,
};

pub(super) const MARKDOWN: Grid = Grid {
    row: ["| ", " | ", " |"],
    below_header: ["|-", "-|-", "-|"],
    centers_header: true,
    ..COLUMN
};

pub(super) const BOX: Grid = Grid {
    row: ["│ ", " │ ", " │"],
    dash: "─",
    header_dash: "─",
    top: Some(["┌─", "─┬─", "─┐"]),
    below_header: ["├─", "─┼─", "─┤"],
    bottom: Some(["└─", "─┴─", "─┘"]),
    centers_header: true,
};

/// The style of all commands. `comfy_table` takes four times as long for it.
pub(super) const TABLE: Grid = Grid {
    row: ["│ ", " ┆ ", " │"],
    header_dash: "═",
    below_header: ["╞═", "═╪═", "═╡"],
    centers_header: false,
    ..BOX
};

impl Grid {
    pub(super) fn draw(
        &self,
        out: &mut dyn Write,
        names: &[String],
        has_header: bool,
        rows: &[Vec<String>],
    ) -> io::Result<()> {
        let mut widths = vec![1; names.len()];
        for row in rows.iter().map(Vec::as_slice).chain([names]) {
            for (width, cell) in widths.iter_mut().zip(row) {
                *width = cell.lines().map(width_of).fold(*width, usize::max);
            }
        }
        let repeated = |dash: &str| Vec::from_iter(widths.iter().map(|width| dash.repeat(*width)));
        let dashes = repeated(self.dash);
        self.top.map_or(Ok(()), |edges| draw_line(out, edges, &dashes))?;
        if has_header {
            self.draw_row(out, names, &widths, self.centers_header)?;
            draw_line(out, self.below_header, &repeated(self.header_dash))?;
        }
        rows.iter().try_for_each(|row| self.draw_row(out, row, &widths, false))?;
        self.bottom.map_or(Ok(()), |edges| draw_line(out, edges, &dashes))
    }

    fn draw_row(
        &self,
        out: &mut dyn Write,
        cells: &[String],
        widths: &[usize],
        is_centered: bool,
    ) -> io::Result<()> {
        let [left, between, right] = self.row;
        let mut lines: Vec<_> = cells.iter().map(|cell| cell.lines()).collect();
        let mut drawn = String::with_capacity(2 * widths.iter().sum::<usize>());
        for _ in 0..cells.iter().map(|cell| cell.lines().count()).fold(1, usize::max) {
            for (at, (lines, width)) in lines.iter_mut().zip(widths).enumerate() {
                let text = lines.next().unwrap_or_default();
                let free = width - width_of(text);
                let before = if is_centered { free / 2 } else { 0 };
                drawn.push_str(if at == 0 { left } else { between });
                drawn.extend(repeat_n(' ', before));
                drawn.push_str(text);
                drawn.extend(repeat_n(' ', free - before));
            }
            drawn.extend([right, "\n"]);
        }
        out.write_all(drawn.as_bytes())
    }
}

/// Returns the columns that a line without control characters takes on a terminal.
fn width_of(line: &str) -> usize {
    if line.is_ascii() { line.len() } else { line.width() }
}

fn draw_line(
    out: &mut dyn Write,
    [left, between, right]: Edges,
    cells: &[String],
) -> io::Result<()> {
    writeln!(out, "{left}{}{right}", cells.join(between))
}
