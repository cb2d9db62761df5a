//! Prepares the station of `tidings up` for a NATS backbone, with the settings and the membership
//! records that its folder has stored.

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
