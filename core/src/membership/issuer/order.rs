//! Carries out an *order*: an operator's admissions, delegations or revocations.
//!
//! `Issuer::order` signs one membership record for each subject, with a version above the one in
//! the key's *list*, which is the driver's store of what the key has signed. `Pending::send` then
//! submits the records to the stations, followed by the members' *terms*, which record when each
//! was a member. If a station holds a newer record, called a *successor*, the issuer signs once
//! more with a version above it.
//!
//! An order that only revokes is listed before it is sent, so that the periodic renewal stops
//! extending the old records even if no station answers. It is sent even if the list cannot be
//! saved. For other orders, `Delivery` says when they are listed. The `Report` has the stations'
//! answers.

use alloc::vec;
use alloc::vec::Vec;

use super::submission::in_effect;
use super::term_change::TermChange;
use super::{Issued, Issuer, Job, List, Refusal, SentTerms, Step, Submitted, TermNotes, versions};
use crate::collections::btree::BTreeSet;
use crate::record::{Record, RecordDraft, Statement, Subject};
use crate::{Duration, WallMs};

/// What an operator wants the key to state.
#[derive(Clone, Debug, Default)]
pub struct Order {
    /// Only the first statement about each subject counts.
    pub statements: Vec<Statement>,
    /// With a life, the records are not renewable.
    pub life: Option<Duration>,
    /// What the members' terms say beyond their records.
    pub notes: TermNotes,
    /// Whether the renewal repeats the tombstones of all but guests. An older copy of the list
    /// could otherwise restore a member once the stations have forgotten its tombstone.
    pub renews_tombstones: bool,
    /// Whether a member's name may be given again. The test bed thus plays an issuer that has lost
    /// that member in a restore.
    pub allows_namesakes: bool,
    /// When the records enter the list. Tombstones always do so at once.
    pub delivery: Delivery,
}

/// When the records of an [`Order`] enter the list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Delivery {
    /// Each record is listed once a station has applied it.
    #[default]
    SendFirst,
    /// The records are listed before they are sent, so the renewal completes an interrupted order.
    /// They go out in the order of their keys, in which a station stores many of them fastest.
    SaveFirst,
    /// The records are listed at once, and the driver does not send them.
    Offline,
}

/// What has become of an order or an extension.
#[derive(Debug)]
pub struct Report<E> {
    /// The records that were sent.
    pub submitted: Vec<Submitted>,
    /// How many records were not sent, because the driver stopped.
    pub unsent: usize,
    /// What became of the terms.
    pub terms: SentTerms<E>,
    /// Why the list lacks the records.
    pub unsaved: Option<E>,
}

/// An order whose records are signed, but not yet sent.
#[derive(Debug)]
pub struct Pending<'a, L: List<Error = E>, E> {
    /// The revoked subjects that the list did not have, perhaps because of a typing error.
    pub unknown: Vec<Subject>,
    /// Whether a new record takes the place of a listed tombstone.
    pub readmits: bool,
    /// Why a revocation is not listed. It should go out all the same.
    pub unsaved: Option<E>,
    issuer: Issuer<'a, L>,
    all: Vec<Issued>,
    life: Option<Duration>,
    delivery: Delivery,
    terms: TermChange<'a, L, E>,
    saved_terms: Vec<Record>,
}

impl<'a, L: List> Issuer<'a, L> {
    /// Signs the records of an order, and lists those that must not wait for a station.
    pub fn order(self, now: WallMs, order: Order) -> Result<Pending<'a, L, L::Error>, L::Error> {
        let is_theft = order.notes.stolen_at.is_some();
        if !order.allows_namesakes {
            self.check_names(now, &order.notes)?;
        }
        let terms = TermChange::new(self, &order.statements, order.notes)?;
        let subjects = Vec::from_iter(order.statements.iter().map(Statement::subject));
        let listed = self.records.about(&subjects)?;
        let (mut seen, mut all, mut unknown) = (BTreeSet::new(), Vec::new(), Vec::new());
        for (statement, subject) in order.statements.into_iter().zip(subjects) {
            let key = self.key_of(&subject);
            if !seen.insert(key) {
                continue;
            }
            let old = listed.get(&key);
            let previous = (old.map(|old| old.record.version())).max(terms.version(&subject));
            let record = self.sign_after(now, statement, order.life, previous)?;
            let was_guest = old.is_some_and(|old| !old.renew && !old.record.is_tombstone());
            let renew = match record.is_tombstone() {
                true => is_theft || order.renews_tombstones && !was_guest,
                false => order.life.is_none(),
            };
            if record.is_tombstone() && old.is_none() {
                unknown.push(subject);
            }
            all.push(Issued::new(record, renew));
        }
        let readmits = all.iter().any(|new| {
            let old = listed.get(&new.record.key());
            !new.record.is_tombstone() && old.is_some_and(|old| old.record.is_tombstone())
        });
        let mut pending = Pending {
            unknown,
            readmits,
            unsaved: None,
            issuer: self,
            all,
            life: order.life,
            delivery: order.delivery,
            terms,
            saved_terms: Vec::new(),
        };
        // A revocation stops the renewals even if no station answers. Other records go out only
        // after a write has proved that they can be listed.
        if pending.revokes() || order.delivery == Delivery::Offline {
            pending.save(now)?;
        } else if order.delivery == Delivery::SendFirst {
            self.records.check()?;
        }
        Ok(pending)
    }

    /// Fails if the lists show that a node cannot have the name that the notes give it.
    fn check_names(self, now: WallMs, notes: &TermNotes) -> Result<(), L::Error> {
        if notes.names.is_empty() {
            return Ok(());
        }
        let (nodes, given): (Vec<_>, Vec<_>) = (notes.names.iter())
            .map(|(node, name)| (*node, name.as_str()))
            .unzip();
        let mut names = self.names(now, &given, &nodes, &[])?;
        for (node, name) in nodes.into_iter().zip(given) {
            names.invite(Some(node), Some(name))?;
        }
        Ok(())
    }

    /// The order that keeps one of the realm's own services endorsed, if the renewal alone would
    /// not. A revocation by the operator stands.
    pub fn endorsement(self, now: WallMs, statement: Statement) -> Result<Option<Order>, L::Error> {
        let listed = self.listed(&statement.subject())?;
        let is_needed = listed.is_none_or(|it| it.is_too_old(now) || it.is_abandoned(now));
        Ok(is_needed.then(|| Order {
            statements: vec![statement],
            delivery: Delivery::Offline,
            ..Order::default()
        }))
    }

    /// Signs a statement with a version above `previous`.
    pub(super) fn sign_after(
        self,
        now: WallMs,
        statement: Statement,
        life: Option<Duration>,
        previous: Option<u64>,
    ) -> Result<Record, Refusal> {
        let subject = statement.subject();
        let mut draft = RecordDraft::new(self.realm, statement, now);
        draft.version = versions::after(now, previous, &draft.statement);
        if let Some(life) = life {
            if life.as_secs() == 0 || life > Duration::from_millis(subject.max_life_ms()) {
                return Err(Refusal::Life(subject));
            }
            draft.expires_at = now.saturating_add(life.as_millis() as u64);
        }
        self.sign(&draft)
    }
}

impl<'a, L: List<Error = E>, E: From<Refusal> + 'a> Pending<'a, L, E> {
    /// Whether the order has only tombstones.
    pub fn revokes(&self) -> bool {
        self.all.iter().all(|issued| issued.record.is_tombstone())
    }

    /// The signed records, followed by the terms that are listed so far.
    pub fn records(&self) -> impl Iterator<Item = &Record> {
        (self.all.iter().map(|issued| &issued.record)).chain(&self.saved_terms)
    }

    /// Why the terms are not listed.
    pub fn unsaved_terms(&self) -> Option<&E> {
        self.terms.failure.as_ref()
    }

    /// Sends the records and then their terms. It fails if a station knows that an admitted key was
    /// stolen, or has another name.
    pub fn send(mut self, now: WallMs) -> Job<'a, Report<E>, L> {
        if self.revokes() {
            return self.submit(now);
        }
        Step::find(self.terms.keys(), move |now, found| {
            self.terms.check_admissions(found)?;
            self.follow_terms(now)?;
            if self.delivery == Delivery::SaveFirst {
                self.save(now)?;
                self.all.sort_by_key(|issued| issued.record.key());
            }
            self.submit(now)
        })
    }

    /// Signs a record again if its term shows a version that the list did not know. Two orders with
    /// one version would pass for renewals of each other.
    fn follow_terms(&mut self, now: WallMs) -> Result<(), Refusal> {
        for Issued { record, .. } in &mut self.all {
            let previous = self.terms.version(&record.statement().subject());
            if previous >= Some(record.version()) {
                let statement = record.statement().clone();
                *record = self
                    .issuer
                    .sign_after(now, statement, self.life, previous)?;
            }
        }
        Ok(())
    }

    fn submit(self, now: WallMs) -> Job<'a, Report<E>, L> {
        let submission = Issuer::<L>::submit(self.all.clone())?;
        submission.then(now, |now, submitted| {
            self.override_successors(now, submitted)
        })
    }

    /// Another host with this key, whose clock is ahead, may have used a greater version. The order
    /// is the later one, so its record is signed again above that version.
    fn override_successors(
        self,
        now: WallMs,
        mut submitted: Vec<Submitted>,
    ) -> Job<'a, Report<E>, L> {
        let mut again = Vec::new();
        for refused in &mut submitted {
            if let Some(held) = &refused.successor {
                let statement = refused.issued.record.statement().clone();
                let previous = Some(held.version());
                let record = self
                    .issuer
                    .sign_after(now, statement, self.life, previous)?;
                refused.issued.record = record.clone();
                again.push(record);
            }
        }
        Step::submit(again, move |now, answers| {
            let refused = submitted.iter_mut().filter(|it| it.successor.is_some());
            for (refused, answers) in refused.zip(answers) {
                (refused.answers, refused.successor) = (answers, None);
            }
            self.finish(now, submitted)
        })
    }

    fn finish(self, now: WallMs, submitted: Vec<Submitted>) -> Job<'a, Report<E>, L> {
        let applied = in_effect(&submitted);
        let unsaved = (self.unsaved).or_else(|| self.issuer.remember(now, &applied).err());
        let unsent = self.all.len() - submitted.len();
        self.terms.send(now, &applied)?.then(now, move |_, terms| {
            Ok(Step::Done(Report {
                submitted,
                unsent,
                terms,
                unsaved,
            }))
        })
    }

    /// Lists the records and their terms. A failure does not stop a revocation.
    fn save(&mut self, now: WallMs) -> Result<(), E> {
        match self.issuer.remember(now, &self.all) {
            Err(failure) if self.revokes() => self.unsaved = Some(failure),
            saved => saved?,
        }
        self.saved_terms = self.terms.save(now, &self.all);
        Ok(())
    }
}
