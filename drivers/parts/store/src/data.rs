//! Backs up and checks a station's data folder, with its message logs and membership records, as
//! `tidings data` does.
//!
//! Both calls block. They report to a function, which gets the file that they work on and the share
//! of it that is done, from 0 to 1. If that function breaks, the call ends with an error.
//!
//! ```no_run
//! # use std::{ops::ControlFlow, path::Path};
//! # use tidings_store::data;
//! let (folder, copy) = (Path::new("data"), Path::new("monday"));
//! data::backup(folder, copy, |_, _| ControlFlow::Continue(()))?;
//! let stores = data::check(copy, |_, _| ControlFlow::Continue(()))?;
//! assert!(stores.iter().all(data::StoreReport::is_intact));
//! # Ok::<(), data::DataError>(())
//! ```

pub(crate) mod backup;
mod check;
pub(crate) mod destination;
mod disk;
mod error;
mod listing;
mod request;
mod store_file;

pub use self::backup::backup;
pub use self::check::{StoreReport, check};
pub use self::error::DataError;
pub use super::log_store::check::{DamagedRange, LogReport};
