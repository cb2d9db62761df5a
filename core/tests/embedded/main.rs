//! The node without an allocator, against a real station and real clients.

mod limits;
mod link;
mod receiving;
mod rig;
mod sealed;
mod seeded;
