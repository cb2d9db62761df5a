//! Adds to the failure of a conformance case the protocol rule that was broken, with its section of
//! WIRE.md, so that the implementation's author knows what to fix.
//!
//! The rules are parsed from the table in `RULES.md`, which is their only list.

use std::error::Error;
use std::fmt;

use crate::checked::{Checked, NoRoom, NotApplicable};

const LIST: &str = include_str!("../RULES.md");

/// One row of the list.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rule {
    pub(crate) name: &'static str,
    section: &'static str,
    profiles: &'static str,
    text: &'static str,
    cases: &'static str,
    vectors: &'static str,
}

impl Rule {
    /// The rule that a case checks unless one of its steps names another. The list has the case in
    /// bold there.
    pub(crate) fn of_case(case: &str, is_for_stations: bool) -> Option<Self> {
        let bold = format!("**`{case}`**");
        Self::all()
            .filter(|rule| (rule.profiles == "station") == is_for_stations)
            .find(|rule| rule.cases.contains(&bold))
    }

    /// The first rule that lists this entry, or a prefix of it with a `*`.
    pub(crate) fn of_vector(family: &str, entry: &str) -> Option<Self> {
        let name = format!("{family}:{entry}");
        let covers = |listed: &str| match listed.strip_suffix('*') {
            Some(prefix) => name.starts_with(prefix),
            None => name == listed,
        };
        Self::all().find(|rule| rule.vectors.split('`').any(covers))
    }

    fn all() -> impl Iterator<Item = Self> {
        LIST.lines().filter_map(|line| {
            let mut cells = line.strip_prefix("| `")?.split('|').map(str::trim);
            Some(Self {
                name: cells.next()?.trim_end_matches('`'),
                section: cells.next()?,
                profiles: cells.next()?,
                text: cells.next()?.trim_end_matches('.'),
                cases: cells.next()?,
                vectors: cells.next()?,
            })
        })
    }
}

/// A failure whose rule is known.
#[derive(Debug)]
struct Broken {
    rule: Rule,
    why: String,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rule, why } = self;
        write!(
            f,
            "{why}. rule {} (WIRE.md section {}): {}",
            rule.name, rule.section, rule.text
        )
    }
}

impl Error for Broken {}

/// Fails with a breach of the rule with this name.
pub(crate) fn broken<T>(name: &str, why: impl Into<String>) -> Checked<T> {
    Err(why.into().into()).under(name)
}

/// Adds to a failure. Neither method changes an error that only ends or repeats a case.
pub(crate) trait Blame {
    /// Names the rule, unless an inner step has done so.
    fn under(self, name: &str) -> Self;
    /// Puts these words first.
    fn context(self, words: impl fmt::Display) -> Self;
}

impl<T> Blame for Checked<T> {
    fn under(self, name: &str) -> Self {
        self.map_err(|error| match Rule::all().find(|rule| rule.name == name) {
            Some(rule) if is_plain(&*error) => {
                let why = error.to_string();
                Broken { rule, why }.into()
            }
            _ => error,
        })
    }

    fn context(self, words: impl fmt::Display) -> Self {
        self.map_err(|mut error| {
            if let Some(broken) = error.downcast_mut::<Broken>() {
                broken.why = format!("{words} {}", broken.why);
            }
            match is_plain(&*error) {
                true => format!("{words} {error}").into(),
                false => error,
            }
        })
    }
}

fn is_plain(error: &(dyn Error + 'static)) -> bool {
    !(error.is::<Broken>() || error.is::<NotApplicable>() || error.is::<NoRoom>())
}
