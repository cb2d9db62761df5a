//! Permissions and sources that name a member.

use tidings::code::SubscribeRefusal::NotPermitted;
use tidings::testbed::{Host, Setup, Testbed};
use tidings::{AccessRules, Admission, Duration, Notice, RealmId, Sources, Start, Subscribe};

const SETTING: &str = "demo/acme/settings/valve";

fn demo() -> RealmId {
    RealmId::of_name("demo")
}

fn office() -> Admission {
    Admission::Name("office".into())
}

fn is_accepted(bed: &mut Testbed, node: Host, value: &str) -> bool {
    bed.take_steps(node);
    bed.with(node, |node, now| node.submit(now, SETTING, &value))
        .unwrap();
    let has_result = |bed: &mut Testbed| !bed.results(node).is_empty();
    assert!(bed.run_until(Duration::from_secs(600), has_result));
    bed.results(node)[0].1.is_ok()
}

#[test]
fn a_permission_for_a_name_passes_to_the_replacement_and_to_no_namesake() {
    let rules = AccessRules::default().may_publish(demo(), SETTING, office());
    let mut bed = Testbed::new(Setup::private("demo/acme").rules(rules));
    let (old, valve) = (bed.invite("office"), bed.invite("valve"));
    assert!(is_accepted(&mut bed, old, "a") && !is_accepted(&mut bed, valve, "b"));
    let new = bed.invite("office");
    assert!(!is_accepted(&mut bed, old, "c") && !is_accepted(&mut bed, new, "d"));
    bed.revoke(old);
    assert!(is_accepted(&mut bed, new, "e"));
}

#[test]
fn a_namesake_ends_a_subscription_under_a_name() {
    let rules = AccessRules::default().may_subscribe(demo(), SETTING, office());
    let mut bed = Testbed::new(Setup::private("demo/acme").rules(rules));
    let reader = bed.invite("office");
    bed.with(reader, |node, now| {
        node.read(now, SETTING, Sources::Invited)
    })
    .unwrap();
    let is_refused = |bed: &Testbed| {
        let mut notices = bed.notices(reader).into_iter();
        notices.any(
            |it| matches!(it, Notice::SubscriptionRefused { reason, .. } if reason == NotPermitted),
        )
    };
    bed.invite("valve");
    assert!(!is_refused(&bed));
    bed.invite("office");
    assert!(is_refused(&bed));
}

#[test]
fn a_source_with_a_name_accepts_each_member_that_had_it_and_no_other() {
    let setup = Setup::private("demo/acme").keep("demo", Duration::from_secs(86_400));
    let mut bed = Testbed::new(setup);
    let (old, pump, valve) = (
        bed.invite("office"),
        bed.invite("pump"),
        bed.invite("valve"),
    );
    assert!(is_accepted(&mut bed, old, "old") && is_accepted(&mut bed, pump, "pump"));
    bed.run_for(Duration::from_secs(1));
    bed.revoke(old);
    let new = bed.invite("office");
    assert!(is_accepted(&mut bed, new, "new"));

    // The readers of one node must not share their verdicts.
    for (sources, expected) in [
        (Sources::Invited, &["new", "old", "pump"][..]),
        (Sources::Name("office".into()), &["new", "old"]),
        (Sources::Name("pump".into()), &["pump"]),
    ] {
        bed.take_steps(valve);
        let request = Subscribe::new(demo(), SETTING, sources).history(Start::Oldest);
        bed.with(valve, |node, now| node.read_with(now, request))
            .unwrap();
        bed.run_for(Duration::from_secs(5));
        let facts = bed.facts(valve).into_iter();
        let mut values = Vec::from_iter(facts.map(|fact| fact.decode::<String>().unwrap()));
        values.sort();
        assert_eq!(values, expected);
    }
    bed.run_for(Duration::from_secs(60));
    bed.check().unwrap();
}

#[test]
fn each_reader_of_a_mistyped_name_learns_the_publishers_name() {
    let mut bed = Testbed::private("demo/acme");
    let (office, valve) = (bed.invite("office"), bed.invite("valve"));
    // The second reader gets its verdict from the cache.
    for value in ["first", "second"] {
        bed.take_steps(valve);
        let sources = Sources::Name("ofice".into());
        bed.with(valve, |node, now| node.read(now, SETTING, sources))
            .unwrap();
        assert!(is_accepted(&mut bed, office, value));
        let notices = bed.notices(valve).into_iter();
        let refusals = notices.filter(|it| matches!(it, Notice::SourceRefused { .. }));
        let texts = Vec::from_iter(refusals.map(|it| it.to_string()));
        assert!(
            matches!(&texts[..], [text] if text.contains(r#"its name is "office""#)),
            "{texts:?}"
        );
    }
}
