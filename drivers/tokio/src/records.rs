//! Async calls that look up membership records at a node's stations, and submit new ones.

use tidings::record::{Found, Query, Record, RecordError, Stored};
use tidings::{KeyId, RealmId};
use tidings_common::requests::OpenRecordRequest;

use crate::{Node, NodeBuilder};

impl NodeBuilder {
    /// Sets the key that signs a realm's records. The node then looks that realm's members and
    /// organisations up at its stations, instead of asking its [`Resolver`](crate::Resolver).
    pub fn trust(self, realm: RealmId, realm_key: KeyId) -> Self {
        self.configure(|config| config.trust(realm, realm_key))
    }
}

/// # Records
impl Node {
    /// Asks up to three connected stations for records. Cancel safe.
    ///
    /// # Errors
    /// [`RecordError::Denied`] is a verdict. Every other error means that the answer is unknown.
    pub async fn find_records(&self, query: Query) -> Found {
        self.fairly(async {
            let request = OpenRecordRequest::find(self, query)?;
            let found = self.next(|client| request.poll(client)).await;
            found.ok_or(RecordError::Unanswered)?
        })
        .await
    }

    /// Submits a record to every connected station, and returns their answers. Cancel safe.
    ///
    /// # Errors
    /// The record was not sent, or the node closed.
    pub async fn put_record(&self, record: &Record) -> Result<Stored, RecordError> {
        self.fairly(async {
            let request = OpenRecordRequest::put(self, record)?;
            let stored = self.next(|client| request.poll(client)).await;
            stored.ok_or(RecordError::Unanswered)
        })
        .await
    }
}
