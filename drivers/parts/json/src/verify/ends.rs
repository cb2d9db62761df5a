//! Finds the facts that were cut off the end of a sequence, although a *tally* in the same export
//! lists them. A tally is a publisher's signed list of what it has sent.
//!
//! This check needs no demand for completeness. An export may begin at any time and cover only some
//! topics, so a tally demands only the numbers above the file's lowest of each sequence. The facts
//! may follow their tally, which therefore waits in a temporary file until all lines are read.

use std::io::{self, BufReader, BufWriter, Read, Seek, Write};

use tempfile::SpooledTempFile;
use tidings::tally::{Signed, Tally};
use tidings::{NodeId, RealmId};

use super::sequences::{Missing, Place, Sequences};

/// The tallies stay in memory up to this size.
const SPOOL_BYTES: usize = 1 << 20;

pub(super) struct Ends {
    /// The realm, the publisher, the line, the payload's length and the payload of each tally.
    file: BufWriter<SpooledTempFile>,
    count: u64,
}

impl Default for Ends {
    fn default() -> Self {
        Self {
            file: BufWriter::new(SpooledTempFile::new(SPOOL_BYTES)),
            count: 0,
        }
    }
}

impl Ends {
    /// Records the verified tally on `line`.
    pub(super) fn add(&mut self, line: u64, realm: RealmId, signed: &Signed) -> io::Result<()> {
        if signed.tally.ranges.is_empty() {
            return Ok(());
        }
        let payload = signed.tally.encode();
        let numbers = [line, payload.len() as u64].map(u64::to_be_bytes);
        self.file.write_all(realm.as_bytes())?;
        self.file.write_all(signed.publisher.as_bytes())?;
        self.file.write_all(numbers.as_flattened())?;
        self.count += 1;
        self.file.write_all(&payload)
    }

    /// Finds the first tally that lists a number beyond the end of its sequence.
    pub(super) fn first_missing(mut self, sequences: &Sequences) -> io::Result<Option<Missing>> {
        self.file.rewind()?;
        let mut file = BufReader::new(self.file.get_mut());
        for _ in 0..self.count {
            let (mut ids, mut numbers) = ([[0; 32]; 2], [[0; size_of::<u64>()]; 2]);
            file.read_exact(ids.as_flattened_mut())?;
            file.read_exact(numbers.as_flattened_mut())?;
            let (realm, publisher) = (RealmId::new(ids[0]), NodeId::new(ids[1]));
            let [line, length] = numbers.map(u64::from_be_bytes);
            let mut payload = vec![0; length as usize];
            file.read_exact(&mut payload)?;
            let tally = Tally::decode(&payload).ok_or(io::ErrorKind::InvalidData)?;
            for range in tally.ranges {
                let sequence = (realm, range.topic, publisher, range.epoch);
                if let Some(numbers) = sequences.lacking_end(&sequence, range.last) {
                    return Ok(Some(Missing {
                        line,
                        numbers,
                        sequence,
                        place: Place::End,
                    }));
                }
            }
        }
        Ok(None)
    }
}
