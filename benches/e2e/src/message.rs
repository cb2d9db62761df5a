//! The payloads of a run, and the check that each arrives once and in order.
//!
//! A payload is text, so that it can also travel as a line. It starts with its number and the time
//! at which it was sent.

use std::fmt::Write;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use crate::Result;
use crate::load::Load;

/// Reads a clock that all processes share.
pub(crate) fn now() -> Duration {
    clock_gettime(ClockId::Monotonic)
        .try_into()
        .unwrap_or_default()
}

/// Returns the payload of one message, padded with the end of `filler` to the length of `filler`.
pub(crate) fn payload(number: u64, filler: &str) -> String {
    let mut text = String::with_capacity(filler.len());
    write!(text, "{number} {} ", now().as_micros()).expect("a string accepts any text");
    // A short payload ends inside the time, which only a fixed rate needs.
    text.truncate(filler.len());
    text.push_str(&filler[text.len()..]);
    text
}

/// What one subscriber has received.
pub(crate) struct Ledger {
    load: Load,
    /// The next number of each publisher and topic.
    expected: Vec<u64>,
    /// Recorded only at a fixed rate. At full speed, latency measures queues.
    latencies: Vec<Duration>,
}

impl Ledger {
    pub(crate) fn new(load: Load) -> Self {
        Self {
            load,
            expected: (0..(load.publishers * load.topics) as u64).collect(),
            latencies: Vec::new(),
        }
    }

    /// Fails unless `payload` is the next message of its publisher and topic.
    pub(crate) fn record(&mut self, payload: &[u8]) -> Result<()> {
        if payload.len() != self.load.size {
            return Err(format!("received {} of {} bytes", payload.len(), self.load.size).into());
        }
        let mut fields = payload.split(|byte| *byte == b' ');
        let mut field =
            || -> Result<u64> { Ok(str::from_utf8(fields.next().unwrap_or_default())?.parse()?) };
        let (number, sequences) = (field()?, self.expected.len() as u64);
        let expected = &mut self.expected[(number % sequences) as usize];
        if number != *expected {
            return Err(format!("received message {number} in place of {expected}").into());
        }
        *expected += sequences;
        if self.load.rate.is_some() && number >= self.load.warm_up() {
            self.latencies.push(now() - Duration::from_micros(field()?));
        }
        Ok(())
    }

    /// The median latency and the 99th percentile. Both are zero at full speed.
    pub(crate) fn latency(self) -> [Duration; 2] {
        percentiles(self.latencies)
    }
}

/// The median and the 99th percentile. Both are zero without samples.
pub(crate) fn percentiles(mut samples: Vec<Duration>) -> [Duration; 2] {
    samples.sort();
    [50, 99].map(|percent| {
        let index = samples.len() * percent / 100;
        samples.get(index).copied().unwrap_or_default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::LoadName;

    fn accepts(numbers: &[u64], size: usize) -> bool {
        let mut ledger = Ledger::new(Load {
            publishers: 2,
            ..LoadName::Small.load()
        });
        let filler = "x".repeat(size);
        numbers
            .iter()
            .all(|number| ledger.record(payload(*number, &filler).as_bytes()).is_ok())
    }

    #[test]
    fn publishers_may_overtake_each_other() {
        assert!(accepts(&[1, 3, 0, 2], 256));
    }

    #[test]
    fn a_loss_a_copy_a_swap_or_a_short_payload_fails_the_run() {
        assert!(!accepts(&[0, 4], 256));
        assert!(!accepts(&[0, 0], 256));
        assert!(!accepts(&[2, 0], 256));
        assert!(!accepts(&[0], 255));
    }
}
