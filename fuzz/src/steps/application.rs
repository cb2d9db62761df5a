//! Decodes the steps for a client's line, calls, views and presence, and for restored stations.
//! They take the place of most pings.

use tidings::code::SkipReason;
use tidings::internal::node::CallKind;
use tidings::wire::{Frame, PresencePage, Skipped};
use tidings::{Duration, Publish, Sources};

use crate::harness::hostile::Harness;
use crate::harness::peer::LINKS;
use crate::input::draft::{node, realm};
use crate::models::reader::Reader;
use crate::models::restored_gaps::LOST_ENTRIES;
use crate::steps::calls::{self, from_end};
use crate::steps::common::{GUARDED, TOPICS, link};

const CALL_KINDS: [CallKind; 5] = [
    CallKind::Send,
    CallKind::Submit,
    CallKind::SubmitNow,
    CallKind::Endpoint,
    CallKind::Enqueue,
];
const AGES_MS: [u64; 4] = [0, 5_000, 60_000, 1 << 52];

/// Runs a step, and returns `false` for other kinds. The steps take their ids from the client's
/// frames, so even a lazy driver drains the output first.
pub fn step(harness: &mut Harness<'_>, kind: u8, bytes: [u8; 3]) -> bool {
    if harness.application.is_none() || kind % 16 != 4 || !(0x24..=0xb4).contains(&kind) {
        return false;
    }
    harness.drain();
    match kind {
        0x24 => restore(harness, bytes),
        0x34 => presence(harness, bytes),
        0x44 => line(harness, bytes),
        0x54 => calls::program(harness, bytes),
        ..0x94 => calls::answer(harness, link(kind), bytes),
        _ => calls::request(harness, link(kind), bytes),
    };
    harness.drain();
    true
}

/// A station reports that its log has lost entries. `a` selects the link, `b` the subscription and
/// `c` the age.
fn restore(harness: &mut Harness<'_>, [a, b, c]: [u8; 3]) -> Option<()> {
    let at = usize::from(a) % LINKS;
    let (id, _) = harness.credits.pick_stated(at, b)?;
    let owner = harness.books.owner(at, id);
    let skipped = Skipped {
        id,
        to: 0,
        from: AGES_MS[usize::from(c % 4)],
        peer: Some(LOST_ENTRIES),
        count: 0,
        reason: SkipReason::PeerInterrupted,
    };
    let restores = &mut harness.program()?.0.restores;
    let is_new = owner.is_some_and(|index| restores.owed.insert(index));
    harness.frame(at, &Frame::Skipped(skipped));
    if is_new && !harness.is_clean(at) {
        harness.program()?.0.restores.owed.remove(&owner?);
    }
    Some(())
}

/// The program opens or closes a view of presence, or a station sends a page with two rows.
fn presence(harness: &mut Harness<'_>, [a, b, c]: [u8; 3]) -> Option<()> {
    let now = harness.now();
    let (application, client) = harness.program()?;
    let Some(at) = usize::from(a % 4).checked_sub(1) else {
        application.presence.toggle(client, now);
        return Some(());
    };
    let rows = [b, c].map(|row| {
        let member = node(30 + u64::from(row >> 3 & 7));
        let name = ["", "gate", "pump", "gate"][usize::from(row >> 6)];
        let age_ms = AGES_MS[usize::from(a >> 6)];
        (application.presence).row(member, name, row % 8 % 7, age_ms)
    });
    let page = PresencePage {
        id: application.presence.requests[at]?,
        more: a & 4 != 0,
        rows: &rows.concat(),
        reset: a & 8 != 0,
        cursor: &[1],
    };
    harness.frame(at, &Frame::Presence(page));
    Some(())
}

/// The program publishes through the line, withdraws a call, or holds the line, as `a` selects.
///
/// `b` selects the topic and whether it is a job, or the call to withdraw. `c` is the time to live.
fn line(harness: &mut Harness<'_>, [a, b, c]: [u8; 3]) -> Option<()> {
    let topics = if harness.setup.guarded {
        GUARDED
    } else {
        TOPICS
    };
    let (now, topic) = (harness.now(), topics[usize::from(b % 4)]);
    let needs_seal = harness.books.trust.covering(topic).is_some();
    let (application, client) = harness.program()?;
    let line = &mut application.line;
    match a % 8 {
        5 | 6 => line.withdraw(client, from_end(line.calls(), b)?)?,
        7 => client.hold_line(b % 2 == 1),
        index => {
            let mut request = Publish::raw(realm(), topic, line.next_payload());
            if b & 32 != 0 {
                request = request.one();
            }
            if c % 2 == 1 {
                request = request.ttl(Duration::from_secs(c.into()));
            }
            let offered = client.line_up(now, request, CALL_KINDS[usize::from(index)]);
            line.called(topic, needs_seal, &offered);
        }
    }
    Some(())
}

/// Closes the view if there is one, and opens another. `choice` selects its filter and its sources.
pub fn open_view(harness: &mut Harness<'_>, choice: u8) -> Option<()> {
    let now = harness.now();
    let (application, client) = harness.program()?;
    application.views.close(client, now);
    let filter = ["a/*", "a/b", "**", "d"][usize::from(choice >> 1 & 3)];
    let from = (choice & 1 == 1).then_some(node(10));
    let sources = from.map_or(Sources::Open, |one| Sources::Nodes(vec![one]));
    let id = client.open_view(now, realm(), filter, sources).ok()?;
    let wanted = Reader::new(filter, from, tidings::Mode::LatestOnly);
    application.views.opened(id, wanted);
    Some(())
}
