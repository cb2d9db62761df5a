//! Builds the JSON of the monitoring page `/members`, from which an operator or `tidings top` sees
//! the members of a station's realms and their connections, one page at a time.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use tidings::MemberStatus;

use super::snapshot::Observed;
use crate::terminal::format;
use crate::values::activity::Activity;
use crate::values::names::Names;

/// The most members in a page, which bounds how long a request holds the station's lock.
const PAGE_ROWS: usize = 500;

#[derive(Debug, Default, Deserialize, Serialize)]
pub(crate) struct MemberPage {
    pub(crate) members: Vec<Member>,
    /// The `from` of the next page. `None` on the last one.
    pub(crate) next: Option<u64>,
}

/// A [`MemberStatus`], with its times in Unix milliseconds.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Member {
    pub(crate) place: u64,
    pub(crate) realm: String,
    pub(crate) id: String,
    pub(crate) name: Option<String>,
    pub(crate) links: usize,
    pub(crate) since: u64,
    pub(crate) reason: Option<String>,
    pub(crate) address: Option<SocketAddr>,
    pub(crate) stored_today: Option<u64>,
    #[serde(flatten)]
    pub(crate) activity: Activity,
    pub(crate) lag: u64,
}

impl MemberPage {
    /// The page that a query such as `from=500` asks for. `None` if the query is invalid.
    pub(super) fn of(observed: &Observed, query: &str) -> Option<Self> {
        let from = match query {
            "" => 0,
            _ => query.strip_prefix("from=")?.parse().ok()?,
        };
        let handle = observed.station.handle();
        let rows = handle
            .with(|station, now| Vec::from_iter(station.members(now, from).take(PAGE_ROWS + 1)));
        let next = rows.get(PAGE_ROWS).map(|row| row.place);
        let rows = rows.into_iter().take(PAGE_ROWS);
        let members = rows.map(|row| Member::of(row, &observed.names)).collect();
        Some(Self { members, next })
    }

    pub(super) fn to_json(&self) -> String {
        format::printable_json(&serde_json::json!(self).to_string()) + "\n"
    }
}

impl Member {
    fn of(status: MemberStatus, names: &Names) -> Self {
        Self {
            activity: Activity::at_station(&status),
            place: status.place,
            realm: status.realm.to_string(),
            id: status.id.to_string(),
            name: status.name.or_else(|| names.get(status.id)),
            links: status.links,
            since: status.since.as_millis(),
            reason: status.reason.map(|reason| reason.to_string()),
            address: status.address,
            stored_today: status.stored_today,
            lag: status.lag,
        }
    }
}
