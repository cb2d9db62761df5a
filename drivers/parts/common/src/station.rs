//! Gives a station in your program the settings and the log that the command's station has
//! (feature `station`).
//!
//! A [`StationFile`] reads the `station.toml` that `tidings invite --untrusted` writes, and opens
//! the key and the stores that it names. A [`StationLog`] tells the operator what happens, and
//! names the peer or the member. The example `relay` uses both in a loop on a
//! [`StationEndpoint`](tidings::StationEndpoint).
//!
//! ```no_run
//! use tidings::StationEndpoint;
//! use tidings_common::station::{StationFile, StationLog};
//! use tidings_common::{Clock, generate_seeds};
//!
//! let log = StationLog::new(|entry| eprintln!("{entry}"));
//! let file = StationFile::load("relay/station.toml")?;
//! let (settings, stores) = file.endpoint_settings(&log)?;
//! let (clock, (_, entropy)) = (Clock::start(), generate_seeds()?);
//! let station = StationEndpoint::new(settings, clock.now(), entropy)?;
//! let listener = std::net::TcpListener::bind(file.listen().socket)?;
//! let stores = stores.start(|| { /* End your loop's wait. */ })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod file;
// The command builds on these three, and adds its flags, its peers and its backbone.
#[doc(hidden)]
pub mod log;
#[doc(hidden)]
pub mod settings;
#[doc(hidden)]
pub mod startup;

pub use self::file::StationFile;
#[doc(inline)]
pub use self::log::{LogEntry, StationLog};
