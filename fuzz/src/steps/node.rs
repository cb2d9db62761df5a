//! Decodes fuzz input into the frames of a node that grants credit and asks for history.

use tidings::internal::fakes::START;
use tidings::wire::{
    Credit, CreditLimits, Frame, History, NUMBER_LIMIT, Pace, Position, Publish, Route, Subscribe,
    SubscribePaced,
};
use tidings::{RunId, WallMs};

use crate::harness::hostile::Harness;
use crate::harness::peer::key_of;
use crate::input::draft::{PublicationSpec, realm};
use crate::steps::common::{FILTERS, burst, link, signed_at, spec};

const MOST: u64 = NUMBER_LIMIT - 1;
const ITEMS: [u64; 8] = [0, 1, 2, 3, 8, 40, 1 << 32, MOST];
const BYTES: [u64; 8] = [MOST, 0, 1, 300, 1_000, 5_000, 1 << 32, MOST - 1];

/// Runs a step. A step about a subscription does nothing on a link without one.
pub fn step(harness: &mut Harness<'_>, kind: u8, [a, b, c]: [u8; 3]) -> Option<()> {
    let at = link(kind);
    match kind % 16 {
        9 => subscribe(harness, at, [a, b, c]),
        10 | 11 => {
            let (id, used) = harness.credits.pick_granted(at, b)?;
            let mut limits = limits(a);
            if kind % 16 == 11 {
                limits.items = MOST.min(limits.items + used.items);
                limits.bytes = MOST.min(limits.bytes + used.bytes);
            }
            let id = id + u64::from(c == 255);
            harness.frame(at, &Frame::Credit(Credit { id, limits }));
        }
        12 | 13 => publish(harness, at, [a, b, c]),
        _ => {
            let (id, _) = harness.credits.pick_granted(at, b)?;
            harness.frame(at, &Frame::Unsubscribe(id));
        }
    }
    Some(())
}

/// Lifts the limits of every paced subscription.
pub fn grant_everything(harness: &mut Harness<'_>) {
    for (at, id) in harness.credits.paced() {
        let limits = limits(7);
        harness.frame(at, &Frame::Credit(Credit { id, limits }));
    }
}

fn limits(choice: u8) -> CreditLimits {
    CreditLimits {
        items: ITEMS[usize::from(choice % 8)],
        bytes: BYTES[usize::from(choice / 8 % 8)],
    }
}

/// `a` selects the limits and the pace, `b` the filter and the history, and `c` the position.
fn subscribe(harness: &mut Harness<'_>, at: usize, [a, b, c]: [u8; 3]) {
    let handed = harness.positions.iter().nth_back(usize::from(c >> 7));
    let resume = (c & 1 == 1).then(|| Position {
        run: handed
            .filter(|_| c & 2 == 0)
            .map_or(RunId::new([c; 8]), |position| position.run),
        offset: u64::from(c >> 2 & 31),
    });
    request(harness, at, [a, b, c], resume);
}

/// Like `subscribe`, from a given position. `c` selects only the role.
pub(super) fn request(
    harness: &mut Harness<'_>,
    at: usize,
    [a, b, c]: [u8; 3],
    resume: Option<Position>,
) {
    let subscribe = Subscribe {
        id: harness.next_id(at),
        realm: realm(),
        filter: FILTERS[usize::from(b % 8) % FILTERS.len()],
        resume,
        worker: harness.deployment.is_worker(c),
    };
    let wall = harness.now().wall;
    let times = [
        WallMs::new(0),
        START,
        START.saturating_add(1),
        wall,
        wall.saturating_sub(10_000),
        wall.saturating_sub(1_000_000),
        wall.saturating_add(2_000_000),
        WallMs::new(MOST),
    ];
    let starts = [
        None,
        Some(History::Since),
        Some(History::Last),
        Some(History::Now),
    ];
    let paced = SubscribePaced {
        subscribe,
        limits: limits(a),
        paced: [Pace::Always, Pace::Replay][usize::from(a >> 6 & 1)],
        since: times[usize::from(b >> 5)],
        history: starts[usize::from(b >> 3 & 3)],
    };
    match a >= 192 {
        true => harness.frame(at, &Frame::Subscribe(subscribe)),
        false => harness.frame(at, &Frame::SubscribePaced(paced)),
    }
}

/// Publishes a run of numbers under valid ids. Repeating the step resends them.
fn publish(harness: &mut Harness<'_>, at: usize, [a, b, c]: [u8; 3]) {
    let first = spec(harness, key_of(at), b, c);
    for seq in (first.seq..).take(burst(a)) {
        let spec = PublicationSpec {
            seq,
            at: signed_at(harness, a >> 2),
            ..first
        };
        let publish = Publish {
            id: harness.next_id(at),
            route: if spec.one { Route::One } else { Route::All },
            publication: &harness.publication(&spec),
        };
        harness.frame(at, &Frame::Publish(publish));
    }
}
