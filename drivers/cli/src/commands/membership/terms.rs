//! Keeps the terms of a realm's key in its file and at the stations.
//!
//! [`TermDraft`] has the rules. A station replaces a term with any later one, so no term goes out
//! before it is merged with the one that the stations hold.

use std::collections::BTreeMap;

use futures_util::{StreamExt, stream};
use tidings::code::RecordRefusal;
use tidings::record::{Inviter, Query, Record, RecordError, Subject, Term, TermDraft};
use tidings::{NodeId, WallMs};

use super::issued::{Issued, Listed};
use super::issuer::Issuer;
use super::list::Contents;
use super::stations::{Answers, Stations, WINDOW};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format::{self, count};
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;

/// What a term says beyond its node's record.
#[derive(Clone, Debug, Default)]
pub(crate) struct TermNotes {
    pub(crate) name: Option<String>,
    pub(crate) stolen_at: Option<WallMs>,
    pub(crate) inviter: Option<Inviter>,
}

/// The terms of an issuer that has the file `KEY.terms`.
#[derive(Clone, Copy)]
pub(crate) struct Terms<'a>(&'a Issuer);

/// What became of the terms that were to be sent.
#[derive(Default)]
pub(super) struct Sent {
    /// The terms that need not be sent again over the same links.
    pub(super) settled: Vec<Record>,
    /// The number of the other terms, for each cause.
    failed: BTreeMap<String, u64>,
    /// Whether a term stayed unsent because no station knows terms.
    pub(super) is_unsupported: bool,
}

impl<'a> Terms<'a> {
    pub(crate) fn of(issuer: &'a Issuer) -> Option<Self> {
        issuer.has_terms().then_some(Self(issuer))
    }

    /// Creates the file, unless it exists. Nothing records when the present members were first
    /// admitted, so their terms start at time 0.
    pub(crate) fn enable(
        issuer: &'a Issuer,
        names: &BTreeMap<NodeId, String>,
    ) -> Result<(), Failure> {
        if issuer.org().is_some() || issuer.has_terms() {
            return Ok(());
        }
        let (now, mut terms) = (WallMs::new(format::now()), Vec::new());
        for issued in issuer.issued()?.into_values() {
            if let Some(node) = member(&issued.record).filter(|_| issued.lasts(now)) {
                let mut draft = TermDraft::new(node);
                draft.reflect(&issued.record, issued.renew);
                name(&mut draft, names.get(&node).cloned());
                if let Some(span) = draft.term.spans.first_mut() {
                    span.start = WallMs::new(0);
                    let term = issuer.sign(&draft.to_record(issuer.realm(), now))?;
                    terms.push(Issued::new(term, true));
                }
            }
        }
        issuer.terms.create(&terms)
    }

    /// Reads all terms.
    pub(crate) fn all(self) -> Result<Listed, Failure> {
        self.0.terms.read(Contents::all)
    }

    /// The nodes that have had this name, in the order of their last changes.
    pub(crate) fn named(self, name: &str) -> Result<Vec<NodeId>, Failure> {
        let mut terms = self.0.terms.read(|list| list.named(name))?;
        terms.sort_by_key(Record::version);
        Ok(terms
            .iter()
            .filter_map(|term| Some(term.term()?.node))
            .collect())
    }

    /// The name of each node that has one.
    pub(crate) fn names(self) -> Result<BTreeMap<NodeId, String>, Failure> {
        self.each(|term| term.name.clone())
    }

    /// What each inviter may pass on.
    pub(crate) fn inviters(self) -> Result<BTreeMap<NodeId, Inviter>, Failure> {
        self.each(|term| term.inviter.clone())
    }

    /// One part of each term that has it.
    fn each<T>(self, part: fn(&Term) -> Option<T>) -> Result<BTreeMap<NodeId, T>, Failure> {
        let with_node = |listed: Issued| {
            let term = listed.record.term()?;
            Some((term.node, part(term)?))
        };
        Ok(self.all()?.into_values().filter_map(with_node).collect())
    }

    /// Returns each node's listed term, which also reflects its listed record. A release without
    /// terms may have issued that record.
    pub(super) fn drafts(self, nodes: &[NodeId]) -> Result<Vec<TermDraft>, Failure> {
        let about = |subject: fn(NodeId) -> Subject| {
            let subjects = Vec::from_iter(nodes.iter().copied().map(subject));
            move |list: &Contents| list.about(&subjects)
        };
        let terms = self.0.terms.read(about(Subject::Term))?;
        let records = self.0.records.read(about(Subject::Member))?;
        let draft = |&node: &NodeId| {
            let term = terms.get(&self.0.key_of(&Subject::Term(node)));
            let term = term.and_then(|listed| TermDraft::of(&listed.record));
            let mut draft = term.unwrap_or_else(|| TermDraft::new(node));
            if let Some(listed) = records.get(&self.0.key_of(&Subject::Member(node))) {
                draft.reflect(&listed.record, listed.renew);
            }
            draft
        };
        Ok(nodes.iter().map(draft).collect())
    }

    /// Fails if a node's key is known to be stolen.
    pub(crate) fn check_admissible(self, node: NodeId) -> Result<(), Failure> {
        self.drafts(&[node])?.iter().try_for_each(refuse_stolen)
    }

    /// Lists the terms, and leaves it to the renewal to send them. Returns them as signed.
    pub(super) fn save(self, drafts: &[TermDraft]) -> Result<Vec<Record>, Failure> {
        let wanted = Vec::from_iter(drafts.iter().map(|draft| (draft.clone(), None)));
        let (terms, saved) = self.store(&wanted)?;
        saved.map(|()| terms)
    }

    /// Lists what a station's own terms add to the listed ones, as after a restore.
    pub(super) fn adopt(self, held: Vec<Record>) -> Result<(), Failure> {
        let (listed, now) = (self.all()?, WallMs::new(format::now()));
        let is_news = |held: &Record| {
            let own = listed.get(&held.key());
            now < held.retain_until() && own.is_none_or(|own| held.supersedes(&own.record))
        };
        let news = held.into_iter().filter(is_news);
        let wanted =
            Vec::from_iter(news.filter_map(|held| Some((TermDraft::of(&held)?, Some(held)))));
        self.store(&wanted)?.1
    }

    /// Removes the terms that have ended.
    pub(super) fn forget(self, has_ended: impl Fn(&Record) -> bool) -> Result<(), Failure> {
        let prune = |list: &mut Contents| list.prune(|term, _| has_ended(term));
        self.0.terms.update(prune)
    }

    /// Asks the stations for a node's term. Their link must have the issuer's key.
    pub(super) async fn held(
        self,
        stations: &Stations,
        node: NodeId,
    ) -> Result<Option<Record>, RecordError> {
        let query = Query::Key(self.0.key_of(&Subject::Term(node)));
        Ok(stations.node.find_records(query).await?.pop())
    }

    /// Merges the terms with those of the stations, lists the results and submits them.
    ///
    /// A term that cannot be listed still goes out. The second result says so.
    pub(super) async fn send(
        self,
        stations: &Stations,
        drafts: Vec<TermDraft>,
    ) -> Result<(Sent, Result<(), Failure>), Failure> {
        let drafts = drafts.into_iter().take_while(|_| !Shutdown::is_requested());
        let look_up = |draft: TermDraft| async {
            let held = self.held(stations, draft.term.node).await;
            (draft, held)
        };
        let mut found = stream::iter(drafts).map(look_up).buffered(WINDOW);
        let (mut sent, mut wanted, mut unread) = (Sent::default(), Vec::new(), Vec::new());
        while let Some((draft, held)) = found.next().await {
            match held {
                Ok(held) => wanted.push((draft, held)),
                Err(error) => {
                    sent.count_failure(format!("no station said what it holds: {error}"));
                    unread.push(draft);
                }
            }
        }
        let (terms, saved) = self.store(&wanted)?;
        let saved_unread = self.save(&unread).map(drop);
        let answers = stations.put_all(terms.iter()).await;
        for (term, answers) in terms.into_iter().zip(answers) {
            sent.note(stations, term, &answers);
        }
        Ok((sent, saved.and(saved_unread)))
    }

    /// Merges each draft with the listed term and with the stations' one, and lists the results.
    fn store(
        self,
        wanted: &[(TermDraft, Option<Record>)],
    ) -> Result<(Vec<Record>, Result<(), Failure>), Failure> {
        if wanted.is_empty() {
            return Ok((Vec::new(), Ok(())));
        }
        let subjects = wanted
            .iter()
            .map(|(draft, _)| Subject::Term(draft.term.node));
        let subjects = Vec::from_iter(subjects);
        let sign_all = |list: &Contents| {
            let listed = list.about(&subjects)?;
            let sign = |((draft, held), subject): (&(TermDraft, Option<Record>), _)| {
                let own = listed.get(&self.0.key_of(subject)).map(|own| &own.record);
                self.sign(draft.clone(), [own, held.as_ref()]).transpose()
            };
            let terms = wanted.iter().zip(&subjects).filter_map(sign);
            terms.collect::<Result<Vec<_>, _>>()
        };
        let mut signed = None;
        let saved = self.0.terms.update(|list| {
            let terms = signed.insert(sign_all(list)?).iter();
            list.add(&Vec::from_iter(
                terms.map(|term| Issued::new(term.clone(), true)),
            ))
        });
        // On a full disk, even the lock may fail.
        let terms = signed.map_or_else(|| self.0.terms.read(sign_all), Ok)?;
        Ok((terms, saved))
    }

    /// Returns a term that has all that the draft and the `known` terms say, and that yields to
    /// none of those. Returns `None` for a node that has never been a member.
    fn sign(
        self,
        mut draft: TermDraft,
        known: [Option<&Record>; 2],
    ) -> Result<Option<Record>, Failure> {
        let (known, now) = (known.into_iter().flatten(), WallMs::new(format::now()));
        for other in known.clone().filter_map(TermDraft::of) {
            draft.merge(&other);
        }
        let mut record = draft.to_record(self.0.realm(), now);
        match known.reduce(|a, b| if b.supersedes(a) { b } else { a }) {
            None if is_blank(&draft.term) => return Ok(None),
            Some(best) if best.version() == draft.version => {
                if best.term() == Some(&draft.term) && !is_due(best, now) {
                    return Ok(Some(best.clone()));
                }
                // At the same version, the later date wins.
                match best.check_time(now) {
                    Err(RecordRefusal::NotYetValid) => record.version += 1,
                    _ => record.issued_at = now.max(best.issued_at().saturating_add(1)),
                }
            }
            _ => {}
        }
        self.0.sign(&record).map(Some)
    }
}

impl Sent {
    fn note(&mut self, stations: &Stations, term: Record, answers: &Answers) {
        let is_stored = answers.stored() > 0;
        let mut is_settled = true;
        for (address, error) in stations.failures(answers) {
            if error == RecordError::NoTerms {
                self.is_unsupported |= !is_stored;
            } else {
                is_settled = false;
                self.count_failure(format!("{address} answers: {error}"));
            }
        }
        self.settled.extend(is_settled.then_some(term));
    }

    fn count_failure(&mut self, cause: String) {
        *self.failed.entry(cause).or_default() += 1;
    }

    /// Logs one line for each cause of failure, and returns the exit code.
    pub(super) fn report(&self) -> Exit {
        for (cause, terms) in &self.failed {
            match terms {
                1 => log(format_args!("cannot store a term, because {cause}")),
                _ => log(format_args!(
                    "cannot store {} terms, because {cause}",
                    count(*terms)
                )),
            }
        }
        if self.is_unsupported {
            log(
                "warning: no connected station supports terms, so --from invited works like --from members. upgrade the stations",
            );
        }
        match self.failed.is_empty() {
            true => Exit::Done,
            false => Exit::Refused,
        }
    }
}

/// The node whose membership a record grants or withdraws.
pub(crate) fn member(record: &Record) -> Option<NodeId> {
    match record.statement().subject() {
        Subject::Member(node) => Some(node),
        _ => None,
    }
}

/// Whether a record has passed a third of its life, or lies in the future.
pub(super) fn is_due(record: &Record, now: WallMs) -> bool {
    record.check_time(now) == Err(RecordRefusal::NotYetValid)
        || now.since(record.issued_at()) >= record.expires_at().since(record.issued_at()) / 3
}

/// Whether a term has nothing to say.
fn is_blank(term: &Term) -> bool {
    term.spans.is_empty() && term.stolen_at.is_none()
}

/// Sets the name, if there is one that a term can carry.
pub(super) fn name(draft: &mut TermDraft, name: Option<String>) {
    let name = name.filter(|name| Term::is_name(name));
    draft.term.name = name.or_else(|| draft.term.name.take());
}

pub(super) fn refuse_stolen(draft: &TermDraft) -> Result<(), Failure> {
    match draft.term.stolen_at {
        None => Ok(()),
        Some(_) => Err(Failure::usage(format!(
            "cannot admit {}: its key was revoked as stolen. give its owner a new key",
            draft.term.node
        ))),
    }
}
