//! Lines of the benchmark table and their formatting.

use std::io::{self, Write};

/// Whether a figure meets its goal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verdict {
    /// Reached.
    Pass,
    /// Not reached.
    FallsShort,
    /// The figure has no goal.
    Shown,
}

impl Verdict {
    const ALL: [Self; 3] = [Self::Pass, Self::FallsShort, Self::Shown];

    fn of(reached: bool) -> Self {
        if reached {
            Self::Pass
        } else {
            Self::FallsShort
        }
    }

    const fn text(self) -> &'static str {
        match self {
            Self::Pass => "pass",
            Self::FallsShort => "falls short",
            Self::Shown => "-",
        }
    }
}

/// One goal, or a part of one.
#[derive(Clone, Debug)]
pub struct Line {
    /// The goal's number.
    pub goal: u8,
    /// The name of the measurement.
    pub what: String,
    /// The formatted result.
    pub figure: String,
    /// The formatted goal.
    pub wanted: String,
    /// Whether the result meets the goal.
    pub verdict: Verdict,
    /// The instruction count to compare with `budget.txt`, if the line has one.
    pub instructions: Option<f64>,
}

impl Line {
    fn new(goal: u8, what: &str, figure: String, wanted: String, reached: bool) -> Self {
        Self {
            goal,
            what: what.to_owned(),
            figure,
            wanted,
            verdict: Verdict::of(reached),
            instructions: None,
        }
    }

    /// A time whose goal is a multiple of a baseline time.
    pub fn ratio(goal: u8, what: &str, [time, base]: [f64; 2], wanted: f64) -> Self {
        let ratio = time / base;
        let figure = format!("{} = {ratio:.3} x {}", nanos(time), nanos(base));
        Self::new(
            goal,
            what,
            figure,
            format!("<= {wanted} x"),
            ratio <= wanted,
        )
    }

    /// A count whose goal is a multiple of a baseline count.
    pub fn times(goal: u8, what: &str, [count, base]: [f64; 2], wanted: f64) -> Self {
        let ratio = count / base;
        let figure = format!("{} = {ratio:.3} x {}", number(count), number(base));
        Self::new(
            goal,
            what,
            figure,
            format!("<= {wanted} x"),
            ratio <= wanted,
        )
    }

    /// A time with an absolute goal.
    pub fn time(goal: u8, what: &str, time: f64, wanted: f64) -> Self {
        let wanted_text = format!("<= {}", nanos(wanted));
        Self::new(goal, what, nanos(time), wanted_text, time <= wanted)
    }

    /// A rate in millions per second, computed from nanoseconds per event.
    pub fn rate(goal: u8, what: &str, time: f64, wanted: f64) -> Self {
        let rate = 1000.0 / time;
        let figure = format!("{rate:.1} M/s, {time:.1} ns");
        Self::new(
            goal,
            what,
            figure,
            format!(">= {wanted} M/s"),
            rate >= wanted,
        )
    }

    /// Allocations for each event.
    pub fn allocations(goal: u8, what: &str, [allocations, events]: [u64; 2], wanted: u64) -> Self {
        let figure = format!("{:.3} each", allocations as f64 / events as f64);
        let reached = allocations <= wanted * events;
        Self::new(goal, what, figure, format!("<= {wanted}"), reached)
    }

    /// A count that must not be exceeded.
    pub fn count(goal: u8, what: &str, (count, unit): (f64, &str), wanted: f64) -> Self {
        let figure = format!("{} {unit}", number(count));
        Self::new(
            goal,
            what,
            figure,
            format!("<= {}", number(wanted)),
            count <= wanted,
        )
    }

    /// A count with a minimum.
    pub fn least(goal: u8, what: &str, (count, unit): (f64, &str), wanted: f64) -> Self {
        let figure = format!("{} {unit}", number(count));
        let wanted_text = format!(">= {}", number(wanted));
        Self::new(goal, what, figure, wanted_text, count >= wanted)
    }

    /// A figure without a goal.
    pub fn shown(goal: u8, what: &str, figure: String) -> Self {
        let line = Self::new(goal, what, figure, String::new(), true);
        Self {
            verdict: Verdict::Shown,
            ..line
        }
    }

    /// Marks the line as an instruction count.
    pub fn with_instructions(mut self, value: f64) -> Self {
        self.instructions = Some(value);
        self
    }

    /// Encodes the line for another process. See [`parse`](Self::parse).
    pub fn encode(&self) -> String {
        let instructions = self
            .instructions
            .map_or_else(String::new, |value| value.to_string());
        let verdict = self.verdict.text();
        let Self {
            goal,
            what,
            figure,
            wanted,
            ..
        } = self;
        format!("{goal}\t{what}\t{figure}\t{wanted}\t{verdict}\t{instructions}")
    }

    /// Reads a line of text that [`encode`](Self::encode) wrote.
    pub fn parse(text: &str) -> Option<Self> {
        let fields: Vec<&str> = text.split('\t').collect();
        let [goal, what, figure, wanted, verdict, instructions] = fields[..] else {
            return None;
        };
        let verdict = Verdict::ALL.into_iter().find(|one| one.text() == verdict)?;
        Some(Self {
            goal: goal.parse().ok()?,
            what: what.to_owned(),
            figure: figure.to_owned(),
            wanted: wanted.to_owned(),
            verdict,
            instructions: instructions.parse().ok(),
        })
    }
}

/// Formats nanoseconds in a readable unit.
pub fn nanos(time: f64) -> String {
    match time {
        ..10.0 => format!("{time:.1} ns"),
        ..10_000.0 => format!("{time:.0} ns"),
        _ => format!("{:.1} us", time / 1000.0),
    }
}

fn number(count: f64) -> String {
    let digits = format!("{count:.0}");
    if count.fract() > 0.05 && count < 100.0 {
        return format!("{count:.1}");
    }
    let mut grouped = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    grouped
}

/// Prints the table and a summary. Write errors, such as a closed pipe, are ignored.
pub fn print(lines: &mut [Line]) {
    lines.sort_by_key(|line| line.goal);
    let mut out = io::stdout().lock();
    let mut write = || -> io::Result<()> {
        for line in &*lines {
            let Line {
                goal,
                what,
                figure,
                wanted,
                verdict,
                ..
            } = line;
            let verdict = verdict.text();
            writeln!(out, "{goal:<4}{what:<74}{figure:<34}{wanted:<14}{verdict}")?;
        }
        let mut goals: Vec<u8> = lines.iter().map(|line| line.goal).collect();
        goals.dedup();
        let short = |line: &&Line| line.verdict == Verdict::FallsShort;
        let mut short: Vec<u8> = lines.iter().filter(short).map(|line| line.goal).collect();
        short.dedup();
        let names: Vec<String> = short.iter().map(u8::to_string).collect();
        let which = match names.is_empty() {
            true => String::new(),
            false => format!(": {}", names.join(", ")),
        };
        writeln!(out, "{} goals, {} short{which}", goals.len(), short.len())
    };
    write().ok();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_round_trips() {
        for line in [
            Line::ratio(8, "order, vs maps", [10.0, 40.0], 0.5),
            Line::count(10, "bytes", (81.0, "B"), 80.0),
            Line::shown(8, "lanes", String::from("12 ns")),
        ] {
            let parsed = Line::parse(&line.encode()).unwrap();
            assert_eq!(parsed.encode(), line.encode());
            assert_eq!(parsed.verdict, line.verdict);
        }
        assert!(Line::parse("no line").is_none());
    }

    #[test]
    fn a_figure_at_its_limit_passes_and_one_above_does_not() {
        let verdict = |count| Line::count(10, "bytes", (count, "B"), 80.0).verdict;
        assert_eq!(verdict(80.0), Verdict::Pass);
        assert_eq!(verdict(80.1), Verdict::FallsShort);
        assert_eq!(Line::rate(8, "order", 125.0, 8.0).verdict, Verdict::Pass);
        assert_eq!(
            Line::rate(8, "order", 126.0, 8.0).verdict,
            Verdict::FallsShort
        );
        let line = Line::allocations(18, "a new event", [1025, 1024], 1);
        assert_eq!(line.verdict, Verdict::FallsShort);
    }

    #[test]
    fn numbers_are_grouped() {
        assert_eq!(number(1_028.0), "1,028");
        assert_eq!(number(75.25), "75.2");
        assert_eq!(number(999.0), "999");
        assert_eq!(number(1_234_567.0), "1,234,567");
    }
}
