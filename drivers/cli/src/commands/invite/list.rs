//! `tidings invite --list`: prints a realm's members with their names, ids and states, so that the
//! operator can see who has access, and until when.
//!
//! With `--json`, each line has `name`, `id`, `state` and `end`. The state is `active`, `lapsed`,
//! `revoked`, or `ended` for a guest whose time is over. `end` says when the node's access ends or
//! has ended, in Unix milliseconds, and is `null` if there is no such time. If a member may let
//! others read, its line also has `inviter`, the array of the filters that it may pass on.

use std::collections::BTreeMap;

use serde_json::json;
use tidings::grant::Grant;
use tidings::internal::issuer::Standing;
use tidings::record::Inviter;
use tidings::{NodeId, WallMs};

use crate::commands::membership::{Terms, member, now};
use crate::commands::up::folder::Folder;
use crate::commands::up::issuers::Realm;
use crate::files::keyfile;
use crate::settings::config::Config;
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format;
use crate::values::names::shown;

/// Prints the latest holder of each name, and the active members that have no name. `with_former`
/// adds every other node that the folder remembers.
pub(super) fn run(
    folder: &Folder,
    realm: &Realm,
    as_json: bool,
    with_former: bool,
) -> Result<Exit, Failure> {
    let settings = Config::load_or_default(Some(&folder.station_file()))?.station;
    let grants = realm.org_issuer.grants()?;
    let grants = grants
        .iter()
        .filter_map(|bytes| Grant::decode_unverified(bytes).ok());
    let grant_ends = BTreeMap::from_iter(grants.map(|grant| (grant.audience, grant.expires_at)));
    let listed = realm.issuer.issued()?.into_values();
    let mut listed =
        BTreeMap::from_iter(listed.filter_map(|issued| Some((member(&issued.record)?, issued))));
    let (names, mut rows) = (folder.names(&realm.issuer), Vec::new());
    // The distributor of an invited host has that host's name.
    let distributor = keyfile::load(folder.distributor_key())?.node_id();
    if !names.contains_key(&distributor) {
        listed.remove(&distributor);
    }

    let now = now();
    for (node, issued) in &listed {
        let grant_end = grant_ends
            .get(node)
            .copied()
            .filter(|_| !settings.extend_grants);
        let (state, end) = issued.standing(now, grant_end);
        if with_former || state == Standing::Active || names.contains_key(node) {
            rows.push((names.get(node), *node, state, end));
        }
    }
    // The realm's list drops a guest a month after its invitation.
    let forgotten = names.iter().filter(|(node, _)| !listed.contains_key(node));
    rows.extend(forgotten.map(|(node, name)| (Some(name), *node, Standing::Ended, None)));
    if with_former {
        let mut nameless = Terms::new(&realm.issuer).nameless()?;
        nameless
            .retain(|it| *it != distributor && !listed.contains_key(it) && !names.contains_key(it));
        rows.extend(
            nameless
                .into_iter()
                .map(|node| (None, node, Standing::Ended, None)),
        );
    }
    // Terms keep the names of earlier holders, but the list shows who has a name, or last had it.
    let mut last = BTreeMap::new();
    let rank = |node: &NodeId, state: &Standing| {
        let version = listed.get(node).map(|issued| issued.record.version());
        (
            matches!(state, Standing::Active | Standing::Lapsed),
            version,
        )
    };
    for (name, node, state, _) in &rows {
        let best = last.entry(*name).or_default();
        *best = rank(node, state).max(*best);
    }
    rows.retain(|(name, node, state, _)| {
        let rank = rank(node, state);
        with_former || rank.0 || last.get(name) == Some(&rank)
    });
    rows.sort();

    let inviters = Terms::new(&realm.issuer).inviters()?;
    let width = names
        .values()
        .map(|name| shown(name).chars().count())
        .max()
        .unwrap_or(1);
    let lines = rows.into_iter().map(|(name, id, state, end)| {
        let (state, end) = (state_text(state), end.map(WallMs::as_millis));
        let filters = inviters.get(&id).map(Inviter::filters);
        if as_json {
            let mut row = json!({ "name": name, "id": id.to_string(), "state": state, "end": end });
            if let Some(filters) = filters {
                row["inviter"] = json!(filters);
            }
            return format::printable_json(&row.to_string()) + "\n";
        }
        let (name, end) = (
            shown(name.map_or("-", String::as_str)),
            end.map_or_else(|| "-".into(), format::utc),
        );
        let mark =
            filters.map_or_else(String::new, |all| format!("  inviter of {}", all.join(" ")));
        format::printable(&format!("{name:width$}  {id}  {state:7}  {end}{mark}")) + "\n"
    });
    print(&lines.collect::<String>())
}

fn state_text(standing: Standing) -> &'static str {
    match standing {
        Standing::Active => "active",
        Standing::Lapsed => "lapsed",
        Standing::Revoked => "revoked",
        Standing::Ended => "ended",
    }
}
