//! Facts and notices as the lines of `tidings sub --json`, and the check of `tidings verify`.
//!
//! Each `write_` function appends one JSON object and a line feed to a buffer. Times are Unix
//! milliseconds, and ids are lower-case hex. A byte string in a payload becomes `{"bytes":"HEX"}`.
//!
//! The drivers re-export this crate as their module `json`.

mod fact;
mod invitation;
mod notice;
mod object;
mod payload;
mod term;
mod verify;

pub use fact::{write_fact, write_signed_fact};
#[doc(hidden)]
pub use invitation::Invitation;
#[doc(hidden)]
pub use notice::station_name;
pub use notice::write_notice;
#[doc(hidden)]
pub use payload::write_payload;
pub use term::SignedWriter;
pub use verify::{GroupKeys, Report, SequenceRange, Verifier, VerifyError};
#[doc(hidden)]
pub use verify::{Lookups, Signatures};
