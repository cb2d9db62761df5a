//! Shifts or accelerates the clocks of child processes with libfaketime.

use std::env::consts::ARCH;
use std::fs;
use std::process::Command;
use std::time::Instant;

use crate::Result;

#[derive(Clone, Copy)]
pub(super) enum Clock {
    Real,
    /// The wall clock is this many days behind.
    DaysAgo(u32),
    /// Both clocks run `speed` times faster, and so do the timeouts of `epoll` and `select`. The
    /// timeout of a parked thread comes late, so an outbox cannot run on this clock.
    Fast {
        speed: u32,
        since: Instant,
    },
}

impl Clock {
    /// The caller must start the command at once.
    pub(super) fn apply(self, command: &mut Command) -> Result<()> {
        let setting = match self {
            Self::Real | Self::Fast { speed: 1, .. } => return Ok(()),
            Self::DaysAgo(days) => {
                command.env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
                format!("-{days}d")
            }
            // Each process accelerates from its own start, so it needs the lead of the others.
            Self::Fast { speed, since } => {
                command.env("FAKETIME_DONT_FAKE_MONOTONIC", "0");
                format!("+{} x{speed}", (since.elapsed() * (speed - 1)).as_secs())
            }
        };
        let library = format!("/usr/lib/{ARCH}-linux-gnu/faketime/libfaketimeMT.so.1");
        if !fs::exists(&library)? {
            return Err("libfaketime is missing. run apt-get install faketime".into());
        }
        command.env("LD_PRELOAD", library).env("FAKETIME", setting);
        Ok(())
    }
}
