//! Warns the operator of membership records and *grants* (permissions to fetch encryption keys)
//! that will expire although the renewal runs, before members lose their access.
//!
//! The *renewal* signs membership records again before they expire, and calls `check` at the start
//! of each round. It cannot help in three cases: a grant ends and no key service (*distributor*)
//! extends it, a record is too old to be renewed, or the rounds are too far apart. Each warning is
//! logged once for as long as its text stays the same.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidings::grant::Grant;
use tidings::internal::issuer::{Issued, Schedule};
use tidings::record::{Statement, Subject};
use tidings::{NodeId, WallMs};
use tracing::Level;

use super::issuer::Issuer;
use super::{inspect, now};
use crate::commands::monitor::RenewalMetrics;
use crate::files::signedfile::is_ending;
use crate::terminal::format;
use crate::terminal::stderr::log_at;
use crate::values::names::{Names, some_of};

/// What becomes of a grant after 30 days.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Grants {
    /// The distributor extends those that it can.
    Extended,
    Ending,
    /// They end, and a setting of `tidings up` would change that.
    EndingInFolder,
}

pub(crate) struct Lapses {
    pub(super) every: Option<Duration>,
    grants: Grants,
    pub(super) names: Names,
    /// The warnings of the last check. Each is logged only when it is new.
    logged: BTreeSet<String>,
    pub(super) metrics: RenewalMetrics,
}

impl Lapses {
    /// `every` is the interval of the renewal. Without one, it runs once.
    pub(crate) fn new(
        every: Option<Duration>,
        grants: Grants,
        names: Names,
        metrics: RenewalMetrics,
    ) -> Self {
        let logged = BTreeSet::new();
        Self {
            every,
            grants,
            names,
            logged,
            metrics,
        }
    }

    /// Reads the lists. If one cannot be read, the last result stays, and the round reports why.
    /// Otherwise returns whether a record is too old for a renewal.
    pub(super) fn check(&mut self, issuers: &[&Issuer]) -> Option<bool> {
        let (mut records, mut grants) = (Vec::new(), Vec::new());
        for issuer in issuers {
            records.extend(issuer.issued().ok()?.into_values());
            grants.extend(issuer.grants().ok()?);
        }
        let now = now();
        let mut warnings = self.ending_grants(now, &grants, &records);
        self.metrics
            .ending_grants
            .store(warnings.len() as u64, Ordering::Relaxed);
        warnings.extend(self.too_old(now, &records));
        warnings.extend(
            self.every
                .and_then(|every| long_interval(every, issuers, &records)),
        );
        for warning in warnings.difference(&self.logged) {
            log_at(Level::WARN, warning);
        }
        self.logged = warnings;
        Some(records.iter().any(|issued| issued.is_too_old(now)))
    }

    /// A warning for each grant that ends soon, unless its holder is revoked.
    fn ending_grants(
        &self,
        now: WallMs,
        grants: &[Vec<u8>],
        records: &[Issued],
    ) -> BTreeSet<String> {
        let revoked = records
            .iter()
            .filter_map(|issued| match issued.record.statement() {
                Statement::Tombstone(Subject::Member(node)) => Some(*node),
                _ => None,
            });
        let revoked = BTreeSet::from_iter(revoked);
        let grants = grants
            .iter()
            .filter_map(|bytes| Grant::decode_unverified(bytes).ok());
        let ending =
            grants.filter(|grant| is_ending(grant, now) && !revoked.contains(&grant.audience));
        let warn = |grant: Grant<'_>| {
            let next = match (self.grants, grant.is_extendable()) {
                (Grants::Extended, true) => return None,
                (Grants::EndingInFolder, true) => {
                    "issue a new one with tidings invite --renew, or set extend_grants = true in station.toml"
                }
                _ => "issue a new one",
            };
            let (node, end) = (
                self.names.show(grant.audience),
                format::utc(grant.expires_at.as_millis()),
            );
            Some(format!(
                "warning: a grant to {node} ends at {end}, and grants are not renewed. {next}"
            ))
        };
        ending.filter_map(warn).collect()
    }

    /// One line for all records that no renewal extends any more.
    fn too_old(&self, now: WallMs, records: &[Issued]) -> Option<String> {
        let lapsed = records.iter().filter(|issued| issued.is_too_old(now));
        let lapsed = Vec::from_iter(lapsed.map(
            |issued| match issued.record.statement().subject() {
                Subject::Member(node) => format!("member {}", self.names.show(node)),
                other => inspect::name(&other),
            },
        ));
        let why = match lapsed.len() {
            0 => return None,
            1 => "its record is over 30 days old. issue it again, or revoke it",
            _ => {
                "their records are over 30 days old. issue them again, or revoke them. tidings invite DIR --renew --all restores the members of up"
            }
        };
        Some(format!(
            "cannot renew {}: {why}",
            some_of(lapsed.into_iter())
        ))
    }
}

/// A warning if a record can lapse between two rounds.
fn long_interval(every: Duration, issuers: &[&Issuer], records: &[Issued]) -> Option<String> {
    let renewable = records.iter().filter(|issued| issued.renew);
    let listed = renewable.map(|issued| issued.record.statement().subject());
    // A delegation that is issued after this round could lapse before the next.
    let orgs = issuers
        .iter()
        .filter_map(|issuer| issuer.org().map(str::to_owned));
    let future = orgs.map(|org| Subject::Delegation(org, NodeId::new([0; 32])));
    let shortest = listed.chain(future).min_by_key(Subject::max_life_ms)?;
    let life = Duration::from_millis(shortest.max_life_ms());
    Schedule::is_too_long(every, &shortest).then(|| {
        format!(
            "warning: --every is too long. a {} record lasts {}, and can lapse between two rounds. use --every 1m",
            shortest.type_name(),
            humantime::format_duration(life),
        )
    })
}
