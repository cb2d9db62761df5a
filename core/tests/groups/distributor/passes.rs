//! Holders of passes, with a real station and a real distributor.

mod station;

use std::collections::BTreeSet;

use proptest::prelude::*;
use tidings::code::UnopenedReason;
use tidings::distributor::{DistributorConfig, DistributorSecret};
use tidings::pass::{PassDraft, segment};
use tidings::record::{Inviter, Query, Record, Statement, TermDraft};
use tidings::{Admission, Duration, Item, Sources, topic};
use tidings_sim::Deployment;

use super::{DISTRIBUTOR, MINUTE, Member, PREFIX, WRITER};
use crate::common::lagging;

const SITE: u64 = 10;
const PAGE: u64 = 11;
const ALL: &str = "plant/acme/**";

/// A station that admits only members, a distributor, a writer, an inviter and a stranger.
fn site() -> Deployment {
    site_with(|config| config)
}

fn site_with(configure: impl FnOnce(DistributorConfig) -> DistributorConfig) -> Deployment {
    mesh_of(1, configure)
}

/// The stranger uses the last of these stations, and all other nodes use the first.
fn mesh_of(
    stations: usize,
    configure: impl FnOnce(DistributorConfig) -> DistributorConfig,
) -> Deployment {
    let mut site = Deployment::new(1, false);
    site.add_mesh(stations, |config| {
        config.admit(Deployment::realm(), Admission::Members)
    });
    for node in [DISTRIBUTOR, WRITER] {
        site.add_node(node, &[0]);
        site.admit(node);
    }
    site.delegate(DISTRIBUTOR);
    site.distribute(DISTRIBUTOR, configure);
    site.add_node(PAGE, &[stations - 1]);
    make_inviter(&mut site, &[ALL]);
    site
}

fn texts(filters: &[impl AsRef<str>]) -> Vec<String> {
    filters.iter().map(|it| it.as_ref().to_owned()).collect()
}

/// Admits `SITE` again, and returns its term.
fn make_inviter(site: &mut Deployment, filters: &[impl AsRef<str>]) -> Record {
    let mut draft = TermDraft::new(site.id(SITE));
    draft.reflect(&site.admit(SITE), true);
    draft.term.inviter = Some(Inviter::new(PREFIX.into(), texts(filters)).unwrap());
    let term = draft.to_record(Deployment::realm(), site.net.now().wall);
    let term = term.sign(&site.signer(Deployment::REALM_KEY)).unwrap();
    assert!(site.put(0, &term));
    term
}

fn draft(site: &Deployment, read: &[impl AsRef<str>]) -> PassDraft {
    let now = site.net.now().wall;
    PassDraft::new(Deployment::realm(), site.id(PAGE), texts(read), now)
}

fn sign(site: &Deployment, draft: &PassDraft) -> Vec<u8> {
    draft.sign(&site.signer(SITE)).unwrap().as_bytes().to_vec()
}

fn token(site: &Deployment, draft: &PassDraft) -> Vec<u8> {
    let grant = site.grant(SITE).sign(&site.signer(Deployment::ORG_KEY));
    [sign(site, draft), grant.unwrap()].concat()
}

/// Joins the group with this pass, and subscribes.
fn open_page(site: &mut Deployment, pass: &PassDraft) -> Member {
    let group = site.join_with(PAGE, PREFIX, token(site, pass));
    let request = lagging(Deployment::realm(), format!("{PREFIX}/*"), Sources::Members);
    let stream = site.with(PAGE, |client, now| {
        client.subscribe(now, request.group(group))
    });
    site.run_ms(100);
    Member {
        node: PAGE,
        group,
        stream: stream.unwrap(),
    }
}

/// Why the page gets no key for a group with this token, if it gets none.
fn key_refusal(site: &mut Deployment, prefix: &str, token: Vec<u8>) -> Option<UnopenedReason> {
    let group = site.join_with(PAGE, prefix, token);
    site.run_ms(1000);
    let status = site.with(PAGE, |client, _| client.group(group)).unwrap();
    assert_eq!(status.policy.is_none(), status.failed.is_some());
    site.with(PAGE, |client, now| client.leave_group(now, group))
        .unwrap();
    status.failed
}

#[test]
fn a_holder_reads_through_a_peer_across_rotations_until_its_inviter_is_revoked() {
    let mut site = mesh_of(2, |config| config.rotation(Duration::from_secs(60)));
    let writer = Member::join(&mut site, WRITER);
    let pass = draft(&site, &[ALL]);
    let page = open_page(&mut site, &pass);
    for _ in 0..3 {
        writer.publish(&mut site).unwrap();
        site.run_ms(MINUTE);
    }
    let items = site.net.items(site.index(PAGE), page.stream);
    let keys = BTreeSet::from_iter(items.iter().filter_map(|item| match item {
        Item::Fact(fact) => fact.seal_key_id(),
        _ => None,
    }));
    assert_eq!((keys.len(), items.len()), (3, 3), "{items:?}");

    site.revoke(SITE);
    writer.publish(&mut site).unwrap();
    site.run_ms(1000);
    assert_eq!(page.read(&mut site).0.len(), 0);
}

#[test]
fn a_holder_reads_without_a_notice_while_its_short_passes_are_replaced() {
    let mut site = site();
    let short = |site: &Deployment| {
        let mut pass = draft(site, &[ALL]);
        (pass.since, pass.expires_at) = (Some(pass.issued_at), pass.issued_at.saturating_add(3000));
        pass
    };
    let writer = Member::join(&mut site, WRITER);
    let first = short(&site);
    let page = open_page(&mut site, &first);
    for _ in 0..10 {
        writer.publish(&mut site).unwrap();
        site.join_with(PAGE, PREFIX, token(&site, &short(&site)));
        site.run_ms(2000);
    }
    let items = site.net.items(site.index(PAGE), page.stream);
    let facts = items.iter().filter(|item| matches!(item, Item::Fact(_)));
    assert_eq!((facts.count(), items.len()), (10, 10), "{items:?}");

    site.run_ms(1100);
    writer.publish(&mut site).unwrap();
    assert_eq!(page.read(&mut site).0.len(), 0);
    // The client asks again at once, without waiting for its backoff.
    site.join_with(PAGE, PREFIX, token(&site, &draft(&site, &[ALL])));
    site.run_ms(10);
    writer.publish(&mut site).unwrap();
    site.run_ms(1000);
    assert_eq!(
        page.read(&mut site).0.last().map(|fact| fact.seq()),
        Some(12)
    );
}

/// The first pass ends at each step of a pull, and the next one arrives shortly before or after.
#[test]
fn no_pull_is_refused_for_a_pass_that_has_been_replaced() {
    let steps = || (5..300).step_by(20);
    for (ends_ms, replaced_ms) in steps().flat_map(|ends| steps().map(move |it| (ends, it))) {
        let mut site = site();
        for node in [PAGE, DISTRIBUTOR] {
            site.net
                .delay(site.index(node), 0, Duration::from_millis(20));
        }
        let mut first = draft(&site, &[ALL]);
        first.expires_at = first.issued_at.saturating_add(ends_ms);
        let group = site.join_with(PAGE, PREFIX, token(&site, &first));
        let keys = |site: &mut Deployment| site.with(PAGE, |client, _| client.group(group));
        site.run_ms(replaced_ms);
        let failures = keys(&mut site).unwrap().stats.failures;
        site.join_with(PAGE, PREFIX, token(&site, &draft(&site, &[ALL])));
        let case = format!("ended after {ends_ms} ms, replaced after {replaced_ms} ms");
        let gets_keys = (0..200).any(|_| {
            site.run_ms(100);
            let keys = keys(&mut site).unwrap();
            // An answer is lost while the page has no pass, but facts wait out such a failure.
            if let Some(reason) = keys.failed.filter(|_| keys.stats.failures > failures) {
                assert_eq!(reason, UnopenedReason::NoDistributor, "{case}");
            }
            keys.policy.is_some()
        });
        assert!(gets_keys, "{case}");
    }
}

#[test]
fn a_pull_fails_if_the_new_token_is_refused_too() {
    let mut site = site();
    site.net
        .delay(site.index(PAGE), 0, Duration::from_millis(20));
    let bare = |site: &Deployment| sign(site, &draft(site, &[ALL]));
    let first = bare(&site);
    site.join_with(PAGE, PREFIX, first.clone());
    site.run_ms(10);
    let second = bare(&site);
    assert_ne!(first, second);
    let refusal = key_refusal(&mut site, PREFIX, second);
    assert_eq!(refusal, Some(UnopenedReason::NotAuthorized));
}

#[test]
fn a_holder_shows_its_pass_on_a_new_link() {
    let mut site = site();
    let writer = Member::join(&mut site, WRITER);
    let pass = draft(&site, &[ALL]);
    let page = open_page(&mut site, &pass);
    site.with(PAGE, |client, now| client.reconnect(now));
    site.run_ms(5000);
    writer.publish(&mut site).unwrap();
    page.read_one(&mut site);
}

#[test]
fn a_holder_may_look_up_terms_and_a_stranger_may_not() {
    let mut site = site();
    let find = |site: &mut Deployment| {
        let query = Query::Term(Deployment::realm(), site.id(SITE));
        let request = site.with(PAGE, |client, now| client.find_records(now, query));
        site.run_ms(10);
        let found = site.with(PAGE, |client, _| client.poll_found(request.unwrap()));
        found.unwrap().unwrap()[0].term().is_some()
    };
    assert!(!find(&mut site));
    site.join_with(PAGE, PREFIX, token(&site, &draft(&site, &[ALL])));
    assert!(find(&mut site));
}

#[test]
fn a_holder_gets_only_its_inviters_group_and_only_with_its_inviters_grant() {
    let mut site = site();
    let pass = draft(&site, &[ALL]);
    let (whole, bare) = (token(&site, &pass), sign(&site, &pass));
    let own = site.grant(PAGE).sign(&site.signer(Deployment::ORG_KEY));
    let refused = Some(UnopenedReason::NotAuthorized);
    for (prefix, token, expected) in [
        (PREFIX, whole.clone(), None),
        ("plant/acme", whole.clone(), refused),
        ("plant/acme/line/new", whole, refused),
        (PREFIX, bare.clone(), refused),
        (PREFIX, [bare, own.unwrap()].concat(), refused),
    ] {
        assert_eq!(key_refusal(&mut site, prefix, token), expected, "{prefix}");
    }
    assert_eq!(super::status(&mut site).groups, 1);
}

/// The page is a member here and sends its own calls, so the station lets every one through.
mod distributor {
    use tidings::call::{Call, CallError};
    use tidings::distributor::Pull;
    use tidings::keyring::KeySelector;

    use super::*;

    fn pull(site: &mut Deployment, which: KeySelector, token: &[u8]) -> Result<Vec<u8>, String> {
        let procedure = match which {
            KeySelector::Current => "acme/group_keys_v1",
            _ => "acme/group_key_history_v1",
        };
        let prefix = PREFIX;
        let body = Pull {
            which,
            prefix,
            token,
        };
        let target = site.id(DISTRIBUTOR);
        let call = Call::new(Deployment::realm(), target, procedure, body.encode());
        let id = site.with(PAGE, |client, now| client.call(now, &call));
        site.run_ms(100);
        let reply = site.with(PAGE, |client, _| client.poll_reply(id.unwrap()));
        reply.unwrap().map_err(|error| match error {
            CallError::Failed(text) => text,
            other => panic!("{other:?}"),
        })
    }

    #[test]
    fn it_checks_the_pass_and_the_inviter_itself() {
        type Change = fn(&mut Deployment, &mut PassDraft);
        let changes: [(Change, Option<&str>); 7] = [
            (|_, _| {}, None),
            (
                |site, pass| pass.node = site.id(WRITER),
                Some("not_authorized"),
            ),
            (
                |_, pass| pass.realm = tidings::RealmId::of_name("other"),
                Some("not_authorized"),
            ),
            (|site, _| site.run_ms(1000), Some("not_a_member")),
            (|site, _| site.revoke(SITE), Some("not_a_member")),
            (|site, _| drop(site.admit(SITE)), Some("not_a_member")),
            (
                |site, _| {
                    let node = site.id(SITE);
                    site.with(DISTRIBUTOR, |client, _| {
                        client.removed_nodes().unwrap().insert(node)
                    });
                },
                Some("not_a_member"),
            ),
        ];
        for (change, expected) in changes {
            let mut site = site();
            site.admit(PAGE);
            let mut pass = draft(&site, &[ALL]);
            pass.expires_at = pass.issued_at.saturating_add(1000);
            change(&mut site, &mut pass);
            let token = token(&site, &pass);
            let refusal = pull(&mut site, KeySelector::Current, &token).err();
            assert_eq!(refusal.as_deref(), expected);
        }
    }

    #[test]
    fn it_serves_no_period_that_ended_before_since() {
        let secret = DistributorSecret::new(&[7; 32], Duration::from_millis(15 * MINUTE)).unwrap();
        let mut site = site_with(|config| {
            let config = config.secrets(vec![secret.clone()]);
            config.keep_keys(Duration::from_secs(86_400))
        });
        site.admit(PAGE);
        let mut pass = draft(&site, &[ALL]);
        let now = pass.issued_at;
        let id = |minutes: u64| {
            let (group, time) = (
                (Deployment::realm(), PREFIX),
                now.saturating_sub(minutes * MINUTE),
            );
            *secret.period_at(group, false, time).key().id()
        };
        let whole = token(&site, &pass);
        assert!(pull(&mut site, KeySelector::One(id(75)), &whole).is_ok());
        pass.since = Some(now.saturating_sub(60 * MINUTE));
        let limited = token(&site, &pass);
        let refusal = pull(&mut site, KeySelector::One(id(75)), &limited);
        assert_eq!(refusal.unwrap_err(), "period_expired");
        let has = |range: &[u8], minutes| range.windows(8).any(|bytes| bytes == id(minutes));
        let range = pull(&mut site, KeySelector::One(id(60)), &whole).unwrap();
        assert!(has(&range, 60) && has(&range, 75));
        let range = pull(&mut site, KeySelector::One(id(60)), &limited).unwrap();
        assert!(has(&range, 60) && !has(&range, 75));
    }
}

#[test]
fn an_inviter_belongs_to_the_latest_admission() {
    let mut site = site();
    site.run_ms(5);
    let inviter = TermDraft::of(&make_inviter(&mut site, &[ALL])).unwrap();
    let mut reflected = inviter.clone();
    reflected.term.inviter = None;
    reflected.merge(&inviter);
    assert_eq!(reflected, inviter);

    let node = site.id(SITE);
    let tombstone = Statement::Tombstone(tidings::record::Subject::Member(node));
    for change in [Statement::Member { node }, tombstone] {
        let (mut later, mut earlier) = (inviter.clone(), inviter.clone());
        later.reflect(&site.record(Deployment::REALM_KEY, change), true);
        earlier.merge(&later);
        later.merge(&inviter);
        assert_eq!((later.term.inviter, earlier.term.inviter), (None, None));
    }
}

proptest! {
    #[test]
    fn each_text_has_a_plain_segment_of_its_own(a in "[a_%2F*/é]{0,4}", b in "[a_%2F*/é]{0,4}") {
        prop_assert!(topic::is_topic_segment(&segment(&a)) && !topic::is_system(&segment(&a)));
        prop_assert_eq!(segment(&a) == segment(&b), a == b);
    }
}
