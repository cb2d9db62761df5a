//! One test for each admission rule.

use tidings::code::{DropReason, ObjectFault, SourceRefusal};
use tidings::inbound::verdicts::{SourceAnswer, SourceLimits};
use tidings::{ClientLimits, Now, Refusal, Source, Sources};

use super::lookup_node::{LookupNode, admitted, members, org, refused, until};
use crate::common::{Fact, TOPIC, at, base_config, client, id_of, lagging, realm, signer};

#[test]
fn sources_are_required_and_name_somebody() {
    // `Subscribe::new` requires the sources, so they cannot be omitted.
    let mut client = client(base_config(signer(1)));
    let mut refusal = |sources| {
        let request = lagging(realm(), TOPIC, sources);
        client
            .subscribe(at(0), request)
            .err()
            .map(|refused| refused.reason)
    };
    assert_eq!(refusal(Sources::Nodes(vec![])), Some(Refusal::NoSources));
    for name in ["", "a/b", "*", "**"] {
        assert_eq!(
            refusal(Sources::Org(name.into())),
            Some(Refusal::BadOrg),
            "{name}"
        );
    }
    assert_eq!(refusal(Sources::Org("acme".into())), None);
    assert_eq!(refusal(Sources::Members), None);
    // This client trusts no realm key, and a driver's answer would admit every member.
    assert_eq!(
        refusal(Sources::Name("office".into())),
        Some(Refusal::BadName)
    );
}

#[test]
fn nodes_and_open_look_nobody_up_members_and_organisations_do() {
    let mut reader = LookupNode::new();
    let publisher = reader.publisher(7);
    let nodes = Sources::Nodes(vec![publisher]);
    let listed = reader.subscribe(lagging(realm(), TOPIC, nodes));
    let nobody = Sources::Nodes(vec![id_of(&signer(8))]);
    let unlisted = reader.subscribe(lagging(realm(), TOPIC, nobody));
    let open = reader.subscribe(lagging(realm(), TOPIC, Sources::Open));
    let acme = reader.subscribe(org("acme"));
    reader.fact(0, 1);
    assert_eq!(reader.words_of(listed), ["1"]);
    assert_eq!(reader.words_of(open), ["1"]);
    let asked = reader.asked();
    let sources: Vec<Source> = asked.iter().map(|one| one.source.clone()).collect();
    assert_eq!(sources, [Source::Members, Source::Org("acme".into())]);
    assert!(
        asked
            .iter()
            .all(|one| (one.publisher, one.realm) == (publisher, realm()))
    );
    reader.told(1, asked[1].ask, admitted());
    assert_eq!(
        (reader.words_of(acme), reader.words()),
        (vec!["1".into()], vec![])
    );
    reader.told(1, asked[0].ask, refused());
    assert_eq!(reader.words(), ["source_refused"]);
    assert!(reader.words_of(unlisted).is_empty());
    assert_eq!(reader.refusals(SourceRefusal::NotListed), 1);
    assert_eq!(reader.refusals(SourceRefusal::NotFound), 1);
}

#[test]
fn the_verified_publisher_is_judged_before_order_and_delivery() {
    let mut reader = LookupNode::new();
    let mut forged = Fact::numbered(1).sign(&*reader.node.publisher);
    *forged.last_mut().expect("a byte") ^= 1;
    reader.node.object(at(0), 0, &forged);
    assert_eq!(
        reader.asked(),
        [],
        "nobody is asked for who is not verified"
    );
    assert_eq!(reader.node.faults(ObjectFault::SignatureInvalid), 1);
    // A refused publisher gets no lane.
    reader.fact(0, 5);
    let ask = reader.one();
    reader.told(1, ask, refused());
    assert_eq!(reader.later(1000), ["source_refused"]);
    assert_eq!(reader.node.client.status().lanes, 0);
    assert_eq!(reader.node.faults(ObjectFault::SourceRefused), 1);
}

#[test]
fn a_verdict_is_shared_by_the_subscriptions_with_that_realm_and_source() {
    let mut reader = LookupNode::new();
    let more = reader.subscribe(members());
    let (acme, other) = (
        reader.subscribe(org("acme")),
        reader.subscribe(org("other")),
    );
    reader.fact(0, 1);
    let asked = reader.asked();
    assert_eq!(asked.len(), 3, "members once, and each organisation");
    reader.told(1, asked[0].ask, admitted());
    assert_eq!(
        (reader.words(), reader.words_of(more)),
        (vec!["1".into()], vec!["1".into()])
    );
    reader.told(1, asked[1].ask, admitted());
    reader.told(1, asked[2].ask, refused());
    assert_eq!(reader.words_of(acme), ["1"]);
    assert_eq!(reader.words_of(other), ["source_refused"]);
    // A later subscription reuses the verdict.
    let late = reader.subscribe(members());
    reader.fact(2, 2);
    assert_eq!(reader.asked(), []);
    reader.node.time(at(300));
    assert_eq!(reader.words_of(late), ["2"]);
    // Another realm needs its own verdict.
    let elsewhere = lagging(
        tidings::RealmId::of_name("elsewhere"),
        TOPIC,
        Sources::Members,
    );
    reader.subscribe(elsewhere);
    assert_eq!(reader.counts().1, 2);
}

#[test]
fn facts_share_one_lookup_and_keep_their_order() {
    let mut reader = LookupNode::new();
    for seq in [1, 2, 4, 3] {
        reader.fact(seq, seq);
    }
    let ask = reader.one();
    assert_eq!(reader.counts(), (4, 0, 1));
    assert!(reader.words().is_empty());
    reader.told(400, ask, admitted());
    // The order holds, although the wait exceeds the order timeout.
    assert_eq!(reader.words(), ["1", "2", "3", "4"]);
    assert_eq!(reader.counts(), (0, 1, 0));
    // The same holds in `as_arrives` mode.
    let mut reader = LookupNode::new();
    let request = members().mode(tidings::Mode::AsArrives);
    let stream = reader.subscribe(request);
    for seq in [2, 1, 3] {
        reader.fact(seq, seq);
    }
    let ask = reader.one();
    reader.told(20, ask, admitted());
    assert_eq!(reader.words_of(stream), ["2", "1", "3"]);
}

#[test]
fn a_verdict_ends_with_its_time_or_with_its_record_whichever_is_first() {
    // The record expires.
    let mut reader = LookupNode::new();
    reader.fact(0, 1);
    let ask = reader.one();
    reader.told(0, ask, until(7000));
    reader.fact(6999, 2);
    let refresh = reader.one();
    assert_eq!(reader.words(), ["1", "2"]);
    reader.fact(7000, 3);
    assert_eq!(reader.words(), [""; 0], "it waits");
    reader.told(7001, refresh, refused());
    assert_eq!(reader.later(9000), ["source_refused"]);
    // The cache entry expires by either clock.
    let ends = [
        at(300_000),
        Now::new(at(300_000).mono, at(0).wall),
        Now::new(at(5).mono, at(300_000).wall),
    ];
    for end in ends {
        let mut reader = LookupNode::new();
        reader.admit(0, 1);
        assert_eq!(reader.words(), ["1"]);
        reader.fact_at(end, 2);
        assert_eq!(reader.words(), [""; 0], "{end:?}");
        assert_eq!(reader.asked().len(), 1);
    }
}

#[test]
fn a_verdict_near_its_end_is_refreshed_behind_the_fact() {
    let mut reader = LookupNode::new();
    reader.admit(0, 1);
    reader.fact(269_999, 2);
    assert_eq!(reader.asked(), []);
    reader.fact(270_000, 3);
    assert_eq!(reader.words(), ["1", "2", "3"], "nothing waits");
    let ask = reader.one();
    reader.fact(270_001, 4);
    assert_eq!(reader.asked(), []);
    // A failed refresh keeps the verdict.
    reader.told(270_002, ask, SourceAnswer::Unknown);
    reader.fact(270_003, 5);
    assert_eq!(reader.words(), ["4", "5"]);
    assert_eq!(reader.asked(), [], "nor is it tried again at once");
    reader.fact(276_000, 6);
    let ask = reader.one();
    // A refusal replaces the verdict at once.
    reader.told(276_001, ask, refused());
    reader.fact(276_002, 7);
    assert_eq!(reader.words(), ["6", "source_refused"]);
    assert_eq!(reader.refusals(SourceRefusal::NotFound), 1);
    // There is about one lookup per verdict lifetime.
    let mut reader = LookupNode::new();
    let mut lookups = 0;
    for (seq, second) in (0..3000).step_by(10).enumerate() {
        reader.fact(second * 1000, seq as u64 + 1);
        for one in reader.asked() {
            lookups += 1;
            reader.told(second * 1000 + 100, one.ask, admitted());
        }
    }
    assert_eq!(reader.words().len(), 300);
    assert_eq!(lookups, 1 + 2990 / 280);
    // Without traffic nothing is looked up.
    assert_eq!(reader.later(4_000_000), [""; 0]);
    assert_eq!(reader.asked(), []);
}

#[test]
fn a_refusal_is_kept_for_its_time_and_each_fact_it_refuses_counts() {
    let mut reader = LookupNode::new();
    reader.fact(0, 1);
    let ask = reader.one();
    reader.told(0, ask, SourceAnswer::Refuse(SourceRefusal::Withdrawn));
    for seq in 2..=11 {
        reader.fact((seq - 1) * 999, seq);
    }
    assert_eq!(reader.asked(), []);
    assert_eq!(reader.refusals(SourceRefusal::Withdrawn), 11);
    let status = reader.node.client.subscription(reader.node.stream);
    assert_eq!(status.map(|status| status.source_refused), Some(11));
    // Refused facts do not extend the refusal.
    reader.fact(10_000, 12);
    let ask = reader.one();
    reader.told(10_001, ask, admitted());
    assert_eq!(reader.later(10_300), ["source_refused", "12"]);
    // Further refusals are counted but give no notice.
    assert_eq!(reader.later(20_000), [""; 0]);
}

#[test]
fn a_drop_without_a_verdict_is_reported() {
    // The lookup fails.
    let mut reader = LookupNode::new();
    reader.fact(0, 1);
    let ask = reader.one();
    reader.told(1, ask, SourceAnswer::Unknown);
    assert_eq!(reader.later(1002), ["dropped undecided_source 1"]);
    // The lookup times out.
    reader.fact(2000, 2);
    let asked = reader.asked();
    assert_eq!(asked[0].deadline, at(7000).mono);
    assert_eq!(reader.later(8000), ["dropped unanswered 1"]);
    assert!(reader.answer(at(8000), asked[0].ask, admitted()).is_err());
    // The fact expires while it waits.
    let short = Fact {
        published_at: at(0).wall,
        ttl_ms: Some(1),
        ..Fact::numbered(3)
    };
    let life = 300_001;
    reader.node.fact(at(life - 1000), 0, short);
    let ask = reader.one();
    assert_eq!(reader.later(life), [""; 0]);
    reader.node.time(at(life + 1));
    assert_eq!(reader.counts(), (0, 0, 1), "the lookup goes on");
    reader.told(life + 2, ask, admitted());
    assert_eq!(reader.later(life + 2000), ["dropped hold_expired 1"]);
    // Too many facts wait.
    let mut reader = LookupNode::new();
    for seq in 1..=66 {
        reader.fact(0, seq);
    }
    let ask = reader.one();
    reader.told(1, ask, admitted());
    let told = reader.later(2000);
    assert_eq!(told.len(), 65);
    assert_eq!(told[64], "dropped hold_full 2");
    // The rate limit allows 16 unknown publishers per link.
    let mut reader = LookupNode::new();
    for stranger in 100..120 {
        reader.publisher(stranger);
        reader.fact(0, 1);
    }
    assert_eq!(reader.asked().len(), 16);
    assert_eq!(reader.later(2000), ["dropped lookups_full 4"]);
    assert_eq!(reader.dropped(DropReason::LookupsFull), 4);
}

#[test]
fn lookups_are_bounded_for_each_realm_and_a_refresh_that_finds_none_costs_nothing() {
    let mut reader = LookupNode::with(1, |limits| limits.sources.lookups_per_window = 2);
    reader.admit(0, 1);
    reader.publisher(8);
    reader.admit(1000, 1);
    // The rate limit leaves room for this refresh but not for the other.
    reader.publisher(9);
    reader.fact(275_000, 1);
    assert_eq!(reader.asked().len(), 1);
    reader.publisher(7);
    reader.fact(275_001, 2);
    assert_eq!(reader.asked().len(), 1, "half is kept for who was admitted");
    reader.publisher(8);
    reader.fact(275_002, 2);
    assert_eq!(reader.asked(), []);
    assert_eq!(reader.words(), ["1", "1", "2", "2"]);
    assert_eq!(reader.dropped(DropReason::LookupsFull), 0);
    reader.fact(276_000, 3);
    assert_eq!(reader.asked().len(), 1, "another window");
}

#[test]
fn invalid_lookup_settings_are_refused_at_construction() {
    let fault = |change: fn(&mut SourceLimits)| {
        let mut limits = ClientLimits::default();
        change(&mut limits.sources);
        let built = base_config(signer(1)).limits(limits).build();
        built.err().map(|error| error.setting)
    };
    assert_eq!(fault(|_| {}), None);
    assert_eq!(
        fault(|limits| limits.max_publishers = 0),
        Some("max_publishers")
    );
    assert_eq!(fault(|limits| limits.window_ms = 0), Some("window_ms"));
    let margin = fault(|limits| limits.refresh_margin_ms = limits.cache_ttl_ms);
    assert_eq!(margin, Some("refresh_margin_ms"));
    // Admitted publishers are not evicted at the limit.
    let mut reader = LookupNode::with(1, |limits| limits.sources.max_publishers = 2);
    reader.admit(0, 1);
    reader.publisher(8);
    reader.admit(0, 1);
    reader.publisher(9);
    reader.fact(0, 1);
    assert_eq!(reader.asked(), []);
    assert_eq!(reader.later(2000), ["1", "1", "dropped verdicts_full 1"]);
}

#[test]
fn the_status_counts_refused_dropped_and_deferred_facts() {
    let mut reader = LookupNode::new();
    reader.admit(0, 1);
    reader.publisher(8);
    reader.fact(1, 1);
    reader.fact(1, 2);
    let first = reader.one();
    reader.publisher(9);
    reader.fact(1, 1);
    let second = reader.one();
    assert_eq!(reader.counts(), (3, 1, 2));
    reader.told(2, first, refused());
    reader.told(2, second, SourceAnswer::Unknown);
    assert_eq!(reader.counts(), (0, 1, 0));
    assert_eq!(reader.refusals(SourceRefusal::NotFound), 2);
    assert_eq!(reader.dropped(DropReason::UndecidedSource), 1);
    reader.node.time(at(300_000));
    assert_eq!(reader.counts(), (0, 0, 0), "no verdict is live");
}

#[test]
fn display_names_the_organisation_but_no_nodes() {
    let node = id_of(&signer(7));
    let said = |sources: Sources| sources.to_string();
    assert_eq!(said(Sources::Members), "members");
    assert_eq!(said(Sources::Org("acme".into())), "org acme");
    assert_eq!(said(Sources::Nodes(vec![node; 3])), "3 listed nodes");
    assert!(said(Sources::Open).starts_with("open"));
}

#[test]
fn each_reason_to_refuse_is_a_verdict_of_its_own() {
    let mut reader = LookupNode::with(1, |limits| limits.sources.lookups_per_window = 1000);
    for (reason, seed) in SourceRefusal::ALL.iter().zip(100..) {
        reader.publisher(seed);
        reader.fact(0, 1);
        let ask = reader.one();
        reader.told(0, ask, SourceAnswer::Refuse(*reason));
        reader.fact(1, 2);
        assert_eq!(reader.refusals(*reason), 2);
    }
    assert_eq!(reader.asked(), []);
    // An expired record is refused as expired.
    reader.publisher(7);
    reader.fact(2, 1);
    let ask = reader.one();
    reader.told(2, ask, until(2));
    assert_eq!(reader.refusals(SourceRefusal::Expired), 3);
}

#[test]
fn a_tombstone_that_is_withheld_helps_nobody_beyond_the_end_of_the_record() {
    let mut reader = LookupNode::new();
    reader.fact(0, 1);
    let ask = reader.one();
    reader.told(0, ask, until(60_000));
    let mut delivered = reader.words().len();
    for second in 1..120 {
        reader.fact(second * 1000, second + 1);
        // The record has been removed.
        for one in reader.asked() {
            reader.told(second * 1000, one.ask, SourceAnswer::Unknown);
        }
        delivered += reader
            .words()
            .iter()
            .filter(|word| word.parse::<u64>().is_ok())
            .count();
    }
    assert_eq!(delivered, 60);
    assert_eq!(reader.node.client.status().sources.held, 0);
}
