//! Carries out the operations on one page, and trusts none of them until it has read the result.
//!
//! An item that does not read back is written again at the next place. A marker has no other place,
//! so a page with a worn one is reported, and is neither erased nor marked again in this run.

use alloc::vec::Vec;

use embedded_storage_async::nor_flash::{MultiwriteNorFlash, NorFlash};

use super::erase_limit::EraseLimit;
use super::error::Error;
use super::headers::{self, FENCE};
use super::page::{ERASED, Fault, HEADER_LEN, Page, room, word};

/// How many places of a page an item tries before the page counts as full.
const PLACES: usize = 16;
/// How often an erase or a marker is tried before the marker counts as worn.
const ATTEMPTS: usize = 2;
/// The library takes a marker with this many programmed bits as set.
const MARKER_BITS: u32 = 4;

/// What the markers of a page say. An interrupted erase can leave any of these.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Open,
    Started,
    Closed,
    /// Only the end marker is set.
    HalfErased,
}

impl State {
    pub(super) fn is_in_use(self) -> bool {
        matches!(self, Self::Started | Self::Closed)
    }
}

/// What [`Chip::scan`] does with an item.
pub(super) enum Visit {
    Pass,
    Remove,
    Stop,
}

/// Whether a page's items are overwritten with zeros before its erase. An interrupted erase then
/// cannot leave any of them intact, or repair a damaged one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wipe {
    No,
    Yes,
}

pub(super) struct Chip<F> {
    flash: F,
    /// It has room for any item, even from firmware with a greater `max_len`.
    buffer: Vec<u8>,
    /// The pages that have a worn marker.
    worn: Vec<u32>,
    pub(super) erase_limit: EraseLimit,
}

/// The items of a page.
impl<F: MultiwriteNorFlash> Chip<F> {
    pub(super) fn new(flash: F) -> Self {
        Self {
            flash,
            buffer: alloc::vec![0; F::ERASE_SIZE],
            worn: Vec::new(),
            erase_limit: EraseLimit::default(),
        }
    }

    /// Adds an item, or returns false if the page has no good place for it.
    pub(super) async fn push(&mut self, page: u32, item: &[u8]) -> Result<bool, Error<F::Error>> {
        for _ in 0..PLACES {
            match self.push_once(page, item).await {
                Ok(()) => return Ok(true),
                Err(Fault::BadPlace) => {}
                Err(Fault::Chip(error)) => return Err(Error::Chip(error)),
                Err(Fault::NoRoom) => break,
            }
        }
        Ok(false)
    }

    async fn push_once(&mut self, page: u32, item: &[u8]) -> Result<(), Fault<F::Error>> {
        let survey = headers::survey(&mut self.flash, page).await;
        if let Some(at) = survey.map_err(Fault::Chip)?.fence_at {
            // Some chips can only write from RAM.
            let fence = &mut self.buffer[..HEADER_LEN];
            fence.copy_from_slice(&FENCE);
            Page::new(&mut self.flash, page).write(at, fence).await?;
            // The fence itself may have completed the damaged header, so look again.
            return Err(Fault::BadPlace);
        }
        let may_evict = false;
        let page_view = Page::new(&mut self.flash, page);
        page_view.items().push(item, may_evict).await?;

        // The right bytes are not enough, because the parser must also find them.
        let mut is_last = false;
        let mut compare = |found: &[u8]| {
            is_last = found == item;
            Visit::Pass
        };
        self.visit_items(page, &mut compare).await?;
        is_last.then_some(()).ok_or(Fault::BadPlace)
    }

    /// Whether the page is in use, and has an intact item that is not removed.
    pub(super) async fn has_items(&mut self, page: u32) -> Result<bool, Error<F::Error>> {
        let mut has_items = false;
        let mut note = |_: &[u8]| {
            has_items = true;
            Visit::Stop
        };
        self.scan(page, &mut note).await?;
        Ok(has_items)
    }

    /// Visits the intact items of a page, oldest first. A page that is not in use has none.
    pub(super) async fn scan(
        &mut self,
        page: u32,
        visit: &mut (dyn FnMut(&[u8]) -> Visit + Send),
    ) -> Result<(), Error<F::Error>> {
        if !self.state(page).await?.is_in_use() {
            return Ok(());
        }
        let result = self.visit_items(page, visit).await;
        result.map_err(|fault| match fault {
            Fault::Chip(error) => Error::Chip(error),
            Fault::BadPlace | Fault::NoRoom => Error::WornPage(page),
        })
    }

    async fn visit_items(
        &mut self,
        page: u32,
        visit: &mut (dyn FnMut(&[u8]) -> Visit + Send),
    ) -> Result<(), Fault<F::Error>> {
        let mut items = Page::new(&mut self.flash, page).items();
        let mut items = items.iter().await?;
        while let Some(item) = items.next(&mut self.buffer).await? {
            match visit(&item) {
                Visit::Pass => {}
                Visit::Remove => {
                    item.pop().await?;
                }
                Visit::Stop => break,
            }
        }
        Ok(())
    }
}

/// The markers and the erases of a page.
impl<F: MultiwriteNorFlash> Chip<F> {
    pub(super) async fn state(&mut self, page: u32) -> Result<State, Error<F::Error>> {
        let end = page + (F::ERASE_SIZE - F::READ_SIZE) as u32;
        let markers = (self.is_set(page).await?, self.is_set(end).await?);
        Ok(match markers {
            (false, false) => State::Open,
            (true, false) => State::Started,
            (true, true) => State::Closed,
            (false, true) => State::HalfErased,
        })
    }

    async fn is_set(&mut self, at: u32) -> Result<bool, Error<F::Error>> {
        let marker = &mut self.buffer[..F::READ_SIZE];
        self.flash.read(at, marker).await.map_err(Error::Chip)?;
        Ok(marker.iter().map(|it| it.count_zeros()).sum::<u32>() >= MARKER_BITS)
    }

    /// Fails if any page has shown a worn marker.
    pub(super) fn check_markers(&self) -> Result<(), Error<F::Error>> {
        match self.worn.first() {
            Some(page) => Err(Error::WornMarker(*page)),
            None => Ok(()),
        }
    }

    pub(super) async fn start(&mut self, page: u32) -> Result<(), Error<F::Error>> {
        self.mark(page, 0, State::Started).await
    }

    pub(super) async fn close(&mut self, page: u32) -> Result<(), Error<F::Error>> {
        let offset = F::ERASE_SIZE - word::<F>();
        self.mark(page, offset, State::Closed).await
    }

    async fn mark(&mut self, page: u32, offset: usize, goal: State) -> Result<(), Error<F::Error>> {
        for attempt in 0.. {
            if self.state(page).await? == goal {
                break;
            }
            self.admit_attempt(page, attempt)?;
            self.write_zeros(page + offset as u32, word::<F>()).await?;
        }
        Ok(())
    }

    /// Erases the page unless it is blank. Bits that survive this erase are worn, and the page is
    /// used in spite of them, because the layout has no way to skip it.
    pub(super) async fn prepare(&mut self, page: u32, wipe: Wipe) -> Result<(), Error<F::Error>> {
        let read = self.flash.read(page, &mut self.buffer).await;
        read.map_err(Error::Chip)?;
        match self.buffer.iter().all(|byte| *byte == ERASED) {
            true => Ok(()),
            false => self.erase(page, wipe).await,
        }
    }

    pub(super) async fn erase(&mut self, page: u32, wipe: Wipe) -> Result<(), Error<F::Error>> {
        for attempt in 0.. {
            self.admit_attempt(page, attempt)?;
            if !self.erase_limit.admit(page) {
                return Err(Error::EraseLimit(page));
            }
            if wipe == Wipe::Yes && self.state(page).await?.is_in_use() {
                self.wipe(page).await?;
            }
            let end = page + F::ERASE_SIZE as u32;
            self.flash.erase(page, end).await.map_err(Error::Chip)?;
            if self.state(page).await? == State::Open {
                break;
            }
        }
        Ok(())
    }

    /// A removed item needs no wipe, because its checksum is gone.
    async fn wipe(&mut self, page: u32) -> Result<(), Error<F::Error>> {
        let survey = headers::survey(&mut self.flash, page).await;
        if survey.map_err(Error::Chip)?.is_all_removed {
            return Ok(());
        }
        let first_item = page + word::<F>() as u32;
        self.write_zeros(first_item, room::<F>()).await
    }

    async fn write_zeros(&mut self, at: u32, len: usize) -> Result<(), Error<F::Error>> {
        let zeros = &mut self.buffer[..len];
        zeros.fill(0);
        self.flash.write(at, zeros).await.map_err(Error::Chip)
    }

    /// Fails if the page has a worn marker, which it has if all earlier attempts were in vain.
    fn admit_attempt(&mut self, page: u32, attempt: usize) -> Result<(), Error<F::Error>> {
        if attempt == ATTEMPTS {
            self.worn.push(page);
        }
        match self.worn.contains(&page) {
            true => Err(Error::WornMarker(page)),
            false => Ok(()),
        }
    }
}
