//! Exposes what the `tidings` command needs to back up, upload and restore JetStream streams, and
//! to detect lost history at startup. It is unstable, and not part of the public interface.

mod absence;

use tidings_tokio::{StationServer, StationServerBuilder};

pub use self::absence::{AbsentLogs, absent_logs};
pub use crate::bookmark::{Bookmark, Lack, LocalLog, Past, RealmPast, restore_name};
pub use crate::claim::{Claim, save_name};
pub use crate::download::{Download, LogDownload};
pub use crate::survey::Target;
pub use crate::transfer::{Streams, TransferError};
pub use crate::unfinished::Settings;
pub use crate::upload::{Size, Upload};
use crate::{Backbone, BackboneError};

/// Like [`Backbone::keep_bytes`], but an existing stream with more room keeps its own.
pub fn keep_bytes_at_least(backbone: Backbone, bytes: u64) -> Backbone {
    backbone.keep_bytes_at_least(bytes)
}

/// Like [`Backbone::refuse_when_full`] with `false`, but a stream that refuses goes on doing so.
pub fn evict_by_default(backbone: Backbone) -> Backbone {
    backbone.evict_by_default()
}

/// Like [`Backbone::start`], but first marks a gap in each stream that lacks a part of the `past`.
/// It updates the bookmarks.
///
/// # Errors
/// [`BackboneError`].
pub async fn start_after(
    backbone: Backbone,
    past: &mut Past,
    station: StationServerBuilder,
) -> Result<StationServer, BackboneError> {
    backbone.start_after(past, station).await
}
