//! The examples' `system.rs`, on the bed: a clock, files and a blocking socket.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

use tidings::endpoint::Store;
use tidings::pump::Wait;
use tidings::testbed::{self, Host, Setup, Testbed};
use tidings::{Endpoint, Entropy, Instant, Item, Now, StationRef, SubscriptionId};

use crate::audit::site::Office;

pub(crate) type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

thread_local! {
    static WORLD: RefCell<Option<World>> = const { RefCell::new(None) };
}

pub(super) struct World {
    pub(super) bed: Testbed,
    pub(super) office: Office,
    pub(super) files: BTreeMap<String, Vec<u8>>,
    host: Host,
    boots: u8,
    epoch: u64,
    /// `None` when the story is over.
    round_ends_at: Option<Instant>,
}

impl World {
    /// Like `run`, and checks the bed at the end.
    pub(super) fn play(seed: u64, main: impl Fn() -> Result<()>) -> Self {
        let world = Self::run(seed, main);
        if let Err(error) = world.bed.check() {
            panic!("seed {seed}: {error}");
        }
        world
    }

    /// Starts `main` again after each power cut, until the story is over.
    pub(super) fn run(seed: u64, main: impl Fn() -> Result<()>) -> Self {
        let (mut bed, mut office, host) = Office::open(Setup::private("demo/acme"));
        bed.audit(host);
        bed.start_faults(seed);
        WORLD.set(Some(Self {
            round_ends_at: office.begin_round(&mut bed),
            bed,
            office,
            files: BTreeMap::new(),
            host,
            boots: 0,
            epoch: 0,
        }));
        while with(|world| world.round_ends_at.is_some()) {
            main().unwrap();
        }
        let world = WORLD.take().unwrap();
        assert!(world.boots > 2 || world.bed.check().is_err(), "seed {seed}");
        world
    }

    /// Whether the power fails now, or the story is over.
    pub(super) fn ends_run(&mut self, node: &mut Endpoint) -> bool {
        self.bed.cuts_power(self.host, node) || self.round_ends_at.is_none()
    }

    pub(super) fn consume(&mut self, reader: SubscriptionId, item: &Item) {
        self.bed.consume(self.host, reader, item);
    }

    pub(super) fn sleep(&mut self, deadline: Instant) {
        let Some(end) = self.round_ends_at else {
            return;
        };
        self.bed.wait(self.host, deadline.min(end));
        if self.bed.now(self.host).mono >= end {
            self.round_ends_at = self.office.begin_round(&mut self.bed);
        }
    }
}

pub(super) fn with<T>(call: impl FnOnce(&mut World) -> T) -> T {
    WORLD.with_borrow_mut(|world| call(world.as_mut().unwrap()))
}

pub(super) fn boot(now: Now) -> audited::endpoint::Endpoint {
    with(|world| {
        world.boots += 1;
        let settings = world.bed.take_over(world.host);
        let entropy = Entropy::from_os([world.boots; 32]);
        let node = Endpoint::new(settings, Some(world.epoch), now, entropy);
        audited::endpoint::Endpoint(node.unwrap())
    })
}

pub(crate) fn now() -> Now {
    with(|world| world.bed.now(world.host))
}

pub(crate) fn store(node: &mut Endpoint, request: Store) -> Result<()> {
    match &request {
        Store::Epoch(block) => with(|world| world.epoch = block.bound()),
        Store::Position(reader, position) => {
            let filter = node.filter_of(*reader).ok_or("the reader is unknown")?;
            with(|world| world.files.insert(filter.into(), position.clone()));
        }
        other => panic!("{other:?}"),
    }
    node.stored(request);
    Ok(())
}

pub(crate) fn load(name: &str) -> io::Result<Option<Vec<u8>>> {
    Ok(with(|world| world.files.get(name).cloned()))
}

#[derive(Default)]
pub(crate) struct Socket {
    socket: Option<testbed::Socket>,
    buffer: Vec<u8>,
}

impl Socket {
    pub(crate) fn connect(&mut self, _host: &str, port: u16) -> io::Result<()> {
        let socket = with(|world| world.bed.connect(world.host, port));
        self.socket = Some(socket.map_err(io::Error::other)?);
        Ok(())
    }

    pub(crate) fn write(&self, bytes: &[u8]) -> io::Result<usize> {
        let socket = self.socket.ok_or(ErrorKind::NotConnected)?;
        Ok(with(|world| world.bed.write_socket(socket, bytes)))
    }

    pub(crate) fn read(&mut self, wait: Wait<'_>) -> Option<(StationRef, io::Result<&[u8]>)> {
        with(|world| world.sleep(wait.deadline));
        let (_, station) = (self.socket?, *wait.may_read.first()?);
        match self.read_now() {
            Ok([]) => None,
            result => Some((station, result)),
        }
    }

    pub(super) fn read_now(&mut self) -> io::Result<&[u8]> {
        let socket = self.socket.ok_or(ErrorKind::NotConnected)?;
        let bytes = with(|world| world.bed.read_socket(socket));
        self.buffer = bytes.ok_or(ErrorKind::UnexpectedEof)?;
        Ok(&self.buffer)
    }

    pub(crate) fn close(&mut self) {
        if let Some(socket) = self.socket.take() {
            with(|world| world.bed.close_socket(socket));
        }
    }
}

/// Takes the place of the crate `tidings` in the examples' loops.
pub(super) mod audited {
    pub(crate) use tidings::{Action, Item, Now, Sources, WallMs};

    pub(crate) mod endpoint {
        use std::ops::{Deref, DerefMut};

        use tidings::Now;
        pub(crate) use tidings::endpoint::Step;

        use super::super::with;

        pub(crate) struct Endpoint(pub(crate) tidings::Endpoint);

        impl Endpoint {
            pub(crate) fn poll(&mut self, now: Now) -> Step<'_> {
                if with(|it| it.ends_run(&mut self.0)) {
                    return Step::Finished;
                }
                let step = self.0.poll(now);
                if let Step::Item(reader, item) = &step {
                    with(|it| it.consume(*reader, item));
                }
                step
            }
        }

        impl Deref for Endpoint {
            type Target = tidings::Endpoint;

            fn deref(&self) -> &Self::Target {
                &self.0
            }
        }

        impl DerefMut for Endpoint {
            fn deref_mut(&mut self) -> &mut Self::Target {
                &mut self.0
            }
        }
    }
}
