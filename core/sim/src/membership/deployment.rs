//! A realm with its operator on a simulated network, shared by the simulator, tests and benchmarks.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use tidings::crypto::{SecretKey, Signer};
use tidings::distributor::DistributorConfig;
use tidings::grant::{Capability, Grant, MAX_LIFE_MS};
use tidings::record::{Record, RecordDraft, Statement, Subject, key_id};
use tidings::{
    Client, ClientConfig, Duration, Group, GroupId, NodeId, Now, RealmId, StationConfig, Token,
};

use crate::net::Processor;
use crate::{Net, ScriptedStation, Settings, fake_signer};

/// The key of the first station. The operator's node at each station has a key of its own.
const STATION_KEYS: u64 = 1 << 32;
const OPERATOR_KEYS: u64 = 2 << 32;

/// Stations and nodes that trust one realm key. A node is named by the number of its key.
///
/// Methods panic if a node is not running or a setting is invalid.
#[derive(Debug)]
pub struct Deployment {
    /// The network.
    pub net: Net,
    /// The settings from which each node starts. It may also publish in the clear beside its group.
    pub(crate) settings: Settings,
    real_keys: bool,
    stations: usize,
    /// The index of each node in the network, and its stations.
    nodes: BTreeMap<u64, (usize, Vec<usize>)>,
    starts: u64,
}

impl Deployment {
    /// The realm's key.
    pub const REALM_KEY: u64 = u64::MAX;
    /// The organisation's key.
    pub const ORG_KEY: u64 = u64::MAX - 1;
    /// The organisation's name.
    pub const ORG: &str = "acme";

    /// Creates a deployment without stations, whose nodes have [`Settings::SendOnce`].
    pub fn new(seed: u8, real_keys: bool) -> Self {
        Self {
            net: Net::new(seed),
            settings: Settings::SendOnce,
            real_keys,
            stations: 0,
            nodes: BTreeMap::new(),
            starts: 0,
        }
    }

    /// The realm, named `plant`.
    pub fn realm() -> RealmId {
        RealmId::of_name("plant")
    }

    /// The key with this number.
    pub fn signer(&self, key: u64) -> Box<dyn Signer> {
        signer(self.real_keys, key)
    }

    /// The node id of a key.
    pub fn id(&self, key: u64) -> NodeId {
        self.signer(key).node_id()
    }

    /// Adds `count` stations that are peers of each other.
    pub fn add_mesh(&mut self, count: usize, configure: impl Fn(StationConfig) -> StationConfig) {
        let mesh = self.stations..self.stations + count;
        for index in mesh.clone() {
            let peers = mesh.clone().filter(|peer| *peer != index);
            let peers = peers.map(|peer| self.id(STATION_KEYS + peer as u64));
            let config = peers.fold(station_config(self.real_keys, index), StationConfig::peer);
            self.net.station(configure(config));
        }
        mesh.for_each(|_| self.add_operator());
    }

    /// Adds a scripted station without peers.
    pub fn add_scripted(&mut self) {
        let (real_keys, index) = (self.real_keys, self.stations);
        let station =
            ScriptedStation::new(move || station_config(real_keys, index), self.net.now());
        self.net
            .scripted_station(station.expect("a valid configuration"));
        self.add_operator();
    }

    fn add_operator(&mut self) {
        self.add_node(OPERATOR_KEYS + self.stations as u64, &[self.stations]);
        self.stations += 1;
    }

    /// Adds a node and lets it connect.
    pub fn add_node(&mut self, key: u64, stations: &[usize]) {
        self.add_host(key, stations);
        self.restart(key, key);
    }

    /// Adds the host of a node that does not run yet, and returns its index in the network.
    pub fn add_host(&mut self, key: u64, stations: &[usize]) -> usize {
        let client = self.net.client_of(stations.to_vec());
        self.nodes.insert(key, (client, stations.to_vec()));
        client
    }

    /// Kills a node, and starts a node with the key `new` in its place.
    pub fn restart(&mut self, old: u64, new: u64) {
        self.kill(old);
        let host = self.nodes.remove(&old).expect("a known node");
        self.nodes.insert(new, host);
        self.start(new, |config| config);
        self.run_ms(1);
    }

    /// Starts a node on its host. No time passes.
    pub fn start(&mut self, node: u64, configure: impl FnOnce(ClientConfig) -> ClientConfig) {
        let (client, stations) = self.nodes[&node].clone();
        let realm_key = key_id(&self.signer(Self::REALM_KEY));
        let config = self.settings.client_config(self.signer(node));
        let config = config.unsealed("**").trust(Self::realm(), realm_key);
        let config = stations
            .iter()
            .fold(config, |config, _| config.station(None));
        self.net.start_client(client, configure(config), 0);
        self.starts += 1;
        self.net
            .at(client)
            .top_up_entropy(&self.starts.to_be_bytes());
    }

    /// Lets each call to a node take `time`, in which it reads nothing else. The node's links must
    /// not be throttled.
    pub fn slow_down(&mut self, node: u64, time: Duration) {
        let host = self.net.client_host(self.index(node));
        self.net.hosts[host].processor = Some(Processor::new(self.signer(node).profile(), time));
    }

    /// The time that a node has spent on calls since [`slow_down`](Self::slow_down).
    pub fn time_spent(&self, node: u64) -> Duration {
        let host = &self.net.hosts[self.net.client_host(self.index(node))];
        host.processor
            .as_ref()
            .map_or(Duration::ZERO, Processor::spent)
    }

    /// Stops a node without a `goodbye`.
    pub fn kill(&mut self, node: u64) {
        self.net.kill_client(self.index(node));
    }

    /// The index of a node in the network.
    pub fn index(&self, node: u64) -> usize {
        self.nodes[&node].0
    }

    /// Calls a node's client with the time on its own clocks.
    pub fn with<R>(&mut self, node: u64, call: impl FnOnce(&mut Client, Now) -> R) -> R {
        let client = self.index(node);
        let now = self.net.now_of(self.net.client_host(client));
        call(self.net.at(client), now)
    }

    /// Steps a node's wall clock.
    pub fn step_clock(&mut self, node: u64, millis: i64) {
        self.net
            .step_host(self.net.client_host(self.index(node)), millis);
    }

    /// Advances the network.
    pub fn run_ms(&mut self, millis: u64) {
        self.net.run_for(Duration::from_millis(millis));
    }

    /// Signs a record with its longest life.
    pub fn record(&self, issuer: u64, statement: Statement) -> Record {
        let draft = RecordDraft::new(Self::realm(), statement, self.net.now().wall);
        draft.sign(&self.signer(issuer)).expect("a valid record")
    }

    /// Submits a record to one station, and returns whether it was stored.
    pub fn put(&mut self, station: usize, record: &Record) -> bool {
        let operator = OPERATOR_KEYS + station as u64;
        let request = self.with(operator, |client, now| client.put_record(now, record));
        self.run_ms(1);
        let stored = self.with(operator, |client, _| client.poll_stored(request.ok()?));
        stored.iter().flatten().any(|(_, result)| result.is_ok())
    }

    /// Signs a record and stores it at every station.
    pub fn issue(&mut self, issuer: u64, statement: Statement) -> Record {
        let record = self.record(issuer, statement);
        assert!((0..self.stations).all(|station| self.put(station, &record)));
        record
    }

    /// Endorses a member at every station.
    pub fn admit(&mut self, member: u64) -> Record {
        let node = self.id(member);
        self.issue(Self::REALM_KEY, Statement::Member { node })
    }

    /// Revokes a member at the first station. Only its peers learn of that.
    pub fn revoke(&mut self, member: u64) {
        let tombstone = Statement::Tombstone(Subject::Member(self.id(member)));
        assert!(self.put(0, &self.record(Self::REALM_KEY, tombstone)));
    }

    /// Lets a node distribute the organisation's keys for the next 30 minutes.
    pub fn delegate(&mut self, node: u64) {
        let (org, org_key) = (Self::ORG.into(), key_id(&self.signer(Self::ORG_KEY)));
        self.issue(Self::REALM_KEY, Statement::Directory { org, org_key });
        let (org, node, distributor) = (Self::ORG.into(), self.id(node), true);
        self.issue(
            Self::ORG_KEY,
            Statement::Delegation {
                org,
                node,
                distributor,
            },
        );
    }

    /// Starts the organisation's distributor on a node.
    pub fn distribute(
        &mut self,
        node: u64,
        configure: impl FnOnce(DistributorConfig) -> DistributorConfig,
    ) {
        let config = configure(DistributorConfig::new(Self::realm(), Self::ORG));
        self.with(node, |client, now| client.start_distributor(now, config))
            .expect("a valid configuration");
        self.run_ms(200);
    }

    /// The organisation's grant to a node, not yet signed.
    pub fn grant(&self, node: u64) -> Grant<'static> {
        let (now, capability) = (
            self.net.now().wall,
            Capability::GroupKeys { org: Self::ORG },
        );
        Grant::new(
            Self::realm(),
            capability,
            self.id(node),
            now,
            now.saturating_add(MAX_LIFE_MS),
        )
    }

    /// Lets a node join a group with the organisation's grant.
    pub fn join(&mut self, node: u64, prefix: &str) -> GroupId {
        let token = self.grant(node).sign(&self.signer(Self::ORG_KEY));
        self.join_with(node, prefix, token.expect("a valid grant"))
    }

    /// Lets a node join a group with these grants.
    pub fn join_with(&mut self, node: u64, prefix: &str, token: Vec<u8>) -> GroupId {
        let group = Group::new(Self::realm(), prefix)
            .token(Token::new(token))
            .pull_keys();
        self.with(node, |client, now| client.join_group(now, group))
            .expect("a valid group")
    }
}

fn signer(real: bool, key: u64) -> Box<dyn Signer> {
    match real {
        true => Box::new(SecretKey::from_seed(core::array::from_fn(|index| {
            key.to_be_bytes()[index % 8]
        }))),
        false => Box::new(fake_signer(key)),
    }
}

fn station_config(real_keys: bool, index: usize) -> StationConfig {
    let realm_key = key_id(&signer(real_keys, Deployment::REALM_KEY));
    StationConfig::new(signer(real_keys, STATION_KEYS + index as u64))
        .trust(Deployment::realm(), realm_key)
}
