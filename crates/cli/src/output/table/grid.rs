//! Draws aligned columns as sqlite3 does in its modes `column`, `box` and `markdown`.

use std::io::{self, Write};

use unicode_width::UnicodeWidthStr as _;

/// Texts before the first cell, between two cells, and after the last cell.
type Edges = [&'static str; 3];

pub(super) struct Grid {
    row: Edges,
    dash: &'static str,
    top: Option<Edges>,
    below_header: Edges,
    bottom: Option<Edges>,
    centers_header: bool,
}

pub(super) const COLUMN: Grid = Grid {
    row: ["", "  ", ""],
    dash: "-",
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
    top: Some(["┌─", "─┬─", "─┐"]),
    below_header: ["├─", "─┼─", "─┤"],
    bottom: Some(["└─", "─┴─", "─┘"]),
    centers_header: true,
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
                *width = cell.lines().map(|line| line.width()).fold(*width, usize::max);
            }
        }
        let dashes: Vec<String> = widths.iter().map(|width| self.dash.repeat(*width)).collect();
        self.top.map_or(Ok(()), |edges| draw_line(out, edges, &dashes))?;
        if has_header {
            self.draw_row(out, names, &widths, self.centers_header)?;
            draw_line(out, self.below_header, &dashes)?;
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
        let mut lines: Vec<_> = cells.iter().map(|cell| cell.lines()).collect();
        for _ in 0..cells.iter().map(|cell| cell.lines().count()).fold(1, usize::max) {
            let padded = lines.iter_mut().zip(widths).map(|(lines, width)| {
                let text = lines.next().unwrap_or_default();
                let free = width - text.width();
                let before = if is_centered { free / 2 } else { 0 };
                [&" ".repeat(before), text, &" ".repeat(free - before)].concat()
            });
            draw_line(out, self.row, &padded.collect::<Vec<_>>())?;
        }
        Ok(())
    }
}

fn draw_line(
    out: &mut dyn Write,
    [left, between, right]: Edges,
    cells: &[String],
) -> io::Result<()> {
    writeln!(out, "{left}{}{right}", cells.join(between))
}
