//! Publisher admission by lookup.

mod attack;
mod cases;
#[path = "../common/mod.rs"]
mod common;
mod fates;
mod holds;
mod rig;
mod rules;
mod strangers;
mod ticks;
