//! Keeps the terms of a realm's key in step with its records, and alive while facts need them.

use std::collections::BTreeMap;

use tidings::record::{Record, Statement, Subject, Term, TermDraft};
use tidings::{NodeId, WallMs};

use super::confirmed::Confirmed;
use super::issue;
use super::issued::Issued;
use super::issuer::Issuer;
use super::stations::Stations;
use super::terms::{self, Terms, is_due, member};
use crate::settings::node_args::NodeArgs;
use crate::startup::node;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format;
use crate::terminal::stderr::log;
use crate::values::names::Names;

#[derive(Default)]
pub(super) struct TermRenewal {
    /// Links with the issuer's own key, to which the stations give its terms.
    stations: Option<Stations>,
    confirmed: Confirmed,
    has_warned: bool,
}

impl TermRenewal {
    /// Serves the issuer's terms, if it has any. No fact is left from before `horizon`.
    pub(super) async fn round(
        &mut self,
        issuer: &Issuer,
        node: &NodeArgs,
        names: &Names,
        horizon: WallMs,
    ) -> Result<Exit, Failure> {
        let Some(terms) = Terms::of(issuer) else {
            return Ok(Exit::Done);
        };
        let stations = match &mut self.stations {
            Some(stations) => stations,
            none => none.insert(Stations::start(Stations::for_issuer(issuer, node.clone()))?),
        };
        stations.reconnect().await?;
        self.confirmed.begin_round(stations);

        let now = WallMs::new(format::now());
        let has_ended = |record: &Record| {
            record.retain_until() <= now
                && record.term().is_some_and(|term| !is_needed(term, horizon))
        };
        let (mut drafts, mut must_prune) = (Vec::new(), false);
        for (listed, mut draft) in current(issuer, terms)?.into_values() {
            if draft.term.name.is_none() {
                let name = names.get(draft.term.node);
                terms::name(&mut draft, name);
            }
            let is_settled = listed.as_ref().is_some_and(|listed| {
                (listed.term(), listed.version()) == (Some(&draft.term), draft.version)
                    && self.confirmed.contains(listed)
                    && !is_due(listed, now)
            });
            if !is_needed(&draft.term, horizon) {
                must_prune |= listed.as_ref().is_some_and(has_ended);
            } else if !is_settled {
                drafts.push(draft);
            }
        }
        let (mut sent, saved) = terms.send(stations, drafts).await?;
        sent.is_unsupported &= !self.has_warned;
        self.has_warned |= sent.is_unsupported;
        let exit = sent
            .report()
            .max(revoke_stolen(issuer, stations, &sent.settled).await?);
        for term in sent.settled {
            self.confirmed.insert(term);
        }
        saved?;
        if must_prune {
            terms.forget(has_ended)?;
        }
        Ok(exit)
    }

    pub(super) async fn close(self) {
        if let Some(stations) = self.stations {
            node::close(&stations.node).await;
        }
    }
}

/// Each node's listed term, if any, and the term that its listed record leads to.
fn current(
    issuer: &Issuer,
    terms: Terms<'_>,
) -> Result<BTreeMap<NodeId, (Option<Record>, TermDraft)>, Failure> {
    let listed = terms.all()?.into_values().filter_map(|listed| {
        let draft = TermDraft::of(&listed.record)?;
        Some((draft.term.node, (Some(listed.record), draft)))
    });
    let mut all = BTreeMap::from_iter(listed);
    for issued in issuer.issued()?.into_values() {
        // Such a record may be a lasting one from another host, whose term is still on its way.
        let is_ambiguous = issued.may_be_renewed_elsewhere();
        if let Some(node) = member(&issued.record).filter(|_| !is_ambiguous) {
            let (_, draft) = all
                .entry(node)
                .or_insert_with(|| (None, TermDraft::new(node)));
            draft.reflect(&issued.record, issued.renew);
        }
    }
    Ok(all)
}

/// A theft stays on record for good, because exports outlive the log.
fn is_needed(term: &Term, horizon: WallMs) -> bool {
    term.stolen_at.is_some() || term.spans.last().is_some_and(|span| horizon <= span.end)
}

/// Revokes the stolen keys that an outdated list, or a release without terms, has admitted.
async fn revoke_stolen(
    issuer: &Issuer,
    stations: &Stations,
    terms: &[Record],
) -> Result<Exit, Failure> {
    let mut exit = Exit::Done;
    for term in terms.iter().filter_map(Record::term) {
        let subject = Subject::Member(term.node);
        if term.stolen_at.is_some()
            && let Some(listed) = issuer.listed(&subject)?
            && !listed.record.is_tombstone()
        {
            log(format_args!(
                "revoking {} again, because its key was stolen",
                term.node
            ));
            let after = Some(listed.record.version());
            let tombstone = issue::sign(issuer, Statement::Tombstone(subject), None, after)?;
            let answers = stations.put(&tombstone).await;
            exit = exit.max(stations.check("the revocation", &answers));
            issuer.remember(&[Issued::new(tombstone, true)])?;
        }
    }
    Ok(exit)
}
