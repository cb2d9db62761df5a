//! Promises about lost logs, copies and orderly stops.

use super::realm::Cell;
use super::witness::{MEMBERS, Witness};
use crate::stories::Outcome;

promises! { a_restart_gives_no_gap }

/// `history.md`, "Keeping a realm"
fn a_restart_gives_no_gap(cell: &mut Cell) -> Outcome {
    let (mut realm, mut witness) = (cell.open("", MEMBERS)?, Witness::default());
    witness.write(&realm, "a b")?;
    witness.read_on(&realm)?;
    witness.revoke(&realm)?;
    witness.write(&realm, "c")?;
    realm.stop_all();
    witness.check_whole(&mut realm)
}
