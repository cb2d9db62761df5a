//! The error for an invalid hub configuration, which lists every problem on a line of its own.

use std::fmt::{self, Write};

/// The problems of a configuration. It displays one problem per line.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConfigError {
    /// The path of each key, with its problem. A syntax error can have an empty path.
    pub problems: Vec<(String, String)>,
}

impl ConfigError {
    pub(super) fn at(path: &str, problem: impl ToString) -> Self {
        Self {
            problems: vec![(path.into(), problem.to_string())],
        }
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (path, problem)) in self.problems.iter().enumerate() {
            if index > 0 {
                f.write_char('\n')?;
            }
            let separator = if path.is_empty() { "" } else { ": " };
            for char in format!("{path}{separator}{problem}").chars() {
                match char {
                    '"' | '\'' | '\\' => f.write_char(char)?,
                    _ => write!(f, "{}", char.escape_debug())?,
                }
            }
        }
        Ok(())
    }
}

impl std::error::Error for ConfigError {}
