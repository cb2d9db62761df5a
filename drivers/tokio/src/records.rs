//! Finding and storing records.

use tidings::record::{Found, Query, Record, RecordError, RecordRequest, Stored};
use tidings::{Client, KeyId, RealmId};

use crate::{Node, NodeBuilder};

impl NodeBuilder {
    /// Sets the key that signs a realm's records. The node then looks that realm's members and
    /// organisations up at its stations, instead of asking its [`Resolver`](crate::Resolver).
    pub fn trust(self, realm: RealmId, realm_key: KeyId) -> Self {
        self.configure(|config| config.trust(realm, realm_key))
    }
}

impl Node {
    /// Asks up to three connected stations for records. Cancel safe.
    ///
    /// # Errors
    /// [`RecordError::Denied`] is a verdict. Every other error means that the answer is unknown.
    pub async fn find_records(&self, query: Query) -> Found {
        let request = self.with(|client, now| client.find_records(now, query))?;
        OpenRequest(self, request)
            .result(Client::poll_found)
            .await?
    }

    /// Submits a record to every connected station, and returns their answers. Cancel safe.
    ///
    /// # Errors
    /// The record was not sent, or the node closed.
    pub async fn put_record(&self, record: &Record) -> Result<Stored, RecordError> {
        let request = self.with(|client, now| client.put_record(now, record))?;
        OpenRequest(self, request).result(Client::poll_stored).await
    }
}

/// Cancels a request when it is dropped.
struct OpenRequest<'a>(&'a Node, RecordRequest);

impl OpenRequest<'_> {
    async fn result<T>(
        self,
        poll: fn(&mut Client, RecordRequest) -> Option<T>,
    ) -> Result<T, RecordError> {
        let result = self.0.next(|client| poll(client, self.1)).await;
        result.ok_or(RecordError::Unanswered)
    }
}

impl Drop for OpenRequest<'_> {
    fn drop(&mut self) {
        self.0
            .with(|client, _| client.cancel_record_request(self.1));
    }
}
