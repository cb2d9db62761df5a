//! The command as people use it: in pipes, under supervisors, and with files from other systems.
#![cfg(target_os = "linux")]

mod alerts;
mod audits;
mod clearing;
mod clocks;
mod data;
mod derived_keys;
mod distributor;
mod end_to_end;
mod explain;
mod files;
mod first_steps;
mod guide;
mod help;
mod input;
mod long_lived;
mod many_members;
mod membership;
mod mesh;
mod monitoring;
mod name_lookup;
mod outbox;
mod own_drivers;
mod partial_lines;
mod positions;
mod proof;
mod rules;
mod shared_key;
mod signals;
pub(crate) mod site;
mod slow_shutdown;
mod standard_tls;
mod streams;
mod submissions;
mod until;
mod until_now;
mod up;
