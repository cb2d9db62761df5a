//! Draws the tables as bars, with one panel and one scale per load.

use std::path::Path;

use plotters::coord::Shift;
use plotters::prelude::*;

use crate::Result;
use crate::report::Table;

const WIDTH: u32 = 760;
const LINE: i32 = 20;
const BARS_AT: i32 = 230;
const LONGEST_BAR: f64 = 460.0;
const TIDINGS: RGBColor = RGBColor(31, 111, 180);
const PEER: RGBColor = RGBColor(160, 160, 160);

pub(crate) fn draw(file: &Path, tables: &[Table]) -> Result<()> {
    let height = |table: &Table| LINE * (table.rows.len() as i32 + 2);
    let total: i32 = tables.iter().map(height).sum();
    let mut rest = SVGBackend::new(file, (WIDTH, total as u32)).into_drawing_area();
    rest.fill(&WHITE)?;
    for table in tables {
        let (panel, below) = rest.split_vertically(height(table));
        draw_panel(&panel.margin(10, 0, 10, 0), table)?;
        rest = below;
    }
    Ok(rest.present()?)
}

fn draw_panel(panel: &DrawingArea<SVGBackend<'_>, Shift>, table: &Table) -> Result<()> {
    let (unit, figure) = table.main_figure();
    let font = ("sans-serif", 16).into_font();
    let title = format!("{}: {unit} in µs (lower is better)", table.name.title());
    panel.draw(&Text::new(title, (0, 0), font.style(FontStyle::Bold)))?;
    let highest = table
        .rows
        .iter()
        .map(|row| row.median(figure))
        .fold(0.0, f64::max);
    for (line, row) in (1..).zip(&table.rows) {
        let (value, top) = (row.median(figure), line * LINE);
        let end = BARS_AT + (value / highest * LONGEST_BAR) as i32;
        let colour = if row.system.has_station() {
            TIDINGS
        } else {
            PEER
        };
        panel.draw(&Text::new(row.system.title(), (0, top + 2), font.clone()))?;
        panel.draw(&Rectangle::new(
            [(BARS_AT, top), (end, top + LINE - 5)],
            colour.filled(),
        ))?;
        panel.draw(&Text::new(
            format!("{value:.1}"),
            (end + 6, top + 2),
            font.clone(),
        ))?;
    }
    Ok(())
}
