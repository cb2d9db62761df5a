//! Decodes fuzz input into the backups and restores of a kept realm, and into resumes across them.

use crate::harness::hostile::Harness;
use crate::harness::peer::LINKS;
use crate::steps::node;

/// The first argument of a subscription: plain, with unlimited credit, and with credit for one.
const FORMS: [u8; 4] = [192, 7, 7, 1];

/// Runs a step. `restart` starts a new station on the store.
///
/// `a` selects the step and the link. In a resume, `b` selects the position, and `c` the filter and
/// the history.
pub fn step(
    harness: &mut Harness<'_>,
    [a, b, c]: [u8; 3],
    restart: impl FnOnce(&mut Harness<'_>) -> Option<()>,
) -> Option<()> {
    let kept = harness.kept.as_mut()?;
    match a % 8 {
        0 | 1 => kept.disk.back_up(),
        2 | 3 => {
            // The old station must not see the backup.
            (0..LINKS).for_each(|at| harness.cut(at));
            harness.kept.as_mut()?.disk.restore(a % 8 == 2);
            restart(harness)?;
        }
        form => {
            let position = kept.restores.as_ref()?.pick(b)?;
            let (at, form) = (usize::from(a >> 3) % LINKS, FORMS[usize::from(form - 4)]);
            node::request(harness, at, [form, c, a], Some(position));
        }
    }
    Some(())
}
