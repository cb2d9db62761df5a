//! The tests of the command. They share one program, so that their waits overlap.

mod backbone;
mod commands;
mod common;
mod compatibility;
mod daily_use;
mod demo;
mod faults;
mod outages;
mod released_folders;
mod stories;
mod usage;
