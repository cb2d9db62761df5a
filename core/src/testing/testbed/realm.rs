//! The private realm: its keys, its issuer and its distributor, as `tidings up` runs them.
//!
//! Every order enters the issuer's lists before it is sent. The renewal runs at an interval and
//! after each new link, so it completes an order that a station has missed, and repairs a station
//! that was restored from a backup.

use alloc::string::String;
use alloc::vec;

use super::host::Host;
use super::network::Network;
use super::operator::Operator;
use crate::collections::btree::BTreeSet;
use crate::crypto::SecretKey;
use crate::distributor::{DistributorConfig, DistributorSecret};
use crate::grant::{Capability, Grant, MAX_LIFE_MS};
use crate::membership::issuer::memory::MemoryList;
use crate::membership::issuer::{Delivery, Issuer, Order, Part, Renewal};
use crate::record::{Statement, Subject, key_id};
use crate::{Duration, Entropy, Group, Instant, KeyId, NodeId, RealmId, Token, WallMs};

/// The pause between two rounds of the realm's renewal, and of the organisation's. A round checks
/// signatures, so the bed runs only as many as it must: each pause is a third of the life of that
/// key's shortest record.
const RENEW_EVERY: [Duration; 2] = [Duration::from_secs(2 * 3600), Duration::from_secs(600)];
const ROTATION: Duration = Duration::from_secs(15 * 60);
const ISSUER_FAILED: &str = "the issuer has refused";

/// The keys of a realm, with the lists of what they have signed.
#[derive(Debug)]
pub(super) struct RealmKeys {
    realm: RealmId,
    org: String,
    group: String,
    realm_seed: [u8; 32],
    realm_key: SecretKey,
    org_key: SecretKey,
    distributor_secret: [u8; 32],
    realm_records: MemoryList,
    terms: MemoryList,
    org_records: MemoryList,
}

impl RealmKeys {
    pub(super) fn new(group: &str, entropy: &mut Entropy) -> Self {
        let (mut segments, realm_seed) = (group.split('/'), entropy.draw());
        Self {
            realm: RealmId::of_name(segments.next().unwrap_or_default()),
            org: segments.next().unwrap_or_default().into(),
            group: group.into(),
            realm_seed,
            realm_key: SecretKey::from_seed(realm_seed),
            org_key: SecretKey::from_seed(entropy.draw()),
            distributor_secret: entropy.draw(),
            realm_records: MemoryList::default(),
            terms: MemoryList::default(),
            org_records: MemoryList::default(),
        }
    }

    pub(super) fn trust(&self) -> (RealmId, KeyId) {
        (self.realm, key_id(&self.realm_key))
    }

    /// The issuers of the realm and of the organisation. A station needs the records of the first
    /// before those of the second.
    fn issuers(&self) -> [Issuer<'_, MemoryList>; 2] {
        let terms = Some(&self.terms);
        [
            Issuer::new(&self.realm_key, self.realm, &self.realm_records, terms),
            Issuer::new(&self.org_key, self.realm, &self.org_records, None),
        ]
    }

    /// Lists the records of the organisation and its distributor, for the renewal to send.
    fn endorse(&self, now: WallMs, node: NodeId) {
        let [of_realm, of_org] = self.issuers();
        let directory = Statement::Directory {
            org: self.org.clone(),
            org_key: key_id(&self.org_key),
        };
        let delegation = Statement::Delegation {
            org: self.org.clone(),
            node,
            distributor: true,
        };
        for (issuer, statement) in [
            (of_realm, directory),
            (of_realm, Statement::Member { node }),
            (of_org, delegation),
        ] {
            if let Some(order) = issuer.endorsement(now, statement).expect(ISSUER_FAILED) {
                issuer.order(now, order).expect(ISSUER_FAILED);
            }
        }
    }
}

#[derive(Debug)]
pub(super) struct Realm {
    keys: RealmKeys,
    operator: Operator,
    pub(super) distributor: Host,
    /// The renewal of each issuer, and the time of its next round.
    renewals: [(Renewal, Instant); 2],
    revoked: BTreeSet<NodeId>,
}

impl Realm {
    pub(super) fn start(keys: RealmKeys, network: &mut Network) -> Self {
        let mut realm = Self {
            operator: Operator::start(network, keys.realm_seed),
            keys,
            distributor: network.add_node("the distributor", None),
            renewals: Default::default(),
            revoked: BTreeSet::new(),
        };
        let distributor = network.id(realm.distributor);
        (network.watch.checker.world).endorse(realm.keys.realm, distributor);
        // The distributor needs its delegation at the stations.
        realm.renew_if_due(network);
        network.start_node(realm.distributor, network.settings(realm.distributor));
        realm.start_distributor(network);
        realm
    }

    /// Starts the service in a new run of the distributor's node.
    pub(super) fn start_distributor(&self, network: &mut Network) {
        let secret = DistributorSecret::new(&self.keys.distributor_secret, ROTATION);
        let config = DistributorConfig::new(self.keys.realm, &self.keys.org)
            .secrets(vec![secret.expect("the rotation is in range")])
            .keep_keys(Duration::MAX)
            .extend_grants(true)
            .removed(self.revoked.iter().copied());
        let (endpoint, now) = network.endpoint(self.distributor);
        let started = endpoint.client_mut().start_distributor(now, config);
        started.expect("the distributor cannot start");
    }

    pub(super) fn is_ready(&self, network: &Network) -> bool {
        let endpoint = network.node(self.distributor).endpoint.as_ref();
        let status = endpoint.and_then(|it| it.client().distributor_status());
        status.is_some_and(|status| status.ready.is_ok())
    }

    /// Whether a node is the issuer's or the distributor's.
    pub(super) fn is_service(&self, node: Host) -> bool {
        node == self.operator.0 || node == self.distributor
    }

    /// Admits a new node, which the caller then starts.
    #[track_caller]
    pub(super) fn invite(&mut self, network: &mut Network, name: &str) -> Host {
        let member = network.add_node(name, None);
        let node = network.id(member);
        let mut order = Order {
            statements: vec![Statement::Member { node }],
            allows_namesakes: true,
            delivery: Delivery::SaveFirst,
            ..Order::default()
        };
        order.notes.names.insert(node, name.into());
        self.carry_out(network, order);
        let date = self.operator.now(network);
        (network.watch.checker.world).invite(date, self.keys.realm, node);
        let group = self.grant(network, member, Duration::from_millis(MAX_LIFE_MS));
        network.node_mut(member).group = Some(group);
        member
    }

    pub(super) fn revoke(&mut self, network: &mut Network, member: Host) {
        let node = network.id(member);
        self.revoked.insert(node);
        if network.node(self.distributor).endpoint.is_some() {
            let client = network.endpoint(self.distributor).0.client_mut();
            if let Some(removed) = client.removed_nodes() {
                removed.insert(node);
            }
        }
        let order = Order {
            statements: vec![Statement::Tombstone(Subject::Member(node))],
            renews_tombstones: true,
            ..Order::default()
        };
        self.carry_out(network, order);
    }

    #[track_caller]
    pub(super) fn grant(&self, network: &Network, node: Host, life: Duration) -> Group {
        let (keys, now) = (&self.keys, self.operator.now(network));
        let capability = Capability::GroupKeys { org: &keys.org };
        let end = now.saturating_add(life.as_millis().try_into().unwrap_or(u64::MAX));
        let grant = Grant::new(keys.realm, capability, network.id(node), now, end);
        let signed = grant.sign(&keys.org_key);
        let token = Token::new(signed.expect("a grant must last from 1 ms to 30 days"));
        Group::new(keys.realm, &keys.group).pull_keys().token(token)
    }

    #[track_caller]
    fn carry_out(&mut self, network: &mut Network, order: Order) {
        // An operator's command makes new connections, so it reaches a station that has just
        // returned.
        if !self.operator.has_every_link(network) {
            self.operator.restart(network);
            self.renewals = Default::default();
            self.renew_if_due(network);
        }
        let (now, [issuer, _]) = (self.operator.now(network), self.keys.issuers());
        let job = issuer.order(now, order).and_then(|it| it.send(now));
        self.operator.run(network, job).expect(ISSUER_FAILED);
    }

    pub(super) fn next_round(&self) -> Instant {
        self.renewals[0].1.min(self.renewals[1].1)
    }

    pub(super) fn renew_if_due(&mut self, network: &mut Network) {
        let (operator, time) = (self.operator, network.time());
        let has_new_link = operator.take_news(network)
            && (self.renewals[0].0).has_new_link(&operator.link_counts(network));
        if !has_new_link && time < self.next_round() {
            return;
        }
        let now = operator.now(network);
        // After a month without a station, these records are too old for a renewal.
        self.keys.endorse(now, network.id(self.distributor));
        let issuers = self.keys.issuers().into_iter().zip(RENEW_EVERY);
        for ((renewal, next_round), (issuer, pause)) in self.renewals.iter_mut().zip(issuers) {
            if !has_new_link && time < *next_round {
                continue;
            }
            *next_round = time.saturating_add(pause);
            renewal.begin_round(operator.link_counts(network), []);
            for part in Part::IN_ORDER {
                let records = renewal.records(now, issuer, part);
                operator.run(network, records).expect(ISSUER_FAILED);
            }
            let terms = renewal.terms(now, issuer, WallMs::new(0), &|_| None);
            operator.run(network, terms).expect(ISSUER_FAILED);
        }
    }
}
