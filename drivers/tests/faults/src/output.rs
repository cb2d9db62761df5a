//! Reads what the subscriber of a fault test prints, so that the test can tell which messages were
//! lost, repeated or reordered.
//!
//! Each message is a number on a line of its own, either plain or in a JSON object. The subscriber
//! may also print *notices*, which are recorded too, because a test must know whether a loss was
//! reported. The reader can be slowed down to imitate a slow application.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::process::ChildStdout;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use serde::Deserialize;

use crate::party::comes_true;

/// The notices that report no loss.
const HARMLESS: [&str; 5] = [
    "interrupted",
    "resumed",
    "outstanding",
    "caught_up",
    "ended",
];

/// What a subscriber has printed in all its runs.
#[derive(Clone, Debug, Default)]
pub struct Received {
    /// The numbers in the order of their arrival.
    pub numbers: Vec<u64>,
    pub distinct: BTreeSet<u64>,
    /// New numbers that followed a higher one.
    pub out_of_order: u64,
    /// Those of them that were not marked as late.
    pub unmarked: u64,
    pub historic: u64,
    pub sealed: u64,
    /// The notices that report a loss.
    pub losses: Vec<Loss>,
    /// The names of the other notices.
    pub harmless: Vec<String>,
}

#[derive(Clone, Debug)]
pub struct Loss {
    pub notice: String,
    /// How many facts came before it.
    pub after: usize,
    pub line: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Item {
    notice: Option<String>,
    payload: String,
    late: bool,
    historic: bool,
    seal_key_id: Option<String>,
}

impl Received {
    pub fn repeated(&self) -> usize {
        self.numbers.len() - self.distinct.len()
    }

    /// How often a notice that reports no loss has come.
    pub fn count(&self, notice: &str) -> usize {
        self.harmless.iter().filter(|name| *name == notice).count()
    }

    pub fn record(&mut self, line: &str) {
        let item = match line.starts_with('{') {
            true => serde_json::from_str(line).expect(line),
            false => Item {
                payload: line.to_owned(),
                ..Item::default()
            },
        };
        if let Some(notice) = item.notice {
            if HARMLESS.contains(&notice.as_str()) {
                self.harmless.push(notice);
            } else {
                self.losses.push(Loss {
                    notice,
                    after: self.numbers.len(),
                    line: line.to_owned(),
                });
            }
            return;
        }
        let number = item.payload.parse().expect(line);
        self.numbers.push(number);
        if self.distinct.insert(number) && self.distinct.last() != Some(&number) {
            self.out_of_order += 1;
            self.unmarked += u64::from(!item.late);
        }
        self.historic += u64::from(item.historic);
        self.sealed += u64::from(item.seal_key_id.is_some());
    }
}

/// The reader at the end of a subscriber's pipe.
#[derive(Default)]
pub struct Output {
    received: Arc<Mutex<Received>>,
    is_slow: Arc<AtomicBool>,
    reader: Option<JoinHandle<()>>,
}

impl Output {
    /// Reads the next run of the subscriber.
    pub fn follow(&mut self, pipe: ChildStdout) {
        self.drain();
        let (received, is_slow) = (self.received.clone(), self.is_slow.clone());
        self.reader = Some(thread::spawn(move || {
            for line in BufReader::new(pipe).lines() {
                received.lock().unwrap().record(&line.unwrap());
                if is_slow.load(Ordering::Relaxed) {
                    thread::sleep(Duration::from_millis(10));
                }
            }
        }));
    }

    /// Waits for the last lines of a subscriber that has ended.
    pub fn drain(&mut self) {
        if let Some(reader) = self.reader.take() {
            reader.join().unwrap();
        }
    }

    /// A slow reader takes 100 lines a second.
    pub fn set_slow(&self, is_slow: bool) {
        self.is_slow.store(is_slow, Ordering::Relaxed);
    }

    pub fn received(&self) -> MutexGuard<'_, Received> {
        self.received.lock().unwrap()
    }

    #[track_caller]
    pub fn wait_for(&self, number: u64) {
        let has_arrived = comes_true(|| self.received().distinct.contains(&number));
        assert!(has_arrived, "no {number}: {:?}", self.received().losses);
    }
}
