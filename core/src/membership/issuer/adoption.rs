//! Copies the membership records that a key has signed from a station into that key's local list,
//! which is called *adopting* them.
//!
//! The *list* is the driver's store of what the key has signed. It can lack records if another host
//! has the same key, or if it was restored from a backup.
//!
//! A record does not say whether it is *lasting*, which means that the periodic renewal should
//! extend it before it expires. A wrong guess would turn a temporary guest into a member, or let a
//! member lapse. So `evidence` consults the entry that is already listed, and then the node's
//! *term* (its membership history), which does say so.

use alloc::vec::Vec;

use super::issued::has_full_life;
use super::schedule::is_in_future;
use super::versions::is_repair;
use super::{Issued, Issuer, List, Listed, member};
use crate::WallMs;
use crate::record::{Record, Subject};

/// An issuer sends a member's term within this time after its record.
const TERM_DELAY_MS: i64 = 10_000;

/// What is known about whether a station's record should be renewed.
enum Evidence {
    Lasting,
    Limited,
    /// The term that will tell may still be on its way.
    Awaited,
    Missing,
}

impl<L: List> Issuer<'_, L> {
    /// Adopts those of a station's records and terms that this key has signed, if they are newer
    /// than the listed ones.
    ///
    /// A guest's record of 30 days looks like a member's, so an adopted record is renewed only on
    /// evidence. Without evidence, it is listed only to displace an outdated entry.
    pub fn adopt(self, now: WallMs, held: &[Record]) -> Result<(), L::Error> {
        let is_own = |it: &&Record| (it.realm(), it.signer()) == (self.realm, self.key_id);
        let (held_terms, held): (Vec<_>, Vec<_>) =
            (held.iter().filter(is_own)).partition(|record| record.term().is_some());
        let terms = self.terms.map(|list| {
            self.adopt_terms(now, &list.all()?, &held_terms)?;
            list.all()
        });
        // A damaged list of terms must not keep a tombstone out of the other list.
        let (terms, failure) = match terms.transpose() {
            Ok(terms) => (terms, None),
            Err(failure) => (None, Some(failure)),
        };
        let listed = self.records.all()?;
        let news = Vec::from_iter(held.into_iter().filter_map(|record| {
            let own = listed.get(&record.key());
            let renew = match self.evidence(now, record, own, terms.as_ref()) {
                Evidence::Lasting => true,
                Evidence::Limited => false,
                Evidence::Awaited if own.is_some_and(Issued::is_lasting) => false,
                Evidence::Missing if own.is_some() => false,
                Evidence::Awaited | Evidence::Missing => return None,
            };
            let new = Issued::new(record.clone(), renew);
            own.is_none_or(|own| new.replaces(own)).then_some(new)
        }));
        if !news.is_empty() {
            self.remember(now, &news)?;
        }
        failure.map_or(Ok(()), Err)
    }

    fn evidence(
        self,
        now: WallMs,
        record: &Record,
        own: Option<&Issued>,
        terms: Option<&Listed>,
    ) -> Evidence {
        if record.is_tombstone() {
            // A list that lacked the tombstone shows that outdated copies exist.
            return match own {
                Some(own) if own.record == *record && !own.renew => Evidence::Limited,
                _ => Evidence::Lasting,
            };
        }
        // The clock may be ahead, so the record's age alone must not end a listed membership.
        if record.retain_until() <= now && !own.is_some_and(Issued::is_lasting) {
            return Evidence::Missing;
        }
        if own.is_some_and(|own| own.is_renewed_by(record)) {
            return Evidence::Lasting;
        }
        let Some(terms) = terms else {
            return Evidence::Missing;
        };
        let Some(node) = member(record) else {
            return Evidence::Limited;
        };
        let term = terms.get(&self.key_of(&Subject::Term(node)));
        let term = term.and_then(|it| Some((it.record.version(), it.record.term()?.lasting)));
        let is_fresh = now.since(record.issued_at()) <= TERM_DELAY_MS && !is_in_future(now, record);
        let lasts = match term {
            Some((version, lasting)) if version >= record.version() => lasting,
            _ if is_fresh => return Evidence::Awaited,
            Some((version, lasting)) => lasting && is_repair(record, version),
            None => false,
        };
        match lasts && has_full_life(record) {
            true => Evidence::Lasting,
            false => Evidence::Limited,
        }
    }
}
