//! The settings of an embedded node, and the fixed buffers and tables that it uses instead of a
//! heap.

use core::fmt;

use heapless::Vec;

use super::inbox::{Held, KeyedLane};
use crate::crypto::Signer;
use crate::inbound::lane::LaneConfig;
use crate::link::LinkSettings;
use crate::wire::capability::{BATCH, CREDIT, HISTORY, RECORDS, RULES, WORKERS};
use crate::wire::{MIN_MAX_FRAME, Role};
use crate::{Duration, NodeId, WallMs};

/// What a link needs for history. A kept log holds batch signatures, and only a paced subscription
/// can ask for it.
pub(super) const FOR_HISTORY: u64 = BATCH | CREDIT | HISTORY;

/// The type of a node's key: any [`Signer`], or `dyn Signer`.
pub trait AsSigner {
    /// Erases the type.
    fn as_signer(&self) -> &dyn Signer;
}

impl<T: Signer> AsSigner for T {
    fn as_signer(&self) -> &dyn Signer {
        self
    }
}

impl AsSigner for dyn Signer + '_ {
    fn as_signer(&self) -> &dyn Signer {
        self
    }
}

/// The settings of a [`Node`](super::Node) whose key has the type `K`.
#[must_use]
pub struct Config<'a, K: ?Sized = dyn Signer + 'a> {
    signer: &'a K,
    pub(super) link: LinkSettings,
    pub(super) station: Option<NodeId>,
    order_timeout: Duration,
    accepts_batches: bool,
    reads_history: bool,
    pub(super) stored_epoch: Option<u64>,
    pub(super) unsealed: &'a [&'a str],
}

impl<'a> Config<'a> {
    /// The default settings for a node with this key.
    pub fn new(signer: &'a dyn Signer) -> Self {
        Self::with_key(signer)
    }
}

impl<'a, K: AsSigner + ?Sized> Config<'a, K> {
    /// Like [`new`](Config::new), but keeps the key's type. The node is then `Send` if the key is
    /// `Sync`, as a [`SecretKey`](crate::crypto::SecretKey) is.
    ///
    /// ```
    /// use tidings::crypto::SecretKey;
    /// use tidings::embedded::{Config, Node, Storage};
    ///
    /// let (key, mut storage) = (SecretKey::from_seed([1; 32]), Storage::<512, 4, 2>::new());
    /// # let entropy = tidings::Entropy::from_hardware([2; 32]);
    /// let config = Config::with_key(&key);
    /// let node: Node<'_, 1, 2, SecretKey> = Node::new(config, &mut storage, entropy);
    /// let _: &dyn Send = &node;
    /// ```
    pub fn with_key(key: &'a K) -> Self {
        let signer = key.as_signer();
        Self {
            signer: key,
            link: LinkSettings::new(signer.profile(), signer.public_key(), Role::Node),
            station: None,
            order_timeout: LaneConfig::default().order_timeout,
            accepts_batches: false,
            reads_history: false,
            stored_epoch: None,
            unsealed: &[],
        }
    }

    /// Accepts only the station with this id. By default the node accepts any station.
    pub fn station(mut self, id: NodeId) -> Self {
        self.station = Some(id);
        self
    }

    /// Allows [`Binding::Local`](crate::Binding::Local). Off by default.
    pub fn allow_local(mut self, allow: bool) -> Self {
        self.link.allow_local = allow;
        self
    }

    /// Accepts batch signatures. Off by default, which makes this node's publishers sign singly.
    ///
    /// Add [`MAX_BATCH_OVERHEAD`](crate::wire::MAX_BATCH_OVERHEAD) to the frame size for a proof.
    pub fn accept_batches(mut self, accept: bool) -> Self {
        self.accepts_batches = accept;
        self
    }

    /// Lets subscriptions resume from the log of a kept realm, even after a long sleep or a restart
    /// of the station. Off by default. A new subscription still begins with the next publication.
    ///
    /// Publications that have expired meanwhile arrive as [`historic`](super::Fact::historic),
    /// except for those with a time to live of their own. The node then also
    /// [accepts batches](Self::accept_batches), so its frames need room for their proofs.
    pub fn history(mut self, history: bool) -> Self {
        self.reads_history = history;
        self
    }

    /// Sets the keepalive interval, between 1 s and 1 h. The default is 30 s.
    pub fn probe_every(mut self, every: Duration) -> Self {
        self.link.probe_every = every;
        self
    }

    /// Sets how long the node waits for a missing sequence number. The default is 250 ms.
    pub fn order_timeout(mut self, timeout: Duration) -> Self {
        self.order_timeout = timeout;
        self
    }

    /// Passes the epoch that the device has stored, or 0 at its first start.
    ///
    /// The node then uses only greater epochs. It refuses to publish in a new epoch until
    /// [`Node::epochs_kept`](super::Node::epochs_kept) confirms that the device has stored it.
    pub fn stored_epoch(mut self, epoch: u64) -> Self {
        self.stored_epoch = Some(epoch);
        self
    }

    /// Lets a node that has joined a group publish in the clear on the other topics that these
    /// filters match, in any realm. By default, it refuses them all. It does not validate them.
    pub fn unsealed(mut self, filters: &'a [&'a str]) -> Self {
        self.unsealed = filters;
        self
    }

    /// The capabilities that the node announces.
    pub(super) fn capabilities(&self) -> u64 {
        let batches = if self.accepts_batches { BATCH } else { 0 };
        let history = if self.reads_history { FOR_HISTORY } else { 0 };
        // Without the first two, a station disguises every refusal of access as
        // `not_the_publisher`. Without the third, it treats every subscription as a worker.
        RECORDS | RULES | WORKERS | batches | history
    }

    /// The settings of a lane whose subscription was first accepted at `accepted_wall`.
    pub(super) fn lane(&self, accepted_wall: WallMs) -> LaneConfig {
        LaneConfig {
            order_timeout: self.order_timeout,
            accepted_wall,
            ..LaneConfig::default()
        }
    }

    pub(super) fn signer(&self) -> &'a dyn Signer {
        self.signer.as_signer()
    }
}

impl<K: ?Sized> Clone for Config<'_, K> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<K: ?Sized> Copy for Config<'_, K> {}

impl<K: ?Sized> fmt::Debug for Config<'_, K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Config")
            .field("link", &self.link)
            .field("station", &self.station)
            .finish_non_exhaustive()
    }
}

/// The publishers that a subscription accepts.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Sources<'a> {
    /// Only these publishers. Others cost no signature check and occupy no lane.
    Nodes(&'a [NodeId]),
    /// Every publisher with a valid signature.
    Open,
}

/// The buffers and tables of a [`Node`](super::Node). A `static` keeps them off the stack.
///
/// - `FRAME` is the longest frame in bytes, from 512 to 65,535.
/// - `LANES` is the number of sequences that the node can follow. Each publisher needs one lane per
///   topic and subscription.
/// - `HELD` is the number of publications that can wait for their turn, from 1 to 255. Restoring
///   the order of swapped publications needs at least 2.
pub struct Storage<const FRAME: usize, const LANES: usize, const HELD: usize> {
    pub(super) input: [u8; FRAME],
    pub(super) output: [u8; FRAME],
    pub(super) scratch: [u8; FRAME],
    pub(super) buffers: [[u8; FRAME]; HELD],
    pub(super) held: [Option<Held>; HELD],
    pub(super) lanes: Vec<KeyedLane, LANES>,
}

impl<const FRAME: usize, const LANES: usize, const HELD: usize> Storage<FRAME, LANES, HELD> {
    /// Creates empty storage. A size outside its range fails the build.
    pub const fn new() -> Self {
        const {
            let valid = FRAME >= MIN_MAX_FRAME as usize && FRAME <= 65_535;
            assert!(valid, "FRAME must be from 512 to 65,535");
            assert!(HELD >= 1 && HELD <= 255, "HELD must be from 1 to 255");
        }
        Self {
            input: [0; FRAME],
            output: [0; FRAME],
            scratch: [0; FRAME],
            buffers: [[0; FRAME]; HELD],
            held: [None; HELD],
            lanes: Vec::new(),
        }
    }
}

impl<const FRAME: usize, const LANES: usize, const HELD: usize> Default
    for Storage<FRAME, LANES, HELD>
{
    fn default() -> Self {
        Self::new()
    }
}

impl<const FRAME: usize, const LANES: usize, const HELD: usize> fmt::Debug
    for Storage<FRAME, LANES, HELD>
{
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Storage").finish_non_exhaustive()
    }
}
