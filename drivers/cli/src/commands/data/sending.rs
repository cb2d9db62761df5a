//! Sends a log into its new stream, followed by the saves of later publications.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::path::Path;

use tidings::PublicationHash;
use tidings::crypto::Profile;
use tidings::internal::backbone::{LogReader, Piece};
use tidings::store::{Event, Request};
use tidings::wire::Publication;
use tidings_common::LogStore;
use tidings_nats::internal::Upload;

use super::progress::show_progress;
use super::upload::{Fallible, INTERRUPTED, now};
use crate::terminal::stderr::log;

/// Returns the number of publications. With `is_restore`, or with saves, readers get a gap after
/// the log, because the lost stream may have had more.
pub(super) async fn send(
    store: &mut LogStore,
    saves: &mut [LogStore],
    is_restore: bool,
    upload: &mut Upload,
) -> Fallible<u64> {
    // A publisher may have sent again what the log has, and two saves may overlap.
    let mut unsent = BTreeSet::new();
    for save in &mut *saves {
        let mut pages = Pages::new(save)?;
        while let Some(pieces) = pages.next()? {
            unsent.extend(pieces.iter().filter_map(hash));
        }
    }

    let (mut pages, mut total) = (Pages::new(store)?, 0);
    upload.write(pages.reader.first_piece().as_slice()).await?;
    while let Some(pieces) = pages.next()? {
        if !unsent.is_empty() {
            for sent in pieces.iter().filter_map(hash) {
                unsent.remove(&sent);
            }
        }
        total += write(upload, &pieces).await?;
    }
    if pages.is_damaged {
        log("warning: the log is damaged, so readers get gaps. data check lists them");
    }
    let first_saved = saves.iter().find_map(|it| it.contents().extent.oldest_at);
    let end = match first_saved.or_else(|| is_restore.then(now)) {
        Some(until) => Some(Piece::Hole(until)),
        None => pages.reader.last_piece(now()),
    };
    upload.write(end.as_slice()).await?;

    for save in saves {
        let mut pages = Pages::new(save)?;
        while let Some(mut pieces) = pages.next()? {
            pieces.retain(|piece| hash(piece).is_none_or(|hash| unsent.remove(&hash)));
            total += write(upload, &pieces).await?;
        }
        let damage = pages.reader.last_piece(now());
        upload.write(damage.as_slice()).await?;
    }
    Ok(total)
}

async fn write(upload: &mut Upload, pieces: &[Piece]) -> Fallible<u64> {
    upload.write(pieces).await?;
    let is_publication = |piece: &&Piece| matches!(piece, Piece::Publication(..));
    Ok(pieces.iter().filter(is_publication).count() as u64)
}

fn hash(piece: &Piece) -> Option<PublicationHash> {
    let Piece::Publication(_, object) = piece else {
        return None;
    };
    Some(Publication::parse(object, Profile::ED25519).ok()?.hash())
}

pub(super) fn reader(store: &LogStore) -> Fallible<LogReader> {
    Ok(LogReader::new(&store.contents()).ok_or("a newer release has written it. upgrade")?)
}

type Progress = Box<dyn FnMut(&Path, f64) -> ControlFlow<()>>;

/// Reads a whole log, one page at a time, and shows its progress.
struct Pages<'a> {
    store: &'a mut LogStore,
    reader: LogReader,
    progress: Progress,
    is_damaged: bool,
}

impl<'a> Pages<'a> {
    fn new(store: &'a mut LogStore) -> Fallible<Self> {
        Ok(Self {
            reader: reader(store)?,
            store,
            progress: Box::new(show_progress("uploading")),
            is_damaged: false,
        })
    }

    fn next(&mut self) -> Fallible<Option<Vec<Piece>>> {
        let Some(read) = self.reader.next_read() else {
            return Ok(None);
        };
        let Event::Read(page) = self.store.handle(Request::Read(read)) else {
            return Err("its log is unreadable. check the disk, and try again".into());
        };
        self.is_damaged |= page.is_damaged;
        let (pieces, name) = (
            self.reader.handle_page(&page),
            self.store.realm().to_string(),
        );
        let flow = (self.progress)(Path::new(&name), self.reader.progress());
        flow.continue_value().ok_or(INTERRUPTED)?;
        Ok(Some(pieces))
    }
}
