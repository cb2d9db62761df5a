//! Reads the configuration of a *hub*, the message bus within one process, from YAML or TOML, so
//! that its topics, aliases and routes can change without code. `docs/hub.md` has an example with
//! routes.
//!
//! ```
//! use tidings_hub::{Hub, config::Config};
//!
//! let config = Config::from_yaml("topics: {jobs: {policies: {balanced: {queue_capacity: 8}}}}")?;
//! let wiring = config.apply(&Hub::<String>::new())?;
//! assert_eq!(wiring.global["jobs"].topic().options().balanced_capacity, 8);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Keys
//!
//! A file has the sections `topics`, `exporters`, `receivers` and `routes`. `groups.NAME` can hold
//! the same four. It is a namespace whose topics hide global ones, and is unrelated to balanced
//! groups. The hub names the topics `global::TOPIC` and `group::NAME::TOPIC`.
//!
//! | Key of a topic | Default | Other values |
//! |---|---|---|
//! | `description` | | any text |
//! | `backend` | `in_memory` | a registered name |
//! | `impl_selection` | `engine.topics.impl_selection`, or `auto` | `force_mixed` |
//! | `policies.balanced.queue_capacity` | 128 (1,024 in code) | |
//! | `policies.balanced.on_full` | `block` | `drop_newest` |
//! | `policies.balanced.max_unacked` | 65,536 | |
//! | `policies.broadcast.queue_capacity` | 128 (1,024 in code) | |
//! | `policies.broadcast.on_lag` | `drop_oldest` | `disconnect` |
//! | `policies.broadcast.ack_mode` | `first` | `all`, `{ at_least: K }` |
//! | `policies.ack_propagation.mode` | `disabled` | `auto`, which tracks messages |
//! | `policies.ack_propagation.max_in_flight` | 1,024 | |
//! | `policies.ack_propagation.timeout` | `30s` | |
//! | `policies.redelivery.delay` | `100ms` | |
//! | `policies.redelivery.max_attempts` | 3 | |
//! | `policies.redelivery.dead_letter_capacity` | 128 | |
//!
//! - `impl_selection: auto` picks the narrowest mode that fits the declared receivers, or mixed if
//!   there are none.
//! - The ack modes `all` and `at_least` need a broadcast topic with `disconnect` and ack
//!   propagation.
//! - An exporter's `config` can override its topic with `queue_on_full` and `ack_propagation`.
//! - A receiver without a `subscription` uses broadcast.
//! - A section without a value has its defaults.
//! - `#`, `+` and `>` are plain names in a filter, so `apply` logs a warning for them.

mod check;
mod cycles;
mod duration;
mod error;
mod file;
mod hints;
mod schema;
mod scope;
mod wiring;

use std::path::Path;

pub use error::ConfigError;
use serde::{Deserialize, Deserializer};
pub use wiring::{Route, Wiring};

use crate::{Hub, Payload};

/// A parsed configuration. It implements `Deserialize`, so it can also be part of a larger file.
#[derive(Clone, Debug, Deserialize)]
#[serde(transparent)]
pub struct Config(schema::File);

impl Config {
    /// Reads a file of at most 16 MiB. A name that ends in `.toml` selects TOML, and any other name
    /// selects YAML. The encoding is UTF-8, or UTF-16 with a byte order mark.
    ///
    /// # Errors
    /// The file cannot be read, has another encoding, or does not parse. The message names it.
    pub fn from_file(path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        let path = path.as_ref();
        let parse = match path.extension() {
            Some(extension) if extension.eq_ignore_ascii_case("toml") => Self::from_toml,
            _ => Self::from_yaml,
        };
        let text = file::read(path).map_err(|problem| ConfigError::at("", problem));
        text.and_then(|text| parse(&text)).map_err(|mut error| {
            for (_, problem) in &mut error.problems {
                *problem = format!("{problem} (in {})", path.display());
            }
            error
        })
    }

    /// Parses YAML.
    ///
    /// # Errors
    /// The syntax is invalid, a key is unknown, or a value has the wrong type.
    pub fn from_yaml(text: &str) -> Result<Self, ConfigError> {
        let mut path = String::new();
        serde_saphyr::with_deserializer_from_str(text, |yaml| Self::read(yaml, &mut path))
            .map_err(|error| ConfigError::at(&path, error.without_snippet()))
    }

    /// Parses TOML.
    ///
    /// # Errors
    /// The errors of [`from_yaml`](Self::from_yaml).
    pub fn from_toml(text: &str) -> Result<Self, ConfigError> {
        let mut path = String::new();
        let parsed = toml::Deserializer::parse(text).and_then(|toml| Self::read(toml, &mut path));
        parsed.map_err(|error| {
            let before = text.bytes().take(error.span().map_or(0, |span| span.start));
            let line = 1 + before.filter(|byte| *byte == b'\n').count();
            ConfigError::at(&path, format!("{} at line {line}", error.message()))
        })
    }

    /// Checks the configuration, and creates its topics and its receivers' groups.
    ///
    /// A valid value that is probably a slip, such as the filter `shop/#`, is logged as a warning
    /// with `tracing`, under the target `tidings`.
    ///
    /// # Errors
    /// A value, reference or combination is invalid, the routes form a cycle, or the hub refuses a
    /// topic. No topic is created then.
    pub fn apply<T: Payload>(&self, hub: &Hub<T>) -> Result<Wiring<T>, ConfigError> {
        check::check(&self.0)?;
        hints::log(&self.0);
        wiring::build(&self.0, hub)
    }

    /// Stores the path of the failing key in `path`.
    fn read<'de, D: Deserializer<'de>>(input: D, path: &mut String) -> Result<Self, D::Error> {
        serde_path_to_error::deserialize(input).map_err(|error| {
            *path = error.path().to_string().trim_start_matches('.').into();
            error.into_inner()
        })
    }
}
