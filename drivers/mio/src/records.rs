//! Blocking calls that look up membership records at a node's stations, and submit new ones.

use std::time::Duration;

use tidings::record::{Found, Query, Record, RecordError, Stored};
use tidings_common::requests::OpenRecordRequest;

use crate::Node;

/// # Records
impl Node {
    /// Asks up to three connected stations for records. `ClientConfig::trust` sets the realm key.
    ///
    /// # Errors
    /// [`RecordError::Denied`] is a verdict. Every other error means that the answer is unknown.
    pub fn find_records(&self, query: Query, within: Duration) -> Found {
        let request = OpenRecordRequest::find(self, query)?;
        let found = self.next(within, |client| request.poll(client));
        found.ok_or(RecordError::Unanswered)?
    }

    /// Submits a record to every connected station, and returns their answers.
    ///
    /// # Errors
    /// The record was not sent, or the answers took longer than `within`.
    pub fn put_record(&self, record: &Record, within: Duration) -> Result<Stored, RecordError> {
        let request = OpenRecordRequest::put(self, record)?;
        let stored = self.next(within, |client| request.poll(client));
        stored.ok_or(RecordError::Unanswered)
    }
}
