//! Decides what a node may do with a *pass*, a short-lived permission to read without being a
//! member (WIRE.md section 16.3). Everything else is refused.
//!
//! A pass is signed by an *inviter*, a member whose *term* (its record of name and times) allows
//! that. The pass counts only while it, the inviter's term and the inviter's membership are all
//! valid. Its holder may subscribe to its own inbox for calls, and to filters that the pass, the
//! inviter's term and the station's rules for the inviter all allow. It may publish only calls that
//! ask a *distributor*, the key service, for decryption keys. It may ask who is online (presence)
//! if the pass names that, and the inviter may ask.

use alloc::string::String;

use super::{Access, Evidence, Own, Wanted};
use crate::call::{self, Message};
use crate::code::{PublishRefusal, SubscribeRefusal};
use crate::distributor::{Procedure, org_of};
use crate::pass::{Pass, names_presence};
use crate::record::{self, Inviter, Statement, Subject};
use crate::station::records::holders::{HeldPass, Holder};
use crate::wire::{Body, Publication};
use crate::{NodeId, RealmId, topic};

impl Access {
    /// What a pass's inviter may pass on, if the pass counts now.
    pub(in super::super) fn authority<'a>(
        &mut self,
        evidence: &Evidence<'a>,
        held: &HeldPass,
    ) -> Option<&'a Inviter> {
        let (now, table) = (evidence.now, evidence.table?);
        let (realm, inviter) = (held.pass.contents().realm, held.pass.inviter());
        let realm_key = self.realm_key(&realm)?;
        let live = |subject: Subject| {
            let slot = record::slot(&subject.key(realm, realm_key), realm_key);
            table.valid_until(now, &slot).and_then(|_| table.get(&slot))
        };
        let (term, member) = (Subject::Term(inviter), Subject::Member(inviter));
        let authority = held.pass.authority(now.wall, live(term)?, live(member)?)?;
        let (rules, mut judge) = self.judge(evidence, realm);
        // The endorsement also schedules a check for the end of the membership.
        let counts = now.mono < held.ends
            && judge.is_endorsed(None, inviter)
            && judge.is_among(rules.admission(&realm), inviter);
        counts.then_some(authority)
    }

    /// A link's pass with its authority, if the pass counts in this realm now.
    pub(in super::super) fn pass_for<'a, 'h>(
        &mut self,
        evidence: &Evidence<'a>,
        holder: &'h Holder,
        realm: RealmId,
    ) -> Option<(&'h Pass, &'a Inviter)> {
        let held = holder.held.as_ref()?;
        (held.pass.contents().realm == realm).then_some(())?;
        Some((&held.pass, self.authority(evidence, held)?))
    }

    pub(in super::super) fn check_holder_subscribe(
        &mut self,
        evidence: &Evidence<'_>,
        holder: &Holder,
        wanted: Wanted<'_>,
    ) -> Result<(), SubscribeRefusal> {
        let Wanted { realm, filter, .. } = wanted;
        let found = self.pass_for(evidence, holder, realm);
        let (pass, inviter) = found.ok_or(SubscribeRefusal::NotAllowed)?;
        let is_read = |own: &String| topic::covers(own, filter);
        let is_within = call::is_inbox(filter) && call::may_subscribe(pass.contents().node, filter)
            || pass.contents().read.iter().any(is_read) && inviter.covers(filter);
        match is_within && !wanted.has_tallies {
            true => self.check_reader(evidence, pass.inviter(), wanted, Own::Nobody),
            false => Err(SubscribeRefusal::NotPermitted),
        }
    }

    pub(in super::super) fn check_holder_presence(
        &mut self,
        evidence: &Evidence<'_>,
        holder: &Holder,
        realm: RealmId,
    ) -> Result<(), SubscribeRefusal> {
        let found = self.pass_for(evidence, holder, realm);
        let (pass, _) = found.ok_or(SubscribeRefusal::NotAllowed)?;
        let mut filters = pass.contents().read.iter();
        match filters.any(|filter| names_presence(filter, realm)) {
            true => self.check_presence(evidence, pass.inviter(), realm),
            false => Err(SubscribeRefusal::NotPermitted),
        }
    }

    pub(in super::super) fn check_holder_publish(
        &mut self,
        evidence: &Evidence<'_>,
        holder: &Holder,
        publication: &Publication<'_>,
    ) -> Result<(), PublishRefusal> {
        let found = self.pass_for(evidence, holder, publication.realm);
        let (pass, inviter) = found.ok_or(PublishRefusal::NotAllowed)?;
        let is_pull = org_of(inviter.group())
            .zip(call::target(publication.topic))
            .is_some_and(|(org, target)| {
                publication.publisher == pass.contents().node
                    && asks_for_keys(publication, org)
                    && self.is_distributor(evidence, publication.realm, org, target)
            });
        is_pull.then_some(()).ok_or(PublishRefusal::NotPermitted)
    }

    fn is_distributor(
        &mut self,
        evidence: &Evidence<'_>,
        realm: RealmId,
        org: &str,
        node: NodeId,
    ) -> bool {
        let (_, judge) = self.judge(evidence, realm);
        judge.delegation(org, node).is_some_and(|(record, _)| {
            matches!(
                record.statement(),
                Statement::Delegation {
                    distributor: true,
                    ..
                }
            )
        })
    }
}

/// Whether a publication asks for a target's public key, or calls a distributor's procedure.
fn asks_for_keys(publication: &Publication<'_>, org: &str) -> bool {
    let (Body::Payload(payload), true) = (publication.body, publication.one) else {
        return false;
    };
    match Message::decode(payload) {
        Some(Message::KeyRequest { .. }) => true,
        Some(Message::Request { procedure, .. }) => [Procedure::Keys, Procedure::History]
            .iter()
            .any(|known| known.name(org) == procedure),
        _ => false,
    }
}
