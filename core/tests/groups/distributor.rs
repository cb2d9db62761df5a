//! Sealed groups with real stations, the built-in resolver and a real distributor.

mod access;
mod announcements;
mod bursts;
mod derived;
mod distant;
mod local_causes;
mod outages;
mod passes;
mod periods;
mod quiet;
mod renewals;
mod restarts;
mod storage;

use tidings::code::{PublishRefusal, UnopenedReason};
use tidings::distributor::{DistributorConfig, DistributorStatus};
use tidings::wire::{self, Frame, Phase};
use tidings::{
    Delivery, Duration, GroupId, GroupStatus, Item, Notice, Publish, Refusal, Sources,
    SubscriptionId,
};
use tidings_sim::{self as sim, Deployment};

use crate::common::{Far, lagging};

const DISTRIBUTOR: u64 = 1;
const WRITER: u64 = 2;
const READER: u64 = 3;
const PREFIX: &str = "plant/acme/line";
const MINUTE: u64 = 60_000;

/// Two stations without a mesh, a distributor, and two members that have not joined a group.
fn site(configure: impl FnOnce(DistributorConfig) -> DistributorConfig) -> Deployment {
    let mut site = Deployment::new(1, false);
    (0..2).for_each(|_| site.add_mesh(1, |config| config));
    for node in [DISTRIBUTOR, WRITER, READER] {
        site.add_node(node, &[0, 1]);
        site.admit(node);
    }
    site.delegate(DISTRIBUTOR);
    site.distribute(DISTRIBUTOR, configure);
    site
}

/// One station and these members.
fn lone_station(nodes: &[u64]) -> Deployment {
    let mut site = Deployment::new(1, false);
    site.add_mesh(1, |config| config);
    for &node in nodes {
        site.add_node(node, &[0]);
        site.admit(node);
    }
    site
}

fn status(site: &mut Deployment) -> DistributorStatus {
    site.with(DISTRIBUTOR, |client, _| client.distributor_status())
        .unwrap()
}

fn set_delay(site: &mut Deployment, node: u64, delay: Duration) {
    for station in 0..2 {
        site.net.delay(site.index(node), station, delay);
    }
}

/// Publishes a signed object at the first station, and returns the reason if it is refused.
pub(crate) fn publish_raw(
    site: &mut Deployment,
    key: u64,
    publication: &[u8],
) -> Option<PublishRefusal> {
    let (now, key) = (site.net.now(), site.signer(key));
    let station = site.net.at_station(0);
    let mut far = Far::dial(station, now, key);
    let publish = wire::Publish {
        id: 1,
        route: wire::Route::All,
        publication,
    };
    far.frame(station, now, &Frame::Publish(publish))
        .map(drop)
        .unwrap();
    match Frame::decode(&far.read(station, now)[0], Phase::Established) {
        Ok(Frame::Published(answer)) => answer.reason,
        other => panic!("{other:?}"),
    }
}

/// A node that has joined the group and subscribed to it.
struct Member {
    node: u64,
    group: GroupId,
    stream: SubscriptionId,
}

impl Member {
    fn join(site: &mut Deployment, node: u64) -> Self {
        let group = site.join(node, PREFIX);
        let request = lagging(Deployment::realm(), format!("{PREFIX}/*"), Sources::Members);
        let stream = site
            .with(node, |client, now| {
                client.subscribe(now, request.group(group))
            })
            .unwrap();
        site.run_ms(10);
        Self {
            node,
            group,
            stream,
        }
    }

    fn keys(&self, site: &mut Deployment) -> GroupStatus {
        site.with(self.node, |client, _| client.group(self.group))
            .unwrap()
    }

    fn publish(&self, site: &mut Deployment) -> Result<(), Refusal> {
        let request = Publish::raw(Deployment::realm(), format!("{PREFIX}/a"), vec![1]);
        let result = site.with(self.node, |client, now| {
            client.publish(now, request.group(self.group))
        });
        result.map(drop).map_err(|refused| refused.reason)
    }

    /// Waits a second, and returns the facts and the reasons of the unopened ones.
    fn read(&self, site: &mut Deployment) -> (Vec<Delivery>, Vec<UnopenedReason>) {
        site.run_ms(1000);
        let (mut facts, mut unopened) = (Vec::new(), Vec::new());
        for item in site.net.items(site.index(self.node), self.stream) {
            if let Item::Fact(fact) = item {
                facts.push(fact);
            } else if let Item::Notice(notice) = item
                && let Notice::Unopened { reason, .. } = *notice
            {
                unopened.push(reason);
            }
        }
        (facts, unopened)
    }

    #[track_caller]
    fn read_one(&self, site: &mut Deployment) -> Delivery {
        let (mut facts, unopened) = self.read(site);
        assert_eq!((facts.len(), unopened), (1, vec![]));
        facts.remove(0)
    }
}

#[test]
fn simulated_revocations_lies_and_restarts_break_no_rule() {
    let seeds = std::env::var("TIDINGS_MEMBERSHIP_SEEDS").map_or(6, |count| count.parse().unwrap());
    let mut options = sim::Options::default();
    (options.membership, options.trace) = (true, true);
    let mut acts = String::new();
    for seed in 0..seeds {
        let run = sim::run(seed, &options);
        assert!(
            run.broken.is_empty(),
            "seed {seed}: {:#?} {:#?}",
            run.broken,
            run.lines
        );
        acts.extend(run.lines);
    }
    for act in [
        "Revoke",
        "Remove",
        "Replay",
        "Restart",
        "Endorse",
        "NoRecords",
        "Swallow",
    ] {
        assert!(acts.contains(act), "{act} never occurred");
    }
}
