//! Restores all members whose records have grown too old for the renewal.

use tidings::WallMs;

use super::adoption::adopt_successors;
use super::args::DeliveryArgs;
use super::inspect;
use super::issued::Issued;
use super::issuer::Issuer;
use super::stations::Stations;
use super::terms::{Terms, member};
use crate::startup::node;
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format::{self, count};

/// Extends each lapsed membership. The extension keeps the record's version, so a station's
/// tombstone overrides it. That tombstone then enters the key's list.
pub(crate) async fn restore_all(issuer: &Issuer, delivery: DeliveryArgs) -> Result<Exit, Failure> {
    // Only a station knows the revocations that this list lacks, so nothing is saved without one.
    let stations = Stations::connect(delivery.to.load()?).await?;
    let listed = issuer.issued()?.into_values().filter(Issued::is_too_old);
    let lapsed = listed.filter_map(|issued| Some((member(&issued.record)?, issued.record)));
    let (nodes, lapsed): (Vec<_>, Vec<_>) = lapsed.unzip();
    let terms = Terms::of(issuer).map(|terms| terms.drafts(&nodes));
    let terms = terms.transpose()?.unwrap_or_default();
    let is_stolen = |at: usize| terms.get(at).is_some_and(|of| of.term.stolen_at.is_some());
    let lapsed = lapsed.iter().enumerate().filter(|(at, _)| !is_stolen(*at));
    let now = WallMs::new(format::now());
    let extended = lapsed.map(|(_, record)| issuer.sign(&record.renewal(now)));
    let extended = extended.collect::<Result<Vec<_>, _>>()?;

    issuer.records.check()?;
    let answers = stations.put_all(extended.iter()).await;
    let mut exit = match answers.len() < extended.len() {
        true => Exit::NoStation,
        false => Exit::Done,
    };
    let (mut restored, mut replaced) = (Vec::new(), Vec::new());
    for (record, answers) in extended.into_iter().zip(&answers) {
        if let Some(held) = stations.successor(&record, answers).await {
            replaced.push(held);
            continue;
        }
        exit = exit.max(stations.check(&inspect::name(&record.statement().subject()), answers));
        restored.extend(answers.is_applied().then(|| Issued::new(record, true)));
    }
    node::close(&stations.node).await;
    let (members, others) = (count(restored.len() as u64), count(replaced.len() as u64));
    issuer.remember(&restored)?;
    adopt_successors(issuer, &replaced)?;
    print(&format!(
        "restored {members}, revoked or changed meanwhile {others}\n"
    ))
    .map(|_| exit)
}
