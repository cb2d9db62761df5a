//! What `verify --complete` claims about a signed export.

use serde_json::Value;
use tidings::tally::Proof;
use tidings::{NodeId, WallMs};
use tidings_common::json::{Verifier, VerifyError};

use super::{REPLAY, notices};
use crate::common::numbers;
use crate::daily_use::mesh::station;
use crate::daily_use::site::Site;

/// Publishes two facts on each topic, in a run of its own. Returns an export of the first's realm.
fn export(site: &Site, topics: &[&str], filter: &str) -> String {
    let (_station, at) = station(site, "--data d --keep demo=1d --keep other=1d");
    for topic in topics {
        let line = format!("pub {topic} --key app --outbox o --tally 1h --station {at}");
        site.start(&line).feed(numbers(0, 2)).exits(0);
    }
    let flags = format!("--from open --complete --json --signed {REPLAY} --station {at}");
    site.start(&format!("sub {filter} {flags}")).exits(0).out()
}

/// The proof of the one publisher, whether or not the lines pass.
fn claim(app: NodeId, lines: &str) -> Option<Proof> {
    match Verifier::new()
        .publishers([app])
        .complete("demo/**")
        .complete_until(WallMs::new(0))
        .verify(lines.as_bytes())
    {
        Ok(report) => report.proofs.first().copied(),
        Err(VerifyError::Incomplete { proofs, .. }) => proofs.first().copied(),
        Err(_) => None,
    }
}

#[test]
#[ignore = "slow"]
fn no_subset_of_an_export_is_called_complete_for_a_time_in_which_it_lacks_a_fact() {
    let site = Site::new();
    let app = site.keygen("app").parse().unwrap();
    let claim = |lines: &str| claim(app, lines);
    let whole = export(&site, &["demo/a", "demo/b", "demo/a"], "demo/**");
    let is_signed = |line: &&str| line.contains(r#""signed":"#) || line.contains("signed_tally");
    let lines = Vec::from_iter(whole.split_inclusive('\n').filter(is_signed));
    assert_eq!(lines.len(), 12);
    let date = |line: &str| line.parse::<Value>().unwrap()["published_at"].as_u64();
    let dates = Vec::from_iter(lines.iter().map(|line| date(line).map(WallMs::new)));
    let end = claim(&whole).unwrap().until;
    let mut claims = 0;
    for subset in 0..1_u32 << lines.len() {
        let has = |at: &usize| subset & 1 << at != 0;
        let file = String::from_iter((0..lines.len()).filter(has).map(|at| lines[at]));
        let Some(proof) = claim(&file) else { continue };
        let is_within = |date: WallMs| proof.from < Some(date) && date < proof.until;
        let mut covered = (0..lines.len()).filter(|at| dates[*at].is_some_and(is_within));
        claims += usize::from(covered.clone().count() > 0);
        assert!(covered.all(|at| has(&at)), "{subset:012b}: {proof:?}");
        let is_whole = proof.from.is_none() && proof.until == end;
        assert_eq!(
            is_whole,
            subset.count_ones() == 12,
            "{subset:012b}: {proof:?}"
        );
    }
    assert!(claims > 100, "only {claims} subsets prove any fact");
    let reversed = String::from_iter(lines.iter().rev().copied());
    assert_eq!(claim(&reversed), claim(&whole));
}

#[test]
fn the_topics_and_the_realm_come_from_the_command_and_never_from_the_file() {
    let site = Site::new();
    let app = site.keygen("app");
    let narrow = export(&site, &["demo/a", "demo/b", "other/a"], "demo/a");
    assert_eq!(notices(&narrow, "tally").pop().unwrap()["from"], 0);
    site.write("narrow", &narrow);
    site.write("other", export(&site, &[], "other/none"));
    site.write("edited", narrow.replacen(&app, &site.keygen("stranger"), 1));
    let verify = |flags: &str| site.start(&format!("verify --from {app} --complete=1h {flags}"));
    verify("narrow --topics demo/a").exits(0);
    verify("narrow")
        .exits(1)
        .logged("lists numbers 1 to 2 of demo/b");
    verify("other --topics other/none").exits(0);
    verify("other --topics demo/**")
        .exits(1)
        .logged("another realm");
    verify("edited --topics demo/a")
        .exits(1)
        .logged("differs from the signed one");
    site.start("verify narrow --from open").exits(0);
}
