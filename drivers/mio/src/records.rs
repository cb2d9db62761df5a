//! Finding and storing records.

use std::time::Duration;

use tidings::Client;
use tidings::record::{Found, Query, Record, RecordError, RecordRequest, Stored};

use crate::Node;

impl Node {
    /// Asks up to three connected stations for records. `ClientConfig::trust` sets the realm key.
    ///
    /// # Errors
    /// [`RecordError::Denied`] is a verdict. Every other error means that the answer is unknown.
    pub fn find_records(&self, query: Query, within: Duration) -> Found {
        let request = self.with(|client, now| client.find_records(now, query))?;
        self.record_result(request, within, Client::poll_found)?
    }

    /// Submits a record to every connected station, and returns their answers.
    ///
    /// # Errors
    /// The record was not sent, or the answers took longer than `within`.
    pub fn put_record(&self, record: &Record, within: Duration) -> Result<Stored, RecordError> {
        let request = self.with(|client, now| client.put_record(now, record))?;
        self.record_result(request, within, Client::poll_stored)
    }

    fn record_result<T>(
        &self,
        request: RecordRequest,
        within: Duration,
        poll: fn(&mut Client, RecordRequest) -> Option<T>,
    ) -> Result<T, RecordError> {
        let result = self.next(within, |client| poll(client, request));
        self.with(|client, _| client.cancel_record_request(request));
        result.ok_or(RecordError::Unanswered)
    }
}
