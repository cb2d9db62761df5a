//! Permissions per topic, changes of the rules, and their comparison between peers.

mod model;

use tidings::code::{DiagnosticCode, PublishRefusal};
use tidings::wire::FeedOpen;
use tidings::{AccessRules, Admission, Intake, KeyId, Outcome, RealmId};

use super::*;
use crate::common::{Fact, Far, NOTHING, TOPIC, at, counter, station};

const NOT_PERMITTED: Outcome = Outcome::Refused(PublishRefusal::NotPermitted);

fn trust() -> AccessRules {
    AccessRules::default().trust(realm(), key_id(&signer(REALM_KEY)))
}

fn only(host: usize) -> Admission {
    Admission::Nodes([id(host)].into())
}

fn acme() -> Admission {
    Admission::Org("acme".into())
}

fn outcome(mesh: &mut MeshNet, node: usize, one: bool) -> Outcome {
    mesh.send(node, 1, TOPIC, one);
    mesh.outcomes.pop().expect("answered")
}

fn set_rules(mesh: &mut MeshNet, station: usize, rules: AccessRules) -> usize {
    let now = mesh.now();
    let withdrawn = mesh.stations[station].set_rules(now, rules).unwrap();
    mesh.run(0);
    withdrawn
}

#[test]
fn anycast_needs_permission_on_both_sides() {
    let rules = trust()
        .may_publish(realm(), TOPIC, only(1))
        .may_subscribe(realm(), TOPIC, only(2));
    let mut mesh = MeshNet::of([member(0, 1).rules(rules)]);
    let writer = mesh.node(&[0]);
    let [worker, stranger] = [0, 0].map(|station| mesh.worker(&[station]));
    assert_eq!(outcome(&mut mesh, worker.0, true), NOT_PERMITTED);
    mesh.send(writer, 4, TOPIC, true);
    assert_eq!(mesh.jobs(worker), ["1", "2", "3", "4"]);
    assert_eq!(mesh.words(stranger), ["subscription_refused"]);
}

#[test]
fn a_delegate_loses_its_permissions_when_either_record_expires() {
    for short in [0, 1] {
        let rules =
            trust()
                .may_publish(realm(), TOPIC, acme())
                .may_subscribe(realm(), TOPIC, acme());
        let mut mesh = MeshNet::of([member(0, 1).rules(rules)]);
        let node = mesh.node(&[0]);
        let chain = [
            (REALM_KEY, directory(ORG_KEY)),
            (ORG_KEY, delegation(id(node), false)),
        ];
        let end = mesh.now().wall.saturating_add(90_000);
        for (index, (key, statement)) in chain.into_iter().enumerate() {
            let record = mesh.sign_with(key, statement, |draft| {
                if index == short {
                    draft.expires_at = end;
                }
            });
            assert_eq!(mesh.put(node, &record), Ok(()));
        }
        let reader = mesh.subscribe(node, TOPIC);
        mesh.run(89_997);
        assert_ne!(outcome(&mut mesh, node, false), NOT_PERMITTED);
        assert_eq!(mesh.words(reader), ["1"]);
        mesh.run(1);
        assert!(mesh.words(reader).contains(&"subscription_refused".into()));
        assert_eq!(outcome(&mut mesh, node, false), NOT_PERMITTED);
    }
}

#[test]
fn a_new_realm_key_ends_the_memberships_of_the_old_one() {
    let members = |key| {
        let rules = AccessRules::default().trust(realm(), key_id(&signer(key)));
        rules.admit(realm(), Admission::Members)
    };
    let mut mesh = MeshNet::of([member(0, 1).rules(members(REALM_KEY))]);
    let node = mesh.node(&[0]);
    mesh.issue(node, REALM_KEY, membership(node));
    let reader = mesh.subscribe(node, TOPIC);
    mesh.run(1000);
    // A store that is not up to date admits nobody new, but a reload must not end anything.
    mesh.stations[0].set_records_available(false);
    assert_eq!(set_rules(&mut mesh, 0, members(REALM_KEY)), 0);
    mesh.publish(node, 1);
    assert_eq!(mesh.words(reader), ["1"]);
    assert_eq!(set_rules(&mut mesh, 0, members(OTHER_KEY)), 1);
    assert!(mesh.words(reader).contains(&"subscription_refused".into()));
}

#[test]
fn a_node_without_the_capability_gets_an_older_code() {
    let rules = trust()
        .may_publish(realm(), "a", Admission::Open)
        .may_subscribe(realm(), "a", Admission::Open)
        .sealed(realm(), "a");
    for (capabilities, unsealed, foreign, refused) in [
        (0, "not_the_publisher", "not_the_publisher", "not_allowed"),
        (
            capability::RECORDS,
            "not_allowed",
            "not_allowed",
            "not_allowed",
        ),
        (
            capability::RULES,
            "not_sealed",
            "not_permitted",
            "not_permitted",
        ),
    ] {
        let station = &mut station(member(0, 1).rules(rules.clone()));
        let mut far = Far::dial_with(station, at(0), signer(9), capabilities);
        for (id, topic) in [(1, "a"), (2, "b")] {
            let fact = Fact {
                topic,
                ..Fact::numbered(1)
            };
            assert_eq!(
                far.publish(station, at(0), id, &fact.sign(&signer(9))),
                Ok(Intake::Open)
            );
        }
        assert_eq!(far.subscribe(station, at(0), 3, "b"), Ok(Intake::Open));
        assert_eq!(
            far.types(station, at(0)),
            [
                format!("published 1 {unsealed}"),
                format!("published 2 {foreign}"),
                format!("refused 3 {refused}")
            ]
        );
    }
}

#[test]
fn a_report_names_the_request_that_it_counts_last() {
    let station = &mut station(member(0, 1).admit(realm(), only(1)));
    let mut far = Far::dial(station, at(0), signer(9));
    let address = "192.0.2.1:7".parse().unwrap();
    station.set_link_address(station.status().links[0].link, address);
    let long = "é".repeat(1000);
    assert_eq!(far.subscribe(station, at(0), 1, "first"), Ok(Intake::Open));
    assert_eq!(far.subscribe(station, at(0), 2, &long), Ok(Intake::Open));
    for (ms, topic) in [(0, "first"), (10_000, &long[..512])] {
        crate::common::move_to(station, at(ms));
        let request = station.reported_refusal(DiagnosticCode::RegistrationRefused);
        let request = request.unwrap();
        assert_eq!((request.node, request.address), (id(9), Some(address)));
        assert_eq!(request.topic.as_deref(), Some(topic));
    }
}

#[test]
fn a_rule_that_cannot_do_what_it_says_is_named() {
    let none = || Admission::Nodes([].into());
    let open = || trust().may_publish(realm(), "a/**", Admission::Open);
    for (rules, setting) in [
        (trust().sealed(realm(), "a/**/b"), "sealed"),
        (trust().sealed(realm(), "_call/**"), "sealed"),
        (open().may_publish(realm(), "*/b", none()), "may_publish"),
        (open().may_publish(realm(), "a/b", only(1)), "may_publish"),
        (
            trust().admit(realm(), Admission::Org("a/b".into())),
            "admit",
        ),
        (
            AccessRules::default().may_subscribe(realm(), "a", acme()),
            "trust",
        ),
    ] {
        let error = member(0, 1).rules(rules).build().unwrap_err();
        assert_eq!(error.setting, setting);
    }
}

#[test]
fn peers_compare_their_rules_when_they_connect_and_after_a_change() {
    let rules = || trust().may_publish(realm(), TOPIC, only(9));
    let mut mesh = MeshNet::of([member(0, 2).rules(rules()), member(1, 2)]);
    let same = |mesh: &MeshNet| [0, 1].map(|host| mesh.stations[host].status().peers[0].same_rules);
    assert_eq!(same(&mesh), [Some(false); 2]);

    // A station relies on its peer's check, which is why it must know of the difference.
    let (reader, publisher) = (mesh.reader(&[0]), mesh.node(&[1]));
    mesh.publish(publisher, 1);
    assert_eq!(mesh.words(reader), ["1"]);

    set_rules(&mut mesh, 1, rules());
    assert_eq!(same(&mesh), [Some(true); 2]);
    assert_eq!(outcome(&mut mesh, publisher, false), NOT_PERMITTED);
    mesh.cut(0, 1);
    assert_eq!(same(&mesh), [None; 2]);
    mesh.heal();
    assert_eq!(same(&mesh), [Some(true); 2]);
    assert_eq!(mesh.words(reader), NOTHING);
}

#[test]
fn the_digest_is_that_of_the_specification() {
    let realm = RealmId::new([0x11; 32]);
    let node = Admission::Nodes([NodeId::new([0x33; 32])].into());
    let rules = AccessRules::default()
        .sealed(realm, "a/**")
        .sealed(realm, "a/**")
        .may_subscribe(realm, "a/*", acme())
        .may_publish(realm, "a/b", node)
        .may_publish(realm, "a/c", Admission::Name("office".into()))
        .trust(realm, KeyId::new([0x22; 32]))
        .admit(realm, Admission::Members)
        .admit(RealmId::new([0x44; 32]), Admission::Nodes([].into()))
        .admit_by_default(Admission::Nodes([].into()));
    let mut mesh = MeshNet::new(2);
    let wire = std::fs::read_to_string(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../vectors/WIRE.md"
    ));
    let digest = KeyId::from_hex(&wire.unwrap().split_once("    digest: ").unwrap().1[..64]);
    let mut frame = Vec::new();
    Frame::Rules(digest.unwrap().as_bytes()).encode_framed(&mut frame);
    let append = move |output: &[u8]| match output {
        [] => Vec::new(),
        _ => [output, &frame].concat(),
    };
    mesh.rewrites.insert(1, Box::new(append));
    set_rules(&mut mesh, 0, rules);
    set_rules(&mut mesh, 1, AccessRules::default());
    assert_eq!(mesh.stations[0].status().peers[0].same_rules, Some(true));
}

#[test]
fn rules_from_a_node_or_from_a_peer_without_the_capability_are_skipped() {
    let station = &mut station(member(0, 2));
    let mut peer = Far::peer(station, at(0), signer(1));
    let (mesh, resume) = (None, None);
    assert_eq!(
        peer.frame(station, at(0), &Frame::FeedOpen(FeedOpen { mesh, resume })),
        Ok(Intake::Open)
    );
    let node = Far::dial_with(station, at(0), signer(9), capability::RULES);
    for mut far in [peer, node] {
        let read = far.frame(station, at(0), &Frame::Rules(&[0; 32]));
        assert_eq!(read, Ok(Intake::Open));
        assert!(!far.types(station, at(0)).concat().contains("rules"));
    }
    let status = station.status();
    assert_eq!(counter(&status.counters, "unknown_frames"), 2);
    assert_eq!(status.peers[0].same_rules, None);
}
