//! Summarises the rounds as Markdown tables.

use std::path::Path;
use std::{fmt, fs};

use crate::Result;
use crate::load::{Load, LoadName, System};
use crate::measure::Sample;

/// The results of one load.
pub(crate) struct Table {
    pub(crate) name: LoadName,
    pub(crate) load: Load,
    pub(crate) rows: Vec<Row>,
}

/// The results of one system, with one sample per round.
pub(crate) struct Row {
    pub(crate) system: System,
    pub(crate) samples: Vec<Sample>,
}

impl Row {
    pub(crate) fn median(&self, figure: impl Fn(&Sample) -> f64) -> f64 {
        spread(self.samples.iter().map(figure))[1]
    }

    /// The CPU of the publishers, the servers and the subscribers.
    fn parties(&self) -> String {
        let cpu = [0, 1, 2].map(|party| self.median(|sample| sample.cpu[party]));
        cpu.map(|cpu| format!("{cpu:.1}")).join(" + ")
    }
}

/// The lowest, the median and the highest of at least one value.
pub(crate) fn spread(values: impl Iterator<Item = f64>) -> [f64; 3] {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    let last = values.len() - 1;
    let median = values[last / 2].midpoint(values[last.div_ceil(2)]);
    [values[0], median, values[last]]
}

impl Table {
    pub(crate) fn new(name: LoadName, load: Load, systems: impl Iterator<Item = System>) -> Self {
        let rows = systems
            .map(|system| Row {
                system,
                samples: Vec::new(),
            })
            .collect();
        Self { name, load, rows }
    }

    /// The name of the figure by which the systems are compared, and its value in microseconds.
    pub(crate) fn main_figure(&self) -> (&'static str, fn(&Sample) -> f64) {
        match self.name {
            LoadName::Latency => ("median latency", |sample| sample.latency[0] * 1000.0),
            _ => ("CPU per message", Sample::total_cpu),
        }
    }

    /// The heading and the text of each cell.
    fn cells(&self, row: &Row) -> Vec<(&'static str, String)> {
        let number =
            |digits, figure: &dyn Fn(&Sample) -> f64| format!("{:.digits$}", row.median(figure));
        let mut cells = vec![
            ("System", row.system.title().to_owned()),
            ("CPU, µs", number(1, &Sample::total_cpu)),
        ];
        cells.extend(self.ratios(row, Sample::total_cpu));
        cells.push(("Publisher + server + subscribers", row.parties()));
        if self.load.rate.is_some() {
            cells.push(("Median latency, ms", number(2, &|sample| sample.latency[0])));
            cells.extend(self.ratios(row, |sample| sample.latency[0]));
            cells.push(("99th percentile", number(2, &|sample| sample.latency[1])));
        } else {
            cells.push((
                "Thousands per second",
                number(1, &|sample| sample.per_second / 1000.0),
            ));
        }
        let bytes = [0, 1, 2].map(|way| number(usize::from(way == 1), &|sample| sample.bytes[way]));
        cells.push(("Bytes up, back and down", bytes.join(", ")));
        let memory = [0, 1, 2, 3].map(|quarter| number(0, &|sample| sample.server_memory[quarter]));
        cells.push(match self.name {
            LoadName::Soak => ("Server MiB, by quarter", memory.join(", ")),
            _ => ("Server MiB", memory[3].clone()),
        });
        cells.push(("Clients MiB", number(0, &|sample| sample.client_memory)));
        cells
    }

    /// The cells that compare a row with JetStream and with the baseline, if those have run.
    fn ratios(&self, row: &Row, figure: fn(&Sample) -> f64) -> Column {
        let others = [
            ("× JetStream", self.name.peer()),
            ("× baseline", Some(System::Baseline)),
        ];
        let cell = |(heading, other)| Some((heading, self.ratio(row, other, figure)?));
        others.into_iter().filter_map(cell).collect()
    }

    /// Divides each round's figure by that of another system in the same round.
    fn ratio(
        &self,
        row: &Row,
        other: Option<System>,
        figure: fn(&Sample) -> f64,
    ) -> Option<String> {
        let peer = self.rows.iter().find(|row| Some(row.system) == other)?;
        let pairs = row.samples.iter().zip(&peer.samples);
        let [low, median, high] = spread(pairs.map(|(own, peer)| figure(own) / figure(peer)));
        Some(match row.system == peer.system {
            true => "1".to_owned(),
            false => format!("{median:.2} ({low:.2}–{high:.2})"),
        })
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, row) in self.rows.iter().enumerate() {
            let (headings, cells): (Vec<_>, Vec<_>) = self.cells(row).into_iter().unzip();
            if index == 0 {
                writeln!(f, "| {} |", headings.join(" | "))?;
                writeln!(f, "|---|{}", "--:|".repeat(headings.len() - 1))?;
            }
            writeln!(f, "| {} |", cells.join(" | "))?;
        }
        Ok(())
    }
}

/// The main figure of each load and system, in one table.
pub(crate) fn summary(tables: &[&Table]) -> String {
    let mut text = String::from(
        "| Load | System | µs | Publisher + server + subscribers | × JetStream |\n\
         |---|---|--:|--:|--:|\n",
    );
    for table in tables {
        let (mut load, (_, figure)) = (table.name.title(), table.main_figure());
        for row in &table.rows {
            let (system, median, parties) = (row.system.title(), row.median(figure), row.parties());
            let ratio = table
                .ratio(row, table.name.peer(), figure)
                .unwrap_or_default();
            text += &format!("| {load} | {system} | {median:.1} | {parties} | {ratio} |\n");
            load = "";
        }
    }
    text
}

/// The name and the value of each figure.
pub(crate) type Column = Vec<(&'static str, String)>;

/// Puts columns with the same figures side by side. The first figure is their heading.
pub(crate) fn columns(columns: &[Column]) -> String {
    let mut table = String::new();
    for (row, (name, _)) in columns[0].iter().enumerate() {
        let cells: Vec<_> = columns.iter().map(|column| &*column[row].1).collect();
        table += &format!("| {name} | {} |\n", cells.join(" | "));
        if row == 0 {
            table += &format!("|---|{}\n", "--:|".repeat(cells.len()));
        }
    }
    table
}

/// Replaces the table under the heading `title` in a Markdown page.
pub(crate) fn write(page: &Path, title: &str, table: &str) -> Result<()> {
    let name = page.display();
    let text = fs::read_to_string(page).map_err(|error| format!("cannot read {name}: {error}"))?;
    let text = replace_table(&text, title, table)
        .ok_or_else(|| format!("{name} has no heading {title:?}. add it"))?;
    Ok(fs::write(page, text)?)
}

/// Writes a number with commas between its thousands.
pub(crate) fn grouped(number: u64) -> String {
    match number {
        0..1000 => number.to_string(),
        _ => format!("{},{:03}", grouped(number / 1000), number % 1000),
    }
}

fn replace_table(page: &str, title: &str, table: &str) -> Option<String> {
    let heading = format!("# {title}\n\n");
    let (before, after) = page.split_once(&heading)?;
    let rest: String = after
        .split_inclusive('\n')
        .skip_while(|line| line.starts_with('|'))
        .collect();
    Some([before, &heading, table, &rest].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratios_compare_samples_of_the_same_round() {
        let systems = [System::Tidings, System::Jetstream, System::Baseline].into_iter();
        let mut table = Table::new(LoadName::Small, LoadName::Small.load(), systems);
        for (row, rounds) in
            table
                .rows
                .iter_mut()
                .zip([[1.0, 6.0, 8.0], [4.0, 2.0, 16.0], [2.0, 6.0, 10.0]])
        {
            row.samples.extend(rounds.map(|cpu| Sample {
                cpu: [cpu, 0.0, 0.0],
                ..Sample::default()
            }));
        }
        assert!(
            table
                .to_string()
                .contains("| tidings | 6.0 | 0.50 (0.25–3.00) | 0.80 (0.50–1.00) |")
        );
    }

    #[test]
    fn only_the_table_under_the_heading_changes() {
        let page = "## A\n\n|1|\n|2|\n\ntext\n\n## B\n\n|3|\n";
        let replaced = replace_table(page, "A", "|4|\n");
        assert_eq!(replaced.unwrap(), "## A\n\n|4|\n\ntext\n\n## B\n\n|3|\n");
        assert_eq!(replace_table(page, "C", ""), None);
    }
}
