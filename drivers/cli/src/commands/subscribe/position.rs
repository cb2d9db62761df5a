//! Saves how far `tidings sub --resume` has read, its *position*, so that the next run continues
//! there.
//!
//! A library's reader commits when its program says so. For `sub`, a message is done only when its
//! output has been consumed or synced, so each position waits here until the output has reached it.
//! The file therefore never passes a message that could still be lost. If a sync fails, the run
//! ends and saves nothing more, and the next run repeats the messages since the last save.

use std::time::Duration;

use tidings::reader::SavePace;
use tidings_common::CheckpointFile;
use tidings_common::internal::cache_only_small_checkpoints;
use tidings_tokio::Reader;
use tokio::time::Instant;

use super::checkpoints::Checkpoints;
use super::output::Output;
use crate::terminal::exit::{Failure, output_failed};
use crate::terminal::signals::Shutdown;

/// The least time between two saves. Each also syncs the output, and no fact is read meanwhile.
const SAVE_INTERVAL: Duration = SavePace::INTERVAL.saturating_mul(2);

pub(super) struct Position {
    /// `None` without `--resume`, and after a failed sync.
    file: Option<CheckpointFile>,
    checkpoints: Checkpoints,
    next_save: Instant,
    pace: SavePace,
    /// When the pace last asked for a save.
    paced_at: Instant,
    /// Whether an item was handled since then.
    has_news: bool,
    /// The output offset at that time, until a save has covered it.
    unsaved: Option<u64>,
    needs_start: bool,
}

impl Position {
    pub(super) fn new(mut file: Option<CheckpointFile>) -> Self {
        file.iter_mut().for_each(cache_only_small_checkpoints);
        Self {
            needs_start: file.is_some(),
            file,
            checkpoints: Checkpoints::default(),
            next_save: Instant::now(),
            pace: SavePace::default(),
            paced_at: Instant::now(),
            has_news: false,
            unsaved: None,
        }
    }

    /// Whether the position before the first fact still has to be saved.
    pub(super) fn needs_start(&self) -> bool {
        self.needs_start
    }

    /// Notes that an item was handled. A pipe's reader may stop at any byte, so output that is no
    /// file also gets frequent checkpoints.
    pub(super) fn handle_item(&mut self, reader: &Reader, output: &Output) {
        self.has_news = true;
        if !output.is_file() && self.checkpoints.is_due(output.produced()) {
            self.checkpoint(reader, output);
        }
    }

    /// Saves the position at which a station accepts the subscription. Without it, the next run
    /// could not recover an unread first fact. Returns whether the next item may be read.
    pub(super) fn save_start(&mut self, reader: &Reader, output: &Output) -> Result<bool, Failure> {
        if !self.needs_start {
            return Ok(true);
        }
        let Some(status) = reader.status() else {
            return Ok(true);
        };
        let has_begun = status.carriers > 0 || status.queued > 0;
        if has_begun && self.checkpoint(reader, output) && status.carriers > 0 {
            self.needs_start = false;
            self.save(output)?;
        }
        Ok(!self.needs_start || status.queued > 0)
    }

    /// Records the positions after the items handled so far. Returns false if the core requires
    /// that more items are read first.
    pub(super) fn checkpoint(&mut self, reader: &Reader, output: &Output) -> bool {
        if self.file.is_none() {
            return true;
        }
        self.checkpoints.make_room(|| output.consumed());
        let Ok(positions) = reader.position() else {
            return false;
        };
        self.pace = SavePace::after(&positions);
        self.checkpoints.push(output.produced(), positions);
        true
    }

    /// Records the positions when a save is due, and saves until the output has reached them.
    pub(super) fn save_at_pace(&mut self, reader: &Reader, output: &Output) -> Result<(), Failure> {
        let waited = self.paced_at.elapsed();
        if waited >= SavePace::INTERVAL
            && self.pace.is_due(waited, self.has_news)
            && self.checkpoint(reader, output)
        {
            (self.paced_at, self.has_news) = (Instant::now(), false);
            self.unsaved = Some(output.produced());
        }
        match self.unsaved {
            Some(_) => self.save_if_due(output),
            None => Ok(()),
        }
    }

    pub(super) fn save_if_due(&mut self, output: &Output) -> Result<(), Failure> {
        if Instant::now() >= self.next_save {
            self.save(output)?;
        }
        Ok(())
    }

    /// Saves the newest positions whose output has been consumed and is durable.
    pub(super) fn save(&mut self, output: &Output) -> Result<(), Failure> {
        let Some(file) = &mut self.file else {
            return Ok(());
        };
        let consumed = output.consumed();
        self.unsaved.take_if(|offset| *offset <= consumed);
        let reached = self.checkpoints.advance(consumed);
        let Some(positions) = reached.filter(|new| Some(&new[..]) != file.checkpoint()) else {
            return Ok(());
        };
        if let Err(error) = Shutdown::saving(|| output.sync()) {
            // A second sync can succeed although the data is gone, so nothing more is saved.
            self.file = None;
            return output_failed(&error).map(drop);
        }
        Shutdown::saving(|| file.save(&positions))?;
        self.next_save = Instant::now() + SAVE_INTERVAL;
        Ok(())
    }
}
