//! Decodes fuzz input into faults of the external log, entries of other stations, and resumes.

use tidings::RunId;
use tidings::wire::{Frame, Subscribe};

use crate::harness::hostile::Harness;
use crate::input::draft::realm;
use crate::models::backbone::Stall;
use crate::steps::common::{FILTERS, link, spec};

/// The key of a publisher at another station. No other step uses it.
const REMOTE: u64 = 20;
/// The id of the first resume. No other step uses ids this high.
const FIRST_RESUME: u64 = 1 << 40;

/// Runs a step that needs a backbone. Returns `false` for other steps.
pub fn step(harness: &mut Harness<'_>, kind: u8, bytes: [u8; 3]) -> bool {
    match kind % 16 {
        9 | 10 => fault(harness, bytes),
        11 | 12 => resume(harness, link(kind), bytes),
        13 => append(harness, bytes),
        _ => None,
    }
    .is_some()
}

fn fault(harness: &mut Harness<'_>, [a, b, _]: [u8; 3]) -> Option<()> {
    let backbone = harness.backbone.as_mut()?;
    match a % 8 {
        0 => backbone.stall = Some(Stall::Everything),
        1 => backbone.stall = Some(Stall::Follower),
        2 | 3 => backbone.stall = None,
        4 => backbone.log.faults = u64::from(b % 4) * 10,
        5 => backbone.driver.next = None,
        6 => backbone.log.age_out(b.into()),
        _ => backbone.roll_back(b.into()),
    }
    Some(())
}

/// Resumes from a position that the station handed out, or from the same offset of another run.
fn resume(harness: &mut Harness<'_>, at: usize, [a, b, c]: [u8; 3]) -> Option<()> {
    let backbone = harness.backbone.as_mut()?;
    let back = usize::from(a).checked_rem(backbone.positions.len())?;
    let (mut position, mut entry) = backbone.positions.iter().nth_back(back)?.clone();
    if c % 4 == 3 {
        (position.run, entry) = (RunId::new([c; 8]), None);
    }
    let id = FIRST_RESUME + backbone.resumes.len() as u64;
    backbone.resumes.insert(id, (position, entry));
    let subscribe = Subscribe {
        id,
        realm: realm(),
        filter: FILTERS[usize::from(b % 5)],
        resume: Some(position),
        worker: harness.deployment.is_worker(c),
    };
    harness.frame(at, &Frame::Subscribe(subscribe));
    Some(())
}

/// Appends the entry of another station. Its publication may be forged or cut short.
fn append(harness: &mut Harness<'_>, [a, b, c]: [u8; 3]) -> Option<()> {
    let number = harness.backbone.as_ref()?.log.last;
    let spec = spec(harness, REMOTE, b, c);
    let object = harness.publication(&spec);
    let length = (object.len() as u32 + u32::from(a >= 240)).to_be_bytes();
    let writer = [a, b, c, 0, 0, 0, 0, 0];
    let header = [*b"TIDINGS\x01", writer, number.to_be_bytes()].concat();
    let (now, entry) = (harness.now(), [&header[..], &length, &object].concat());
    harness.backbone.as_mut()?.log.append(now, entry.into());
    Some(())
}
