//! Checks each publication that the program under test sends in a conformance case (WIRE.md section
//! 6).
//!
//! A publication must be validly signed by the client on that connection, and have a plausible
//! date. The `Ledger` also remembers the program's earlier publications, so that it notices a
//! sequence number that is skipped, or used again for other contents.

use std::collections::BTreeMap;

use tidings::NodeId;
use tidings::crypto::Profile;
use tidings::wire::capability::BATCH;
use tidings::wire::{Object, Publication, Route, SKEW_MS};

use crate::connection::Connection;
use crate::facts::{DAY_MS, Facts};
use crate::rig::Rig;
use crate::rules::broken;
use crate::wait::Checked;
use crate::{diagnosis, system};

/// An outbox may continue a numbering of any age, but none is older than this. An epoch in ms is.
const MAX_EPOCH_AGE_MS: u64 = 20 * 365 * DAY_MS;

/// A publisher, a topic, an epoch, and whether its publications are anycast.
type Numbering = (NodeId, String, Option<u64>, bool);

/// A `publish` frame that has passed the checks.
#[derive(Clone)]
pub(crate) struct Sent {
    pub(crate) id: u64,
    pub(crate) object: Vec<u8>,
    pub(crate) tbs: Vec<u8>,
    pub(crate) numbering: Numbering,
    pub(crate) seq: u64,
    /// Whether the program has sent this `tbs` before.
    pub(crate) is_repeat: bool,
}

/// The publications of one run of a program.
#[derive(Default)]
pub(crate) struct Ledger {
    /// The `tbs` of each number.
    numberings: BTreeMap<Numbering, BTreeMap<u64, Vec<u8>>>,
    /// Whether the program may have given up publications that the station never saw.
    pub(crate) allows_holes: bool,
}

impl Ledger {
    /// Whether any publication so far contains this text.
    pub(crate) fn has_text(&self, text: &str) -> bool {
        let mut all = self.numberings.values().flat_map(BTreeMap::values);
        all.any(|tbs| contains(tbs, text))
    }

    pub(crate) fn check(
        &mut self,
        rig: &Rig,
        link: &Connection,
        (id, route, object): (u64, Route, Vec<u8>),
    ) -> Checked<Sent> {
        let publication = open(&rig.facts, &object)?;
        check_on_link(&publication, route, link)?;
        if Object::parse(&object).is_ok_and(|it| it.signature.len() > 64) && !link.supports(BATCH) {
            return broken(
                "capabilities",
                "a batch signature came on a link without batch",
            );
        }
        check_dates(&publication)?;

        let (seq, epoch, tbs) = (publication.seq, publication.epoch, publication.tbs.to_vec());
        let topic = publication.topic.to_owned();
        let numbering = (publication.publisher, topic, epoch, publication.one);
        let numbers = self.numberings.entry(numbering.clone()).or_default();
        let is_repeat = numbers.get(&seq) == Some(&tbs);
        if numbers.contains_key(&seq) && !is_repeat {
            return broken("number_once", format!("two publications have `seq` {seq}"));
        }
        // A program with an outbox may continue a numbering of an earlier run.
        let began_in_this_run = epoch.is_some_and(|epoch| epoch / 1000 >= rig.started_at);
        let next = numbers.keys().last().map(|last| last + 1);
        if let Some(next) = next.or_else(|| began_in_this_run.then_some(1))
            && seq != next
            && !is_repeat
            && !self.allows_holes
        {
            return broken("numbering", format!("`seq` {seq} came in place of {next}"));
        }
        numbers.insert(seq, tbs.clone());
        Ok(Sent {
            id,
            object,
            tbs,
            numbering,
            seq,
            is_repeat,
        })
    }
}

pub(crate) fn contains(tbs: &[u8], text: &str) -> bool {
    tbs.windows(text.len()).any(|part| part == text.as_bytes())
}

pub(crate) fn open<'a>(facts: &Facts, object: &'a [u8]) -> Checked<Publication<'a>> {
    match Publication::open(object, Profile::ED25519) {
        Ok((publication, _)) => Ok(publication),
        Err(fault) => {
            let why = diagnosis::publication(object, fault, &facts.genuine(1)?);
            broken("signing", why)
        }
    }
}

fn check_on_link(publication: &Publication<'_>, route: Route, link: &Connection) -> Checked {
    if Some(publication.publisher) != link.peer {
        return broken("own_key", "`publisher` is not the node on the link");
    }
    if publication.one != (route == Route::One) {
        return broken("route", "`route` and `one` disagree");
    }
    Ok(())
}

fn check_dates(publication: &Publication<'_>) -> Checked {
    let now = system::now();
    let offset = publication.published_at.as_millis().abs_diff(now);
    if offset > SKEW_MS {
        return broken("signing", format!("`published_at` is off by {offset} ms"));
    }
    let plausible = now.saturating_sub(MAX_EPOCH_AGE_MS)..=now + DAY_MS;
    match publication
        .epoch
        .filter(|epoch| !plausible.contains(&(epoch / 1000)))
    {
        Some(epoch) => broken(
            "epoch",
            format!("the `epoch` {epoch} is no recent time in µs"),
        ),
        None => Ok(()),
    }
}
