//! The interface between a [`Station`] and the store of a kept (persistent) realm. The station does
//! no I/O, so it describes each read and write as a request that its driver carries out.
//!
//! A *store* holds the log of one realm on disk. The crate `tidings-common` has one on SQLite.
//!
//! A driver for another store opens it, and passes its [`Contents`] to [`StationConfig::keep`]. It
//! then carries out each [`Request`] of [`Station::poll_store`], and passes the result to
//! [`Station::handle_store`]. A realm has at most one unanswered request, and every request needs
//! an answer.
//!
//! A store must detect damage. It never returns a changed entry, and it never omits one silently.
//! A disk that fails is no damage: the store then removes nothing, and answers that it has failed.

pub(crate) mod kept_values;
mod memory;

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

pub use self::kept_values::KeptValues;
pub use self::memory::MemoryStore;
use crate::wire::Publication;
use crate::{Duration, NodeId, RealmId, RunId, WallMs};
#[cfg(doc)]
use crate::{Station, StationConfig};

/// How much of a realm a station keeps. The oldest entries go first.
///
/// A station applies the values that it is given. Start from [`Contents::default_retention`], so
/// that a value which nobody has stated removes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Retention {
    /// The longest time since an entry was stored. Default 24 hours, at least 1 s.
    /// [`Duration::MAX`] keeps entries forever.
    pub age: Duration,
    /// The size of the store, in bytes. Default 4 GiB, at least 1 MiB. The station refuses a
    /// publication above seven eighths of it.
    pub bytes: u64,
    /// Whether a full store refuses publications as `not_stored`, and removes entries only by their
    /// age. Default `true`. Otherwise, it removes its oldest entries at `bytes`.
    ///
    /// A refusing store is full at seven eighths of `bytes`. From then on, a publisher's bytes
    /// since midnight UTC must stay within an eighth of the room that is left. The publication that
    /// fills the store, and what peers have accepted, can take it above `bytes`.
    pub refuses_when_full: bool,
}

impl Retention {
    pub(crate) fn age_ms(self) -> u64 {
        u64::try_from(self.age.as_millis()).unwrap_or(u64::MAX)
    }
}

impl Default for Retention {
    fn default() -> Self {
        Self {
            age: Duration::from_secs(24 * 60 * 60),
            bytes: Self::DEFAULT_BYTES,
            refuses_when_full: true,
        }
    }
}

/// One publication, or one marker of the station.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The entries of a log have consecutive numbers, which start at 1.
    pub number: u64,
    /// When the station stored the entry. It never falls from one entry to the next.
    pub stored_at: WallMs,
    /// The topic of a publication. A marker has an empty topic, which every filter matches.
    pub topic: Arc<str>,
    /// The contents, which only the station interprets.
    pub bytes: Bytes,
}

/// The place of a publication among those of its publisher on one topic.
///
/// The newest entry of a topic is its *last value*. An entry does not become the last value if the
/// store has one of the same topic and publisher whose `(epoch, seq)` is at least as great.
///
/// Two runs of one key can overlap, so there is one exception. An entry of an older epoch becomes
/// the last value if it [follows](Entry::follows) the newest one of its publisher that did.
///
/// A station of a mesh catches up with its peers in any order. So an entry that
/// [yields](Entry::yields_to) to the last value does not replace it, and its rank does not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rank {
    /// The publisher.
    pub publisher: NodeId,
    /// The epoch.
    pub epoch: u64,
    /// The sequence number.
    pub seq: u64,
}

impl Rank {
    /// `None` for a publication without an epoch.
    pub(crate) fn of(publication: &Publication<'_>) -> Option<Self> {
        Some(Self {
            publisher: publication.publisher,
            epoch: publication.epoch?,
            seq: publication.seq,
        })
    }

    /// Whether `other` is no later publication of the same publisher.
    pub(crate) fn outranks(&self, other: &Self) -> bool {
        self.publisher == other.publisher && (self.epoch, self.seq) >= (other.epoch, other.seq)
    }
}

/// A publication's rank, and its date by its publisher's clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DatedRank {
    pub(crate) rank: Rank,
    published_at: WallMs,
}

impl DatedRank {
    pub(crate) fn of(publication: &Publication<'_>) -> Option<Self> {
        Some(Self {
            rank: Rank::of(publication)?,
            published_at: publication.published_at,
        })
    }

    /// Whether one publisher has published `earlier` before this. Numbers order the publications of
    /// one epoch, and dates those of two.
    pub(crate) fn follows(&self, earlier: &Self) -> bool {
        self.rank.publisher == earlier.rank.publisher
            && match self.rank.epoch == earlier.rank.epoch {
                true => self.rank.seq > earlier.rank.seq,
                false => self.published_at > earlier.published_at,
            }
    }
}

/// The entries that a store has: those above `removed`, up to `last`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Extent {
    /// The number of the newest entry that the retention has removed, or 0.
    pub removed: u64,
    /// When that entry was stored, or 0.
    pub removed_at: WallMs,
    /// When the oldest remaining entry was stored. `None` if there is none.
    pub oldest_at: Option<WallMs>,
    /// The number of the newest entry that was ever committed, or 0.
    pub last: u64,
    /// When that entry was stored, or 0.
    pub last_at: WallMs,
    /// The size of the store, in bytes.
    pub bytes: u64,
}

/// What a store contains when the station starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contents {
    /// A random value that the store drew when it was created.
    pub id: RunId,
    /// The entries.
    pub extent: Extent,
    /// The [`Commit::state`] that was stored last. It is empty in a new store.
    pub state: Bytes,
}

/// Work for the store of one realm.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Request {
    /// Answer with [`Event::Committed`].
    Commit(Commit),
    /// Answer with [`Event::Located`] or [`Event::ReadFailed`].
    Locate(Locate),
    /// Answer with [`Event::Read`] or [`Event::ReadFailed`].
    Read(Read),
}

/// Appends entries, replaces the state, and removes old entries. Appending and replacing are one
/// atomic step, which the store syncs to disk before it answers.
///
/// A commit without entries and state only applies the retention. After a failure it also tests
/// whether the store has room again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The entries after [`Extent::last`]. A marker, or a publication without an epoch, has no
    /// rank. Such a publication becomes the last value unless it yields, and a marker never does.
    pub entries: Vec<(Entry, Option<Rank>)>,
    /// Bytes that only the station interprets. `None` leaves them unchanged.
    pub state: Option<Bytes>,
    /// The store removes the entries that were stored before this time. It may leave some for a
    /// later commit.
    pub remove_before: WallMs,
    /// The store also removes its oldest entries while it is larger than this many bytes.
    pub max_bytes: u64,
    /// The publishers' daily counts, which replace the previous ones if the commit is stored. Only
    /// a store whose [`KeptValues`] include such counts gets them, and they do not affect its
    /// answer.
    pub usage: Option<Bytes>,
}

/// Finds the start of a replay, and counts its first publications.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Locate {
    /// The replay starts after this number, which is at least [`Extent::removed`].
    pub after: u64,
    /// It also starts after every entry that was stored before this time.
    pub since: WallMs,
    /// The filter whose publications to count. `None` counts nothing.
    pub filter: Option<Arc<str>>,
}

/// The start of a replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Located {
    /// The replay starts after this number. Around damage, the store errs on the low side.
    pub after: u64,
    /// The number of matching publications above `after` and up to `until`. Markers do not count.
    pub count: u64,
    /// The number of the last counted publication, or `after` if there is none. The store may stop
    /// counting early, to bound its work.
    pub until: u64,
}

/// Reads the matching entries above `after` and up to `until`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Read {
    /// At least [`Extent::removed`], except for the last values of a store with [`KeptValues`].
    pub after: u64,
    /// Above `after`, and at most [`Extent::last`].
    pub until: u64,
    /// A valid filter. `None` matches every entry.
    pub filter: Option<Arc<str>>,
    /// Whether to read only the last value of each topic, and no markers. See [`Rank`].
    pub last_values: bool,
    /// The page ends with the entry that reaches this many bytes.
    pub max_bytes: usize,
}

/// The first part of what a [`Read`] asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// The entries in order.
    pub entries: Vec<Entry>,
    /// The number up to which the store has searched. It is above [`Read::after`] and at most
    /// [`Read::until`]. The store may stop early, to bound its work.
    pub through: u64,
    /// Whether something that may match is damaged. The damage lies before the first
    /// of `entries`, so a page ends before later damage.
    pub is_damaged: bool,
}

/// The result of a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// The result of a [`Commit`].
    Committed {
        /// Whether the entries and the state are on disk. If not, the store has none of them, and
        /// the station uses their numbers again.
        is_stored: bool,
        /// The entries that the store has now.
        extent: Extent,
        /// The ascending numbers of the stored entries that have not become their topics' last
        /// values. Only a store with [`KeptValues`] reports them, and only for its filters.
        late: Vec<u64>,
    },
    /// The result of a [`Locate`].
    Located(Located),
    /// The result of a [`Read`].
    Read(Page),
    /// The disk has failed a [`Locate`] or a [`Read`]. The station repeats the request each second.
    /// After a minute it ends the subscription, which the subscriber can resume.
    ReadFailed,
}

/// The state of a kept realm, for operators.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeptRealm {
    /// The realm.
    pub realm: RealmId,
    /// Its limits.
    pub retention: Retention,
    /// Its entries and their size.
    pub extent: Extent,
    /// Whether the last commit succeeded. If not, the station refuses the realm's publications.
    pub is_writable: bool,
    /// Whether the station refuses some or all of the realm's publications because of
    /// [`Retention::refuses_when_full`].
    pub is_full: bool,
    /// The number of commits that stored entries since the station started.
    pub commits: u64,
    /// The time that those commits took in all.
    pub commit_time: Duration,
    /// The number of commits that failed.
    pub failed_commits: u64,
    /// The number of reads that met damage.
    pub damaged_reads: u64,
    /// The number of reads that the disk failed.
    pub failed_reads: u64,
    /// The number of entries that went in commits which removed some before their age, because of
    /// the size limit.
    pub evicted: u64,
    /// The number of [`KeptValues`], including those that are still in the log.
    pub values: u64,
    /// The room that those values take, in bytes.
    pub value_bytes: u64,
    /// The room beyond which the station refuses such values on new topics, in bytes.
    pub value_capacity: u64,
}
