//! Sends the drivers' `tracing` events to standard error, as text or as JSON. `--verbose` or
//! `RUST_LOG` selects how much is shown, down to single frames, and a rate limit keeps one log
//! statement from flooding the output.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use std::{fmt, io};

use clap::{ArgAction, Args, ValueEnum};
use tidings::diagnostic::{Direction, FrameReport};
use tidings::{ClientConfig, StationConfig};
use tracing::field::{Field, display};
use tracing::level_filters::LevelFilter;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::{Targets, filter_fn};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;

use super::stderr;

/// Each log statement may write `BURST` lines per `WINDOW`.
const BURST: u64 = 100;
const WINDOW: Duration = Duration::from_secs(10);
/// The target of the lines about single frames.
const FRAMES: &str = "tidings::frames";
/// Replaces `BURST` for those lines. So many still fit into the queue of standard error.
const FRAME_BURST: u64 = 4000;

#[derive(Debug, Args)]
#[command(next_help_heading = "Logging")]
pub(crate) struct LogArgs {
    /// Also log links, subscriptions and diagnostics; repeat for more, -vvv for frames; overrides
    /// RUST_LOG
    #[arg(short, long, global = true, action = ArgAction::Count)]
    verbose: u8,
    /// The format of standard error
    #[arg(
        long,
        global = true,
        value_name = "FORMAT",
        ignore_case = true,
        default_value = "text"
    )]
    log_format: LogFormat,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum LogFormat {
    Text,
    Json,
}

/// Starts logging. A `service` logs warnings by default.
pub(crate) fn init(args: &LogArgs, service: bool) {
    let output = tracing_subscriber::fmt::layer()
        .with_ansi(false)
        .with_writer(|| EventWriter);
    let output = match args.log_format {
        LogFormat::Text => output.boxed(),
        LogFormat::Json => {
            stderr::use_json();
            output.json().flatten_event(true).boxed()
        }
    };
    let targets = match args.verbose {
        0 => from_environment().unwrap_or_else(|| default_targets(service)),
        1 => Targets::new().with_default(Level::INFO),
        2 => Targets::new().with_default(Level::DEBUG),
        _ => Targets::new().with_default(Level::TRACE),
    };
    // Other crates may log payloads and credentials, so no setting enables them.
    let own = filter_fn(|event| event.target().starts_with("tidings"));
    let subscriber = tracing_subscriber::registry()
        .with(output)
        .with(RateLimit::default());
    subscriber.with(own).with(targets).init();
}

/// Makes a node report its frames, if the log shows them.
pub(crate) fn node_frames(config: ClientConfig) -> ClientConfig {
    match shows_frames() {
        true => config.on_frame(log_frame),
        false => config,
    }
}

/// Makes a station report its frames, if the log shows them.
pub(crate) fn station_frames(config: StationConfig) -> StationConfig {
    match shows_frames() {
        true => config.on_frame(log_frame),
        false => config,
    }
}

fn shows_frames() -> bool {
    tracing::enabled!(target: FRAMES, Level::TRACE)
}

fn log_frame(frame: FrameReport) {
    let (link, peer) = (display(frame.link), frame.peer.map(display));
    let (frame_type, size) = (frame.frame_type, frame.size);
    let direction = match frame.direction {
        Direction::Received => "received",
        Direction::Sent => "sent",
    };
    tracing::trace!(target: FRAMES, direction, frame_type, size, link, peer, "frame");
}

fn from_environment() -> Option<Targets> {
    let filter = std::env::var("RUST_LOG")
        .ok()?
        .replace(char::is_whitespace, "");
    if filter.is_empty() {
        return None;
    }
    // The variable may be meant for another program, so an invalid value must not stop this one.
    let ignore = |error: &_| {
        let message = format!("RUST_LOG is ignored: {error}. use a value such as tidings=info");
        stderr::log_at(Level::WARN, message);
    };
    filter.parse().inspect_err(ignore).ok()
}

fn default_targets(service: bool) -> Targets {
    // Each subcommand reports the important diagnostics in its own words.
    let targets = Targets::new().with_target("tidings::report", LevelFilter::OFF);
    targets.with_default(service.then_some(Level::WARN))
}

/// Receives each formatted event in one write.
struct EventWriter;

impl io::Write for EventWriter {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        stderr::write_line(String::from_utf8_lossy(event).trim_end());
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Limits each log statement separately, so that a flood of one kind hides no other.
#[derive(Default)]
struct RateLimit {
    /// The start of each statement's current window, and its events since then.
    windows: Mutex<BTreeMap<&'static str, (Instant, u64)>>,
}

impl RateLimit {
    /// Counts an event. Returns its number within the current window.
    fn count(&self, statement: &'static str, now: Instant) -> u64 {
        let mut windows = self.windows.lock().unwrap_or_else(PoisonError::into_inner);
        let (start, events) = windows.entry(statement).or_insert((now, 0));
        if now - *start >= WINDOW {
            (*start, *events) = (now, 0);
        }
        *events += 1;
        *events
    }
}

impl<S: Subscriber> Layer<S> for RateLimit {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let number = self.count(event.metadata().name(), Instant::now());
        let burst = match event.metadata().target() {
            FRAMES => FRAME_BURST,
            _ => BURST,
        };
        if number == burst + 1 {
            event.record(&mut |field: &Field, text: &dyn fmt::Debug| {
                if field.name() == "message" {
                    let message = format!("too frequent, omitted for up to {WINDOW:?}: {text:?}");
                    stderr::log_at(Level::WARN, message);
                }
            });
        }
        number <= burst
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_cut_off() {
        let (sender, written) = std::sync::mpsc::channel();
        let output = tracing_subscriber::fmt::layer().with_writer(move || {
            sender.send(()).unwrap();
            io::sink()
        });
        let subscriber = tracing_subscriber::registry().with(output);
        let _guard = subscriber.with(RateLimit::default()).set_default();
        (0..300).for_each(|number| tracing::info!(number));
        assert_eq!(written.try_iter().count(), 100);
    }

    #[test]
    fn each_statement_has_its_own_window() {
        let (limit, start) = (RateLimit::default(), Instant::now());
        let events = [("a", 0), ("a", 9), ("b", 9), ("a", 10), ("b", 10)];
        let numbers = events.map(|(name, at)| limit.count(name, start + Duration::from_secs(at)));
        assert_eq!(numbers, [1, 2, 1, 1, 2]);
    }
}
