//! Sends a local log into its new NATS stream, for `tidings data upload`.
//!
//! If the replaced stream had later publications, the upload has copied them to disk (as *saves*),
//! and sends them after the log.

use std::collections::BTreeSet;
use std::error::Error;
use std::ops::ControlFlow;
use std::path::Path;

use tidings::crypto::Profile;
use tidings::internal::backbone::{LogReader, Piece};
use tidings::store::{Event, Request};
use tidings::wire::Publication;
use tidings::{PublicationHash, WallMs};
use tidings_nats::internal::{Size, Upload};
use tidings_store::LogStore;

use super::progress::show_progress;
use super::saves::Save;
use crate::terminal::format;
use crate::terminal::stderr::log;

pub(super) const INTERRUPTED: &str = "it was interrupted. run it again";

pub(super) type Fallible<T> = Result<T, Box<dyn Error>>;

/// Counts a log towards the `size` of its stream.
pub(super) fn measure(store: &mut LogStore, size: &mut Size) -> Fallible<()> {
    let mut pages = Pages::new(store, "checking")?;
    while let Some(pieces) = pages.next()? {
        size.add(&pieces);
    }
    Ok(())
}

/// Returns the number of publications. With `is_restore`, or with saves, readers get a gap after
/// the log, because the lost stream may have had more. For the same reason, they get one after each
/// save of an earlier run.
pub(super) async fn send(
    store: &mut LogStore,
    saves: &mut [Save],
    is_restore: bool,
    upload: &mut Upload,
) -> Fallible<u64> {
    // A publisher may have sent again what the log has, and two saves may overlap.
    let mut unsent = BTreeSet::new();
    for save in &mut *saves {
        let mut pages = Pages::new(&mut save.store, "checking")?;
        while let Some(pieces) = pages.next()? {
            unsent.extend(pieces.iter().filter_map(hash));
        }
    }
    let starts = Vec::from_iter(saves.iter().map(|save| save.begins_at));
    let hole_before = |save: usize| Piece::Hole(starts.get(save).copied().unwrap_or_else(now));

    let (mut pages, mut total) = (Pages::new(store, "uploading")?, 0);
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
    let end = match is_restore || !saves.is_empty() {
        true => Some(hole_before(0)),
        false => pages.reader.last_piece(now()),
    };
    upload.write(end.as_slice()).await?;

    for (index, save) in saves.iter_mut().enumerate() {
        let mut pages = Pages::new(&mut save.store, "uploading")?;
        while let Some(mut pieces) = pages.next()? {
            pieces.retain(|piece| hash(piece).is_none_or(|hash| unsent.remove(&hash)));
            total += write(upload, &pieces).await?;
        }
        let end = match save.is_closed {
            true => pages.reader.last_piece(now()),
            false => Some(hole_before(index + 1)),
        };
        upload.write(end.as_slice()).await?;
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

type Progress = Box<dyn FnMut(&Path, f64) -> ControlFlow<()>>;

/// Reads a whole log, one page at a time, and shows its progress.
struct Pages<'a> {
    store: &'a mut LogStore,
    reader: LogReader,
    progress: Progress,
    is_damaged: bool,
}

impl<'a> Pages<'a> {
    fn new(store: &'a mut LogStore, verb: &'static str) -> Fallible<Self> {
        let reader = LogReader::new(&store.contents());
        Ok(Self {
            reader: reader.ok_or("a newer release has written it. upgrade")?,
            store,
            progress: Box::new(show_progress(verb)),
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

pub(super) fn now() -> WallMs {
    WallMs::new(format::now())
}
