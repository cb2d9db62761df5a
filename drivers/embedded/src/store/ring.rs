//! The pages of the queue or of the map, which are used in turn.
//!
//! New items go to the *head*. The pages before it are closed, and those after it are open, up to
//! the oldest page. An interrupted erase can give a page any markers, so a second page can look
//! like the head. Such a page never follows a closed one, because the page before it is either open
//! or the true head.

use alloc::vec::Vec;
use core::ops::Range;

use embedded_storage_async::nor_flash::{MultiwriteNorFlash, NorFlash};

use super::chip::{Chip, State, Wipe};
use super::error::Error;

pub(super) struct Ring {
    range: Range<u32>,
    page_len: u32,
    pub(super) wipe: Wipe,
}

impl Ring {
    pub(super) fn new<F: NorFlash>(range: Range<u32>, wipe: Wipe) -> Self {
        Self {
            range,
            page_len: F::ERASE_SIZE as u32,
            wipe,
        }
    }

    pub(super) fn page_count(&self) -> usize {
        self.range.len() / self.page_len as usize
    }

    pub(super) fn after(&self, page: u32) -> u32 {
        match page + self.page_len {
            end if end == self.range.end => self.range.start,
            next => next,
        }
    }

    /// Every page from the oldest to the newest, which is `head`.
    pub(super) fn up_to(&self, head: u32) -> impl Iterator<Item = u32> {
        let pages = core::iter::successors(Some(head), |page| Some(self.after(*page)));
        pages.skip(1).take(self.page_count())
    }

    /// Returns `None` if no page is in use.
    pub(super) async fn find_head<F: MultiwriteNorFlash>(
        &self,
        chip: &mut Chip<F>,
    ) -> Result<Option<u32>, Error<F::Error>> {
        let mut pages = Vec::with_capacity(self.page_count());
        for page in self.up_to(self.range.end - self.page_len) {
            pages.push((page, chip.state(page).await?));
        }
        let state_at = |at: usize| pages[at % pages.len()].1;
        let count = |state| pages.iter().filter(|it| it.1 == state).count();
        let (started, closed) = (count(State::Started), count(State::Closed));

        let mut best = None;
        for (at, &(page, state)) in pages.iter().enumerate() {
            let claim = match state {
                State::Started => {
                    let is_in_line = closed == 0 || state_at(at + pages.len() - 1) == State::Closed;
                    if is_in_line && started == 1 {
                        return Ok(Some(page));
                    }
                    match (is_in_line, chip.has_items(page).await?) {
                        (true, true) => Claim::InLineWithItems,
                        (true, false) => Claim::InLine,
                        (false, true) => Claim::OutOfLineWithItems,
                        (false, false) => continue,
                    }
                }
                State::Closed if state_at(at + 1) != State::Closed => Claim::LastClosed,
                State::Closed if closed == pages.len() => match chip.has_items(page).await? {
                    true => Claim::AllClosed,
                    false => Claim::AllClosedAndEmpty,
                },
                _ => continue,
            };
            best = best.max(Some((claim, page)));
        }
        Ok(best.map(|(_, page)| page))
    }

    /// Like `find_head`, but starts the first page if none is in use.
    pub(super) async fn find_or_start_head<F: MultiwriteNorFlash>(
        &self,
        chip: &mut Chip<F>,
    ) -> Result<u32, Error<F::Error>> {
        if let Some(head) = self.find_head(chip).await? {
            return Ok(head);
        }
        chip.prepare(self.range.start, self.wipe).await?;
        chip.start(self.range.start).await?;
        Ok(self.range.start)
    }

    /// Makes the next page the head, and returns it. Any items that it has are lost.
    pub(super) async fn advance<F: MultiwriteNorFlash>(
        &self,
        chip: &mut Chip<F>,
        head: u32,
    ) -> Result<u32, Error<F::Error>> {
        let next = self.after(head);
        // This comes first, so that a page whose erase is interrupted follows no closed page.
        chip.prepare(next, self.wipe).await?;
        chip.close(head).await?;
        chip.start(next).await?;
        Ok(next)
    }
}

/// Why a page may be the head, from the weakest reason to the strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Claim {
    /// Every page looks closed, so their order says nothing.
    AllClosed,
    /// An interrupted erase of the next page is what has made them all look closed.
    AllClosedAndEmpty,
    /// The power has failed before the next page was started.
    LastClosed,
    OutOfLineWithItems,
    /// It is started, and follows a closed page unless there is none.
    InLine,
    InLineWithItems,
}
