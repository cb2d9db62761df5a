use alloc::vec;

use super::*;
use crate::Seed;
use crate::base::rng::Rng;
use crate::code::SourceRefusal::{OutsideTerm, Stolen};
use crate::crypto::SecretKey;

const DAY: u64 = 86_400_000;
const NODE: NodeId = NodeId::new([2; 32]);

fn day(number: u64) -> WallMs {
    WallMs::new(number * DAY)
}

fn realm() -> RealmId {
    RealmId::of_name("io.example")
}

fn sign(draft: &RecordDraft) -> Record {
    draft.sign(&SecretKey::from_seed([1; 32])).unwrap()
}

fn admission(at: u64, days: u64) -> Record {
    let mut draft = RecordDraft::new(realm(), Statement::Member { node: NODE }, day(at));
    draft.expires_at = day(at + days);
    sign(&draft)
}

fn tombstone(at: u64) -> Record {
    let statement = Statement::Tombstone(Subject::Member(NODE));
    sign(&RecordDraft::new(realm(), statement, day(at)))
}

#[derive(Clone, Copy, Debug)]
enum Event {
    Invite,
    /// An invitation for so many days.
    Guest(u64),
    Renew,
    Revoke,
    /// A revocation that reports a theft on this day.
    Theft(u64),
}

use Event::{Guest, Invite, Renew, Revoke, Theft};

impl Event {
    fn draw(rng: &mut Rng, today: u64) -> Self {
        match rng.below(40) {
            0..10 => Invite,
            10..20 => Guest(rng.between(1, 12)),
            20..30 => Renew,
            30..39 => Revoke,
            _ => Theft(rng.below(today + 1)),
        }
    }

    /// Changes a draft as its issuer does.
    fn apply(self, draft: &mut TermDraft, today: u64) {
        match self {
            Invite => draft.reflect(&admission(today, 30), true),
            Guest(days) => draft.reflect(&admission(today, days), false),
            Renew => {
                let held = admission(draft.version / DAY, 30);
                draft.reflect(&sign(&held.renewal(day(today))), true);
            }
            Revoke => draft.reflect(&tombstone(today), false),
            Theft(since) => {
                draft.mark_stolen(day(since));
                Revoke.apply(draft, today);
            }
        }
    }
}

fn then(draft: &TermDraft, events: &[(u64, Event)]) -> TermDraft {
    let mut draft = draft.clone();
    for (today, event) in events {
        event.apply(&mut draft, *today);
    }
    draft
}

fn after(events: &[(u64, Event)]) -> TermDraft {
    then(&TermDraft::new(NODE), events)
}

fn days(draft: &TermDraft) -> Vec<(u64, u64)> {
    let in_days = |span: &Range<WallMs>| (span.start.as_millis() / DAY, span.end.as_millis() / DAY);
    draft.term.spans.iter().map(in_days).collect()
}

/// Also checks that the order does not matter, that a repetition changes nothing, and that the
/// result can be signed.
#[track_caller]
fn merged(one: &TermDraft, other: &TermDraft) -> TermDraft {
    let merge = |one: &TermDraft, other| {
        let mut draft = one.clone();
        draft.merge(other);
        draft
    };
    let both = merge(one, other);
    assert_eq!(merge(other, one), both);
    assert_eq!(merge(&both, &both), both);
    assert!(both.term.is_valid(), "{both:?}");
    both
}

#[test]
fn a_membership_opens_a_span_a_renewal_extends_it_and_a_tombstone_closes_it() {
    let member = after(&[(10, Invite), (25, Renew)]);
    assert_eq!(days(&member), [(10, 55)]);
    assert_eq!((member.version, member.term.lasting), (10 * DAY, true));
    let revoked = then(&member, &[(30, Revoke), (31, Renew)]);
    assert_eq!(days(&revoked), [(10, 30)]);
    assert_eq!((revoked.version, revoked.term.lasting), (30 * DAY, false));
    assert_eq!(days(&then(&revoked, &[(40, Invite)])), [(10, 30), (40, 70)]);
}

#[test]
fn a_renewal_does_not_extend_a_guest() {
    let guest = after(&[(10, Guest(2))]);
    assert_eq!(then(&guest, &[(11, Renew)]), guest);
}

#[test]
fn a_renewed_record_or_tombstone_counts_from_its_version() {
    let mut draft = TermDraft::new(NODE);
    draft.reflect(&sign(&admission(10, 30).renewal(day(20))), true);
    assert_eq!(days(&draft), [(10, 50)]);
    draft.reflect(&sign(&tombstone(25).renewal(day(40))), false);
    assert_eq!(days(&draft), [(10, 25)]);
}

#[test]
fn outdated_and_foreign_records_change_nothing() {
    let guest = after(&[(10, Guest(5))]);
    assert_eq!(then(&guest, &[(9, Revoke), (9, Invite)]), guest);
    let stranger = TermDraft::new(NodeId::new([3; 32]));
    assert_eq!(then(&stranger, &[(9, Invite), (12, Revoke)]), stranger);
    let mut draft = stranger.clone();
    draft.merge(&guest);
    assert_eq!(draft, stranger);
}

#[test]
fn a_theft_removes_later_spans_for_good() {
    let stolen = after(&[(10, Guest(5)), (20, Invite), (25, Theft(12))]);
    let later = then(&stolen, &[(30, Theft(14)), (35, Invite), (36, Renew)]);
    assert_eq!(days(&later), [(10, 12)]);
    assert_eq!(later.term, stolen.term);
    assert_eq!(later.term.check(day(12).saturating_sub(1)), Ok(()));
    assert_eq!(later.term.check(day(12)), Err(Stolen));
    assert_eq!(later.term.check(day(9)), Err(OutsideTerm));
}

#[test]
fn a_stale_host_that_renews_or_invites_again_cannot_undo_a_revocation() {
    let member = after(&[(10, Invite)]);
    let revoked = then(&member, &[(15, Revoke)]);
    assert_eq!(merged(&then(&member, &[(20, Renew)]), &revoked), revoked);

    let invited_again = then(&member, &[(20, Invite)]);
    let both = merged(&invited_again, &revoked);
    assert_eq!(days(&both), [(10, 15), (20, 50)]);
    assert!(both.term.lasting);

    // The stale host's copy now hides two revocations.
    let latest = then(&both, &[(25, Revoke), (30, Invite)]);
    assert_eq!(merged(&invited_again, &latest), latest);
}

#[test]
fn a_guests_extension_survives_a_merge() {
    let guest = after(&[(10, Guest(5))]);
    for at in [12, 15, 20] {
        let extended = then(&guest, &[(at, Guest(10))]);
        assert_eq!(days(&extended).last().unwrap().1, at + 10);
        assert_eq!(merged(&guest, &extended), extended);
    }
}

#[test]
fn an_admission_in_the_millisecond_of_a_revocation_survives_a_merge() {
    let revoked = after(&[(10, Invite), (15, Revoke)]);
    let mut record = admission(15, 30).renewal(day(15));
    record.version += 1;
    let mut draft = revoked.clone();
    draft.reflect(&sign(&record), true);
    let latest = then(&draft, &[(20, Revoke)]);
    assert_eq!(latest.term.check(day(18)), Ok(()));
    assert_eq!(merged(&revoked, &latest), latest);
}

#[test]
fn the_newer_term_gives_the_name_if_it_has_one() {
    let named = |at, name: Option<&str>| {
        let mut draft = after(&[(at, Invite)]);
        draft.term.name = name.map(Into::into);
        draft
    };
    for (newer, name) in [(Some("alice"), "alice"), (None, "bob")] {
        let both = merged(&named(10, Some("bob")), &named(11, newer));
        assert_eq!(both.term.name.as_deref(), Some(name));
    }
}

/// A guest who has come for one day, `visits` times. The sixth pause is the shortest.
fn regular_guest(visits: u64) -> TermDraft {
    let visit = |number| (1 + 4 * number - 2 * u64::from(number >= 6), Guest(1));
    after(&Vec::from_iter((0..visits).map(visit)))
}

#[test]
fn above_128_spans_the_shortest_pauses_close_and_the_term_still_fits_a_record() {
    let mut expected = days(&regular_guest(128));
    assert_eq!(expected[5..7], [(21, 22), (23, 24)]);
    expected.splice(5..7, [(21, 24)]);
    expected.push((511, 512));
    let mut draft = regular_guest(129);
    assert_eq!(days(&draft), expected);

    draft.term.name = Some("n".repeat(128));
    let signed = sign(&draft.to_record(realm(), day(600)));
    assert_eq!(TermDraft::of(&signed), Some(draft));
}

#[test]
fn an_old_copy_with_a_pause_that_has_been_closed_hides_no_visit() {
    let old = then(&regular_guest(6), &[(22, Revoke)]);
    let latest = regular_guest(129);
    assert_eq!(merged(&old, &latest), latest);
}

/// The days on which the node was a member, or is due to be one.
struct Calendar {
    is_member: Vec<bool>,
    /// The day of the latest invitation, while the issuer renews it.
    lasting_since: Option<usize>,
    stolen_on: Option<u64>,
}

impl Calendar {
    fn apply(&mut self, event: Event, today: usize) {
        let days = match event {
            Renew => {
                if let Some(since) = self.lasting_since {
                    self.is_member[since..today + 30].fill(true);
                }
                return;
            }
            Invite | Guest(_) if self.stolen_on.is_some() => return,
            Invite => 30,
            Guest(days) => days as usize,
            Revoke => 0,
            Theft(since) => {
                self.stolen_on = Some(since.min(self.stolen_on.unwrap_or(since)));
                self.is_member[since as usize..].fill(false);
                0
            }
        };
        self.lasting_since = matches!(event, Invite).then_some(today);
        self.is_member[today..].fill(false);
        self.is_member[today..today + days].fill(true);
    }
}

fn passes(draft: &TermDraft, number: u64) -> bool {
    let noon = day(number).saturating_add(DAY / 2);
    draft.term.check(noon).is_ok()
}

#[test]
fn an_issuer_that_merges_first_states_the_truth_whatever_copy_it_has() {
    for seed in 0..100 {
        let mut rng = Seed::new([seed; 32]).fork("terms");
        let mut calendar = Calendar {
            is_member: vec![false; 1000],
            lasting_since: None,
            stolen_on: None,
        };
        let (mut copies, mut today) = (vec![TermDraft::new(NODE)], 0);
        for _ in 0..20 {
            today += 1 + rng.below(8) + 35 * u64::from(rng.below(10) == 0);
            let (held, event) = (copies.last().unwrap(), Event::draw(&mut rng, today));
            for copy in &copies {
                assert_eq!(merged(copy, held), *held, "seed {seed}: {copy:?}");
            }
            let draft = then(held, &[(today, event)]);
            calendar.apply(event, today as usize);
            let stated = Vec::from_iter((0..1000).map(|number| passes(&draft, number)));
            assert!(stated == calendar.is_member, "seed {seed}: {draft:?}");
            assert_eq!(draft.term.lasting, calendar.lasting_since.is_some());
            assert_eq!(draft.term.stolen_at, calendar.stolen_on.map(day));
            copies.push(draft);
        }
    }
}

#[test]
fn two_issuers_that_act_apart_converge_and_undo_no_revocation_or_theft() {
    let mut pauses_checked = 0;
    for seed in 0..200 {
        let mut rng = Seed::new([seed; 32]).fork("terms");
        let mut hosts = [0; 2].map(|_| TermDraft::new(NODE));
        let (mut today, mut latest, mut stolen_on) = (0, (0, Revoke), None);
        // Each runs from a revocation that closed a span to the next invitation by either host.
        let mut pauses: Vec<Range<u64>> = Vec::new();
        for _ in 0..20 {
            today += 1 + rng.below(8);
            let event = Event::draw(&mut rng, today);
            let host = &mut hosts[rng.below(2) as usize];
            match event {
                Invite | Guest(_) => pauses.iter_mut().for_each(|p| p.end = p.end.min(today)),
                Revoke if passes(host, today) => pauses.push(today..300),
                Theft(since) => stolen_on = Some(since.min(stolen_on.unwrap_or(since))),
                Revoke | Renew => {}
            }
            event.apply(host, today);
            if !matches!(event, Renew) {
                latest = (today, event);
            }

            let both = merged(&hosts[0], &hosts[1]);
            let case = alloc::format!("seed {seed}: {:?}", hosts.each_ref().map(days));
            assert_eq!(both.term.stolen_at, stolen_on.map(day), "{case}");
            let end = match latest {
                _ if stolen_on.is_some() => stolen_on,
                (_, Invite) => None,
                (at, Guest(days)) => Some(at + days),
                (at, _) => Some(at),
            };
            assert_eq!(both.term.lasting, end.is_none(), "{case}");
            assert!(end.is_none() || both.term.end() <= end.map(day), "{case}");
            if let ((at, Invite | Guest(_)), None) = (latest, stolen_on) {
                assert!(passes(&both, at), "{case}");
            }
            for mut pause in pauses.clone() {
                assert!(!pause.any(|number| passes(&both, number)), "{case}");
                pauses_checked += 1;
            }
            if rng.below(3) == 0 {
                hosts = [both.clone(), both];
            }
        }
    }
    assert!(pauses_checked > 1000, "{pauses_checked}");
}
