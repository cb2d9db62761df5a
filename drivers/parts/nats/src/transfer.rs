//! Connects to the stations' JetStream streams without starting a station, so that a backup can
//! read them, and an upload can replace them with a history from disk.

use std::fmt;

use async_nats::jetstream::stream::Info;
use tidings::RealmId;

use crate::api::{Api, retry};
use crate::bookmark::Bookmark;
use crate::fault::{Attempt, Fault};
use crate::layout::Layout;
use crate::stream::Stream;
use crate::{Backbone, BackboneError, state};

/// The streams of one backbone.
#[derive(Debug)]
pub struct Streams {
    pub(crate) api: Api,
    pub(crate) layout: Layout,
    /// The saves of later publications that the caller has, oldest first.
    pub(crate) saves: Vec<(RealmId, String)>,
}

impl Streams {
    /// Connects to NATS, and changes nothing there.
    ///
    /// # Errors
    /// A setting is invalid, or NATS is unavailable.
    pub async fn connect(backbone: &Backbone) -> Result<Self, TransferError> {
        let (api, layout) = backbone.connect().await?;
        let saves = Vec::new();
        Ok(Self { api, layout, saves })
    }

    /// Identifies the stream of a realm as it is now, if it exists.
    ///
    /// # Errors
    /// The stream is unavailable.
    pub async fn bookmark(&self, realm: RealmId) -> Result<Option<Bookmark>, TransferError> {
        let stream = self.log(realm);
        let info = inspect(&stream).await.map_err(TransferError::at(&stream))?;
        Ok(info.as_ref().map(Bookmark::at_end_of))
    }

    pub(crate) fn log(&self, realm: RealmId) -> Stream {
        Stream::new(&self.api, self.layout.log(realm, None))
    }
}

/// Asks the leader of a stream, if that exists.
pub(crate) async fn inspect(stream: &Stream) -> Attempt<Option<Info>> {
    retry(|| async {
        match stream.find().await? {
            Some(info) if !state::is_reliable(&info) => Err(Fault::transient("it has no leader")),
            found => Ok(found),
        }
    })
    .await
}

/// Why a download or an upload has ended. The message contains no credential.
#[derive(Debug)]
pub struct TransferError(String);

impl TransferError {
    pub(crate) fn at(stream: &Stream) -> impl Fn(Fault) -> Self + use<> {
        let name = stream.name().to_owned();
        move |fault| {
            let next_step = if fault.is_transient() {
                "; check NATS, and try again"
            } else {
                ""
            };
            Self(format!("the stream {name}: {fault}{next_step}"))
        }
    }
}

impl From<BackboneError> for TransferError {
    fn from(error: BackboneError) -> Self {
        Self(error.to_string())
    }
}

impl fmt::Display for TransferError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for TransferError {}
