//! Former names of public items. Each is re-exported at the path under which it was released.
//!
//! A struct gets a deprecated type alias. Enums and traits get a hidden re-export, because an alias
//! supports neither `use Enum::*` nor `impl Trait`.

#![allow(missing_docs, reason = "each deprecation note names the replacement")]

#[cfg(feature = "alloc")]
#[deprecated(note = "renamed to `RefusedUnsealed`")]
pub type RefusedInClear = crate::RefusedUnsealed;

pub(crate) mod continuity {
    #[doc(hidden)]
    pub use crate::inbound::continuity::{Advance as Moved, ContinuityEvent as Told};
    #[deprecated(note = "renamed to `inbound::continuity::CarrierSlot`")]
    pub type Slot<L> = crate::inbound::continuity::CarrierSlot<L>;
}

pub(crate) mod dedup {
    #[doc(hidden)]
    pub use crate::inbound::dedup::{DedupFull as Full, buckets_for as groups_for};
    #[deprecated(note = "renamed to `inbound::dedup::DedupSlot`")]
    pub type Slot = crate::inbound::dedup::DedupSlot;
    #[deprecated(note = "renamed to `inbound::dedup::Bucket`")]
    pub type Group = crate::inbound::dedup::Bucket;
}

pub mod episode {
    #[doc(hidden)]
    pub use crate::inbound::drop_report::{Dropped, LONGEST, PUBLISHERS, QUIET};
    #[deprecated(note = "renamed to `inbound::drop_report::DropReports`")]
    pub type Episodes<R, S> = crate::inbound::drop_report::DropReports<R, S>;
    #[deprecated(note = "renamed to `inbound::drop_report::OpenReport`")]
    pub type Running<R> = crate::inbound::drop_report::OpenReport<R>;
    #[deprecated(note = "renamed to `inbound::drop_report::ReportSlot`")]
    pub type Slot<R> = crate::inbound::drop_report::ReportSlot<R>;
}

pub mod guess {
    #[doc(hidden)]
    pub use crate::inbound::epoch_guess::JUMP;
    #[deprecated(note = "renamed to `inbound::epoch_guess::EpochGuess`")]
    pub type Guess = crate::inbound::epoch_guess::EpochGuess;
}

pub(crate) mod lane {
    pub use super::order::*;
}

pub(crate) mod link {
    #[doc(hidden)]
    pub use crate::link::HandshakeStep as Step;
    #[deprecated(note = "renamed to `link::ProbeAnswer`")]
    pub type Answered = crate::link::ProbeAnswer;
    #[deprecated(note = "renamed to `link::ProbeCounts`")]
    pub type Probes = crate::link::ProbeCounts;
}

pub(crate) mod order {
    #[doc(hidden)]
    pub use crate::inbound::order::OfferResult as Admit;
    #[deprecated(note = "renamed to `inbound::order::OrderSlot`")]
    pub type Slot<T> = crate::inbound::order::OrderSlot<T>;
}

pub mod ranges {
    #[deprecated(note = "renamed to `collections::RangeSet`")]
    pub type Ranges<const N: usize> = crate::collections::RangeSet<N>;
}

pub(crate) mod ring {
    #[doc(hidden)]
    pub use crate::ring::ReadFrom as Resume;
    #[deprecated(note = "renamed to `ring::RingSlot`")]
    pub type Slot<T> = crate::ring::RingSlot<T>;
}

pub mod sources {
    #[doc(hidden)]
    pub use crate::inbound::verdicts::{
        Decision as Judgement, Lookup, LookupId, LookupResult as Settled, SourceAnswer, SourceDrop,
        SourceLimits, SourceLimitsFault,
    };
    #[deprecated(note = "renamed to `inbound::verdicts::VerdictCache`")]
    pub type Sources<K, S> = crate::inbound::verdicts::VerdictCache<K, S>;
    #[deprecated(note = "renamed to `inbound::verdicts::VerdictSlot`")]
    pub type Slot<K> = crate::inbound::verdicts::VerdictSlot<K>;
    #[deprecated(note = "renamed to `inbound::verdicts::LookupRateLimit`")]
    pub type Window<L, W> = crate::inbound::verdicts::LookupRateLimit<L, W>;
    #[deprecated(note = "renamed to `inbound::verdicts::LinkShare`")]
    pub type Share<L> = crate::inbound::verdicts::LinkShare<L>;
}

pub mod stream {
    #[doc(hidden)]
    pub use crate::inbound::queue::{Lagged, OnFull, QueueItem as StreamItem, Queued as Next};
    #[deprecated(note = "renamed to `inbound::queue::ReaderQueue`")]
    pub type Stream<T, S> = crate::inbound::queue::ReaderQueue<T, S>;
    #[cfg(feature = "alloc")]
    #[deprecated(note = "renamed to `inbound::queue::HeapQueue`")]
    pub type HeapStream<T> = crate::inbound::queue::HeapQueue<T>;
    #[deprecated(note = "renamed to `inbound::queue::QueueBounds`")]
    pub type StreamBounds = crate::inbound::queue::QueueBounds;
    #[deprecated(note = "renamed to `inbound::queue::QueueSlot`")]
    pub type Slot<T> = crate::inbound::queue::QueueSlot<T>;
}

pub(crate) mod table {
    #[cfg(feature = "alloc")]
    #[deprecated(note = "renamed to `collections::HashIndex`")]
    pub type Numbers = crate::collections::HashIndex;
}

#[cfg(feature = "alloc")]
#[deprecated(note = "renamed to `SequenceId`")]
pub type Numbering = crate::SequenceId;
#[deprecated(note = "renamed to `CodeInfo`")]
pub type Explained = crate::code::CodeInfo;
#[deprecated(note = "renamed to `TopicName`")]
pub type Name<'a> = crate::topic::TopicName<'a>;
#[deprecated(note = "renamed to `SealContext`")]
pub type Place<'a> = crate::crypto::SealContext<'a>;
#[cfg(feature = "aes-gcm")]
#[deprecated(note = "renamed to `AesSubkey`")]
pub type Subkey1 = crate::crypto::AesSubkey;
#[deprecated(note = "renamed to `RequestSlot`")]
pub type PullSlot = crate::keyring::RequestSlot;

pub use crate::keyring::{KeyLookup as Lookup, KeySelector as Which};
pub use crate::wire::FrameSplit as Split;
