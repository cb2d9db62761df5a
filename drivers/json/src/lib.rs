//! Facts and notices as the lines of `tidings sub --json`.
//!
//! Each function appends one JSON object and a line feed to a buffer. Times are Unix milliseconds,
//! and ids are lower-case hex. A byte string in a payload becomes `{"bytes":"HEX"}`.

mod fact;
mod notice;
mod object;
mod payload;

pub use fact::write_fact;
#[doc(hidden)]
pub use notice::station_name;
pub use notice::write_notice;
#[doc(hidden)]
pub use payload::write_payload;
