//! Puts the store and its chip under the device of a [`Site`].

use std::cell::{RefCell, RefMut};
use std::mem::swap;
use std::rc::Rc;

use embassy_futures::block_on;
use embedded_storage_async::nor_flash::NorFlashErrorKind;
use tidings::crypto::SecretKey;
use tidings::endpoint::flash::{Outbox, Work};
use tidings::endpoint::{Address, Settings};
use tidings::testbed::{Setup, Testbed};
use tidings::{Endpoint, Entropy, Instant, Now, Sources, WallMs};
use tidings_embedded::store::{self, Store};

use crate::chip::{Cells, Chip};
use crate::site::{Faults, Flash, Site};

/// The queue has the first pages, and the map has the rest. Few pages make erases frequent.
pub(crate) const QUEUE_PAGES: usize = 3;

pub(crate) type Error = store::Error<NorFlashErrorKind>;

pub(crate) struct Device<const WORD: usize = 4, const PAGE: usize = 4096, const READ: usize = 1> {
    cells: Rc<RefCell<Cells>>,
    /// The cells borrow them while the store runs.
    pub(crate) faults: Faults,
    pub(crate) max_len: usize,
    /// The store of the present run.
    pub(crate) store: Option<Store<Chip<WORD, PAGE, READ>>>,
    /// What the store has returned, apart from the chip's own errors.
    pub(crate) errors: Vec<Error>,
    pub(crate) now: Now,
}

impl<const WORD: usize, const PAGE: usize, const READ: usize> Device<WORD, PAGE, READ> {
    pub(crate) fn blank(map_pages: usize, max_len: usize, seed: u64) -> Self {
        let image = vec![0xff; (QUEUE_PAGES + map_pages) * PAGE];
        Self::with_image(image, max_len, seed)
    }

    pub(crate) fn with_image(image: Vec<u8>, max_len: usize, seed: u64) -> Self {
        Self {
            cells: Rc::new(RefCell::new(Cells::new(image, seed))),
            faults: Faults::new(seed),
            max_len,
            store: None,
            errors: Vec::new(),
            now: Now::new(Instant::ORIGIN, WallMs::new(0)),
        }
    }

    /// A private realm, whose bed audits this device.
    pub(crate) fn site(self) -> Site<Self> {
        let mut site = Site::private(Setup::private("demo/acme"), self);
        site.firmware.max_len = site.flash.max_len;
        site
    }

    /// An open station. The device has the same key in every test, so it can use a stored image.
    pub(crate) fn open_site(self) -> Site<Self> {
        let mut bed = Testbed::open();
        let hosts = [bed.add_node(), bed.add_node()];
        let mut site = Site::on(bed, hosts, Sources::Open, self);
        site.firmware.max_len = site.flash.max_len;
        site.firmware.settings = Some(settings);
        site
    }

    pub(crate) fn cells(&self) -> RefMut<'_, Cells> {
        self.cells.borrow_mut()
    }

    pub(crate) fn chip(&self) -> Chip<WORD, PAGE, READ> {
        Chip(self.cells.clone())
    }

    /// Opens the store again, as a boot does.
    pub(crate) fn open(&mut self, slots: u8) -> Result<(), Error> {
        let (border, end) = ((QUEUE_PAGES * PAGE) as u32, self.cells().bytes.len() as u32);
        let opening = Store::open(self.chip(), 0..border, border..end, slots, self.max_len);
        self.store = Some(self.with_faults(|_| block_on(opening))?);
        Ok(())
    }

    /// Calls the store, and notes any error.
    pub(crate) fn call<T>(
        &mut self,
        call: impl AsyncFnOnce(&mut Store<Chip<WORD, PAGE, READ>>, Now) -> Result<T, Error>,
    ) -> Option<T> {
        self.cells().now = self.now.mono;
        let result = self.with_faults(|it| block_on(call(it.store.as_mut().unwrap(), it.now)));
        match result {
            Ok(_) | Err(Error::Chip(_)) => {}
            Err(error) => self.errors.push(error),
        }
        result.ok()
    }

    /// Carries out a request that no outbox has made. Returns whether it has succeeded.
    pub(crate) fn request(&mut self, request: Work<'_>) -> bool {
        let entropy = Entropy::from_os([2; 32]);
        let mut node = Endpoint::new(settings(), Some(0), self.now, entropy).unwrap();
        let mut idle = Outbox::new(&mut node, self.now, [[]], 512).unwrap();
        let result = self.call(async |store, now| store.serve(&mut idle, now, request).await);
        result.is_some()
    }

    fn with_faults<T>(&mut self, run: impl FnOnce(&mut Self) -> T) -> T {
        swap(&mut self.faults, &mut self.cells.borrow_mut().faults);
        let result = run(self);
        swap(&mut self.faults, &mut self.cells.borrow_mut().faults);
        result
    }
}

impl<const WORD: usize, const PAGE: usize, const READ: usize> Flash for Device<WORD, PAGE, READ> {
    fn faults(&mut self) -> &mut Faults {
        &mut self.faults
    }

    fn load(&mut self, slots: u8) -> Option<(u64, Vec<Vec<u8>>)> {
        match self.open(slots) {
            Err(Error::Chip(_)) => return None,
            other => other.unwrap(),
        }
        self.call(async |store, _| Ok((store.epoch().await?, store.slots().await?)))
    }

    fn store_epoch(&mut self, bound: u64) -> bool {
        let result = self.call(async |store, now| store.store_epoch(now, bound).await);
        result.is_some()
    }

    fn serve(&mut self, outbox: &mut Outbox, now: Now, request: Work<'_>) {
        self.now = now;
        self.call(async |store, now| store.serve(outbox, now, request).await);
    }
}

fn settings() -> Settings {
    let station = Address::local("127.0.0.1:7400".parse().unwrap());
    Settings::new(SecretKey::from_seed([1; 32])).station(station.unwrap())
}
