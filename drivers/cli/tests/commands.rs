//! The subcommands, one subject per module. They share one program, so that their waits overlap.

mod config;
mod conformance;
mod groups;
mod links;
mod memory;
mod pipes;
mod resume;
mod verify;
