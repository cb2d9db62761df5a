//! The node without an allocator, against a real station and real clients.

mod device;
mod history;
mod limits;
mod link;
mod receiving;
mod resending;
mod sealed;
mod seeded;
mod sleeping;
