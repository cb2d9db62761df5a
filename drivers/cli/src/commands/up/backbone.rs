//! Prepares the station of `tidings up` for a backbone, a log in NATS JetStream that several
//! stations share.
//!
//! Each host of `up` has its own folder, whose saved settings may be out of date. So this tells the
//! start which retention limits come from the flags of this run. It also passes on the folder's
//! current membership records, and the place of its earlier local logs.

use tidings::WallMs;
use tidings::record::Record;

use super::folder::Folder;
use crate::commands::station::StationArgs;
use crate::settings::backbone::Host;
use crate::settings::station::StationPart;
use crate::terminal::format;

/// `saved` are the settings of the folder's file, and `issued` the records in its list.
pub(super) fn host(
    folder: &Folder,
    flags: &StationArgs,
    saved: &StationPart,
    issued: &[Record],
) -> Host {
    let now = WallMs::new(format::now());
    let current = issued.iter().filter(|record| now < record.retain_until());
    let ages = flags.keep.realms().into_iter();
    Host {
        folder: folder.path().to_owned(),
        data: (saved.admission.data.clone()).unwrap_or_else(|| folder.data()),
        records: current.cloned().collect(),
        stated_ages: ages.map(|(name, _)| name.to_owned()).collect(),
        states_size: flags.keep.bytes().is_some(),
        states_policy: flags.keep.refuses_when_full().is_some(),
    }
}
