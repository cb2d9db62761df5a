//! Who gets keys, and from whom.

use tidings::call::{Call, CallError};
use tidings::code::UnopenedReason::{self, *};
use tidings::code::{SealPolicy, SourceRefusal};
use tidings::distributor::{DistributorConfig, NotReady, Pull, Restriction};
use tidings::grant::{Capability, Grant, GrantError};
use tidings::keyring::KeySelector;
use tidings::record::{RecordError, Statement, Subject};
use tidings::{Group, GroupId, Publish, RealmId, Refusal, Token};
use tidings_sim::Deployment;

use super::{DISTRIBUTOR, MINUTE, Member, PREFIX, READER, WRITER, site, status};
use crate::common::secs;

const ORG: u64 = Deployment::ORG_KEY;
const REALM: u64 = Deployment::REALM_KEY;
const GRANTED: Result<SealPolicy, UnopenedReason> = Ok(SealPolicy::Required);

/// Signs a variation of the reader's grant.
fn grant<'a>(site: &Deployment, issuer: u64, change: impl FnOnce(&mut Grant<'a>)) -> Vec<u8> {
    let mut grant = site.grant(READER);
    change(&mut grant);
    grant.sign(&site.signer(issuer)).unwrap()
}

fn group(prefix: &str, token: &[u8]) -> Group {
    Group::new(Deployment::realm(), prefix)
        .token(Token::new(token.into()))
        .pull_keys()
}

/// Makes one pull as the reader.
fn pull(site: &mut Deployment, group: Group) -> Result<SealPolicy, UnopenedReason> {
    let group = site
        .with(READER, |client, now| client.join_group(now, group))
        .unwrap();
    site.run_ms(100);
    site.with(READER, |client, now| {
        let status = client.group(group).unwrap();
        client.leave_group(now, group).unwrap();
        status.policy.ok_or_else(|| status.failed.unwrap())
    })
}

#[test]
fn only_the_organisations_valid_grant_to_the_signer_of_the_call_counts() {
    let site = &mut site(|config| config);
    let (now, valid) = (site.net.now().wall, grant(site, ORG, |_| {}));
    let mut altered = valid.clone();
    *altered.last_mut().unwrap() ^= 1;
    for token in [
        vec![],
        vec![0xbb; 40],
        altered,
        grant(site, READER, |_| {}),
        grant(site, REALM, |_| {}),
        grant(site, ORG, |grant| grant.audience = site.id(WRITER)),
        grant(site, ORG, |grant| grant.realm = RealmId::of_name("other")),
        grant(site, ORG, |grant| {
            grant.capability = Capability::GroupKeys { org: "acm" }
        }),
        grant(site, ORG, |grant| {
            grant.capability = Capability::Subscribe { prefix: "acme" }
        }),
        grant(site, ORG, |grant| grant.expires_at = now.saturating_add(1)),
        grant(site, ORG, |grant| {
            grant.not_before = now.saturating_add(6 * MINUTE)
        }),
    ] {
        assert_eq!(pull(site, group(PREFIX, &token)), Err(NotAuthorized));
    }
    assert_eq!(status(site).groups, 0);
    assert_eq!(pull(site, group(PREFIX, &valid)), GRANTED);
    assert_eq!(
        status(site).pulls,
        [("admitted", 1), ("not_authorized", 11)].into()
    );
}

#[test]
fn a_membership_extends_only_the_organisations_own_full_grant() {
    let restricted = "plant/acme/hr";
    for extends in [false, true] {
        let site = &mut site(|config| {
            config
                .extend_grants(extends)
                .restrict(restricted, Restriction::Refusing)
        });
        let age = |grant: &mut Grant<'_>| {
            grant.not_before = grant.not_before.saturating_sub(400 * 1440 * MINUTE);
            grant.expires_at = grant.expires_at.saturating_sub(400 * 1440 * MINUTE);
        };
        let full = grant(site, ORG, age);
        let shorter = grant(site, ORG, |grant| {
            age(grant);
            grant.expires_at = grant.expires_at.saturating_sub(1);
        });
        let proof = grant(site, ORG, |grant| {
            age(grant);
            (grant.audience, grant.depth) = (site.id(7), 1);
        });
        let passed_on = grant(site, 7, |grant| {
            age(grant);
            grant.proof = Some(&proof[..]);
        });
        let realms = grant(site, REALM, |grant| {
            age(grant);
            grant.capability = Capability::Subscribe { prefix: restricted };
        });
        for (prefix, token) in [
            (PREFIX, &shorter),
            (PREFIX, &passed_on),
            (restricted, &realms),
            (restricted, &full),
        ] {
            assert_eq!(pull(site, group(prefix, token)), Err(NotAuthorized));
        }
        let expected = |extended| {
            if extends {
                extended
            } else {
                Err(NotAuthorized)
            }
        };
        assert_eq!(pull(site, group(PREFIX, &full)), expected(GRANTED));
        site.revoke(READER);
        assert_eq!(pull(site, group(PREFIX, &full)), expected(Err(NotAMember)));
    }
}

#[test]
fn a_chain_needs_depth_and_ends_with_a_removed_delegator() {
    let site = &mut site(|config| config);
    let first = grant(site, ORG, |grant| {
        (grant.audience, grant.depth) = (site.id(7), 2)
    });
    let second = grant(site, 7, |grant| {
        (grant.audience, grant.depth, grant.proof) = (site.id(8), 1, Some(&first[..]))
    });
    let third = grant(site, 8, |grant| grant.proof = Some(&second));
    for (issuer, proof) in [(READER, &third), (9, &second)] {
        let mut next = site.grant(WRITER);
        next.proof = Some(proof);
        assert_eq!(
            next.sign(&site.signer(issuer)),
            Err(GrantError::BrokenChain)
        );
    }
    assert_eq!(pull(site, group(PREFIX, &third)), GRANTED);
    let delegator = site.id(7);
    site.with(DISTRIBUTOR, |client, _| {
        client.removed_nodes().unwrap().insert(delegator)
    });
    assert_eq!(pull(site, group(PREFIX, &third)), Err(NotAuthorized));
}

#[test]
fn restricted_groups_refuse_or_count_the_organisations_grant() {
    let (counted, closed) = ("plant/acme/hr", "plant/acme/hr/pay");
    let site = &mut site(|config| {
        config
            .policy(SealPolicy::Off)
            .restrict(counted, Restriction::Counting)
            .restrict(closed, Restriction::Refusing)
    });
    let subscribe = |issuer| {
        grant(site, issuer, |grant| {
            grant.capability = Capability::Subscribe { prefix: closed }
        })
    };
    let (org, realm, self_made) = (grant(site, ORG, |_| {}), subscribe(REALM), subscribe(ORG));
    let both = [&org[..], &realm].concat();
    for (prefix, token, expected) in [
        ("plant/acme/hrx", &org, Ok(SealPolicy::Off)),
        (counted, &org, GRANTED),
        (counted, &realm, Err(NotAuthorized)),
        (closed, &org, Err(NotAuthorized)),
        ("plant/acme/hr/pay/may", &org, Err(NotAuthorized)),
        (closed, &self_made, Err(NotAuthorized)),
        (closed, &realm, GRANTED),
        (closed, &both, GRANTED),
    ] {
        assert_eq!(pull(site, group(prefix, token)), expected, "{prefix}");
    }
    let counts = status(site).restricted;
    assert_eq!(
        counts[counted],
        [("not_authorized", 1), ("would_refuse", 1)].into()
    );
    assert_eq!(
        counts[closed],
        [("admitted", 2), ("not_authorized", 3)].into()
    );
}

/// Publishes as the reader. Returns the length of the restricted prefix if that refuses it.
fn restricted_segments(site: &mut Deployment, group: GroupId, topic: &str) -> Option<u8> {
    site.run_ms(100);
    let request = Publish::raw(Deployment::realm(), topic, vec![1]).group(group);
    let refused = site.with(READER, |client, now| client.publish(now, request));
    match refused.err()?.reason {
        Refusal::GroupRestricted { segments, .. } => Some(segments),
        other => panic!("{other}"),
    }
}

#[test]
fn a_wider_group_seals_nothing_under_a_refusing_prefix() {
    let site = &mut site(|config| {
        config
            .restrict("plant/acme/hr", Restriction::Counting)
            .restrict("plant/acme/pay", Restriction::Refusing)
            .restrict("plant/acme/pay/board", Restriction::Refusing)
    });
    let prefix = "plant/acme/pay";
    let token = grant(site, REALM, |grant| {
        grant.capability = Capability::Subscribe { prefix }
    });
    let wide = site.join(READER, "plant/acme");
    let narrow = site.join_with(READER, prefix, token);
    for (group, topic, segments) in [
        (wide, "plant/acme/pay", Some(3)),
        (wide, "plant/acme/pay/x", Some(3)),
        (wide, "plant/acme/pay/board/x", Some(4)),
        (wide, "plant/acme/payday", None),
        (wide, "plant/acme/hr/x", None),
        (narrow, "plant/acme/pay/x", None),
        (narrow, "plant/acme/pay/board", Some(4)),
    ] {
        assert_eq!(restricted_segments(site, group, topic), segments, "{topic}");
    }
}

#[test]
fn a_group_with_more_restricted_prefixes_than_an_answer_holds_seals_nothing() {
    // Each prefix takes 512 bytes of the answer.
    let prefix = |number: usize| format!("plant/acme/{number:0249}/{:0248}", 0);
    for (count, segments) in [(64, None), (65, Some(2))] {
        let site = &mut site(|config| {
            (0..count).fold(config, |config, number| {
                config.restrict(prefix(number), Restriction::Refusing)
            })
        });
        let wide = site.join(READER, "plant/acme");
        assert_eq!(restricted_segments(site, wide, "plant/acme/x"), segments);
        assert!(restricted_segments(site, wide, &prefix(count - 1)).is_some());
    }
}

#[test]
fn every_pull_checks_the_membership() {
    let site = &mut site(|config| config);
    let pinned = group(PREFIX, &grant(site, ORG, |_| {})).pin_distributor(site.id(DISTRIBUTOR));
    for (available, expected) in [
        (true, GRANTED),
        (false, Err(MembershipUnknown)),
        (true, GRANTED),
    ] {
        (0..2).for_each(|station| {
            site.net
                .at_station(station)
                .set_records_available(available)
        });
        assert_eq!(pull(site, pinned.clone()), expected);
    }
    // The second station still reports the endorsement.
    site.revoke(READER);
    assert_eq!(pull(site, pinned), Err(NotAMember));
}

#[test]
fn a_slow_lookup_delays_no_other_pull_and_a_removal_overtakes_it() {
    let site = &mut site(|config| config);
    site.net.delay(site.index(DISTRIBUTOR), 1, secs(3));
    let [writer, reader] = [WRITER, READER].map(|node| Member::join(site, node));
    let removed = site.id(READER);
    site.with(DISTRIBUTOR, |client, _| {
        client.removed_nodes().unwrap().insert(removed)
    });
    assert!(reader.keys(site).pending);
    site.run_ms(1100);
    assert_eq!(writer.keys(site).periods, 1);
    assert_eq!(reader.keys(site).failed, Some(NotAMember));
}

#[test]
fn joining_again_renews_the_token_at_once() {
    let site = &mut site(|config| config);
    site.join_with(READER, PREFIX, vec![]);
    site.run_ms(40_000);
    let group = site.join(READER, PREFIX);
    site.run_ms(10);
    assert_eq!(
        site.with(READER, |client, _| client.group(group))
            .unwrap()
            .periods,
        1
    );
}

#[test]
fn a_pin_excludes_other_distributors_and_an_unpinned_member_fails_over() {
    let site = &mut site(|config| config);
    let any = group(PREFIX, &grant(site, ORG, |_| {}));
    site.delegate(WRITER);
    site.distribute(WRITER, |config| config);
    for (down, up) in [(DISTRIBUTOR, WRITER), (WRITER, DISTRIBUTOR)] {
        site.with(down, |client, now| client.stop_distributor(now));
        let [to_down, to_up] = [down, up].map(|node| any.clone().pin_distributor(site.id(node)));
        assert_eq!(pull(site, to_down), Err(NoDistributor));
        assert_eq!(pull(site, to_up), GRANTED);
        assert_eq!(pull(site, any.clone()), GRANTED);
        site.distribute(down, |config| config);
    }
}

#[test]
fn a_distributor_stops_with_its_delegation() {
    let site = &mut site(|config| config);
    assert_eq!(status(site).ready, Ok(()));
    let (node, any) = (
        site.id(DISTRIBUTOR),
        group(PREFIX, &grant(site, ORG, |_| {})),
    );
    let publisher_only = Statement::Delegation {
        org: "acme".into(),
        node,
        distributor: false,
    };
    let tombstone = Statement::Tombstone(Subject::Delegation("acme".into(), node));
    for (statement, reason) in [
        (publisher_only, SourceRefusal::NotDelegated),
        (tombstone, SourceRefusal::Withdrawn),
    ] {
        site.issue(ORG, statement);
        assert_eq!(pull(site, any.clone()), Err(NoDistributor));
        site.run_ms(MINUTE);
        assert_eq!(
            pull(site, any.clone().pin_distributor(node)),
            Err(NoDistributor)
        );
        assert_eq!(
            status(site).ready,
            Err(NotReady::Delegation(RecordError::Denied(reason)))
        );
        site.delegate(DISTRIBUTOR);
        site.run_ms(2100);
        assert_eq!(pull(site, any.clone()), GRANTED);
    }
}

#[test]
fn groups_are_bounded_and_belong_to_the_organisation() {
    let site = &mut site(|config| config.max_groups(4));
    let token = &grant(site, ORG, |_| {});
    assert_eq!(pull(site, group("plant/acme/a", token)), GRANTED);
    assert_eq!(pull(site, group(PREFIX, token)), Err(NoDistributor));
    Member::join(site, WRITER);
    assert_eq!(pull(site, group(PREFIX, token)), GRANTED);
    for prefix in ["plant/other/a", "acme", "plant/acme/*", "plant/acme/"] {
        let body = Pull {
            which: KeySelector::Current,
            prefix,
            token,
        }
        .encode();
        let call = Call::new(
            Deployment::realm(),
            site.id(DISTRIBUTOR),
            "acme/group_keys_v1",
            body,
        );
        let call = site
            .with(READER, |client, now| client.call(now, &call))
            .unwrap();
        site.run_ms(10);
        let result = site.with(READER, |client, _| client.poll_reply(call));
        assert_eq!(result, Some(Err(CallError::Failed("unknown_group".into()))));
    }
}

#[test]
fn only_groups_in_use_count_towards_the_limit() {
    let site = &mut site(|config| config.max_groups(1).keep_keys(secs(86_400)));
    let token = &grant(site, ORG, |_| {});
    assert_eq!(pull(site, group("plant/acme/a", token)), GRANTED);
    assert_eq!(pull(site, group(PREFIX, token)), Err(NoDistributor));
    for _ in 0..4 {
        site.run_ms(21 * MINUTE);
        site.delegate(DISTRIBUTOR);
    }
    assert_eq!(pull(site, group(PREFIX, token)), GRANTED);
    // The idle group keeps its key for history, and its return would exceed its creator's share.
    assert_eq!(status(site).keys, 2);
    assert_eq!(pull(site, group("plant/acme/a", token)), Err(NoDistributor));
}

#[test]
fn an_invalid_setting_is_named() {
    let site = &mut site(|config| config);
    let valid = || DistributorConfig::new(Deployment::realm(), "acme");
    for (node, config, setting) in [
        (
            READER,
            DistributorConfig::new(RealmId::of_name("other"), "acme"),
            "trust",
        ),
        (
            READER,
            DistributorConfig::new(Deployment::realm(), "a/b"),
            "org",
        ),
        (READER, valid().rotation(secs(59)), "rotation"),
        (READER, valid().max_groups(0), "max_groups"),
        (
            READER,
            valid().restrict("plant/other", Restriction::Refusing),
            "restrict",
        ),
        (DISTRIBUTOR, valid(), "distributor"),
    ] {
        let result = site.with(node, |client, now| client.start_distributor(now, config));
        assert_eq!(result.unwrap_err().setting, setting);
    }
}
