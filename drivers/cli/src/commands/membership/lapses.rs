//! Warns of records and grants that will lapse although the renewal runs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tidings::grant::Grant;
use tidings::record::{Statement, Subject};
use tidings::{NodeId, WallMs};
use tracing::Level;

use super::issuer::{Issued, Issuer};
use crate::commands::monitor::RenewalMetrics;
use crate::files::signedfile::is_ending;
use crate::terminal::format;
use crate::terminal::stderr::log_at;

pub(super) struct Lapses {
    every: Option<Duration>,
    /// The warnings of the last check. Each is logged only when it is new.
    logged: BTreeSet<String>,
    ending_grants: Arc<AtomicU64>,
}

impl Lapses {
    pub(super) fn new(every: Option<Duration>) -> Self {
        Self {
            every,
            logged: BTreeSet::new(),
            ending_grants: Arc::default(),
        }
    }

    pub(super) fn metrics(&self) -> RenewalMetrics {
        RenewalMetrics {
            ending_grants: Arc::clone(&self.ending_grants),
        }
    }

    /// Reads the lists. If one cannot be read, the last result stays, and the round reports why.
    pub(super) fn check(&mut self, issuers: &[Issuer]) -> Option<()> {
        let (mut records, mut grants) = (Vec::new(), Vec::new());
        for issuer in issuers {
            records.extend(issuer.issued().ok()?.into_values());
            grants.extend(issuer.grants().ok()?);
        }
        let mut warnings = ending_grants(&grants, &records);
        self.ending_grants
            .store(warnings.len() as u64, Ordering::Relaxed);
        warnings.extend(
            self.every
                .and_then(|every| long_interval(every, issuers, &records)),
        );
        for warning in warnings.difference(&self.logged) {
            log_at(Level::WARN, warning);
        }
        self.logged = warnings;
        Some(())
    }
}

/// A warning for each grant that ends soon, unless its holder is revoked.
fn ending_grants(grants: &[Vec<u8>], records: &[Issued]) -> BTreeSet<String> {
    let revoked = records
        .iter()
        .filter_map(|issued| match issued.record.statement() {
            Statement::Tombstone(Subject::Member(node)) => Some(*node),
            _ => None,
        });
    let (revoked, now): (BTreeSet<_>, _) = (revoked.collect(), WallMs::new(format::now()));
    let grants = grants
        .iter()
        .filter_map(|bytes| Grant::decode_unverified(bytes).ok());
    let ending = grants.filter(|grant| is_ending(grant, now) && !revoked.contains(&grant.audience));
    let warn = |grant: Grant<'_>| {
        let (node, end) = (grant.audience, format::utc(grant.expires_at.as_millis()));
        format!(
            "warning: a grant to {node} ends at {end}, and grants are not renewed. issue a new one"
        )
    };
    ending.map(warn).collect()
}

/// A record is renewed after a third of its life, so a round must fall into the other two thirds.
fn long_interval(every: Duration, issuers: &[Issuer], records: &[Issued]) -> Option<String> {
    let renewable = records.iter().filter(|issued| issued.renew);
    let listed = renewable.map(|issued| issued.record.statement().subject());
    // A delegation that is issued after this round could lapse before the next.
    let orgs = issuers.iter().filter_map(|issuer| issuer.org.clone());
    let future = orgs.map(|org| Subject::Delegation(org, NodeId::new([0; 32])));
    let shortest = listed.chain(future).min_by_key(Subject::max_life_ms)?;
    let life = Duration::from_millis(shortest.max_life_ms());
    (every >= life * 2 / 3).then(|| {
        format!(
            "warning: --every is too long. a {} record lasts {}, and can lapse between two rounds. use --every 1m",
            shortest.type_name(),
            humantime::format_duration(life),
        )
    })
}
