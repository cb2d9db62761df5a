//! Starts and stops the stations (servers), publishers and subscribers of `tidings demo`. In
//! between, it gives the demo their progress and outages to show, and at the end what each
//! subscriber has received.

use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use tempfile::TempDir;
use tidings::code::ObjectFault;
use tidings::{
    ClientLimits, Item, LinkState, Mode, NodeId, Notice, OnFull, RealmId, Sources, Subscribe,
};
use tidings_tokio::{Node, NodeBuilder, StationServer};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::data::{self, Day};
use super::error::{broken, no_folder};
use super::faults::{self, Faults, KEPT_REALM, RestartableStation};
use super::ledger::Account;
use super::proxy::Proxy;
use super::reader::Reader;
use super::screen::Progress;
use super::suspend::SuspendableRuntime;
use crate::files::keyfile;
use crate::startup::node::counter;
use crate::terminal::exit::Failure;
use crate::terminal::format;
use crate::terminal::signals::Shutdown;

pub(super) const REALM: &str = "demo";
pub(super) const SLOWED_BY: Duration = Duration::from_millis(40);
/// The timeout for connecting and for the final deliveries.
pub(super) const WITHIN: Duration = Duration::from_secs(5);
/// Much longer than station C is down.
const RESEND_FOR: Duration = Duration::from_secs(60);
/// The demo lasts only seconds, so it does not wait long for a missing day.
const ORDER_TIMEOUT: Duration = Duration::from_millis(250);

/// The running stations and nodes.
pub(super) struct Setup {
    stations: [StationServer; 2],
    /// Where each of the three stations listens.
    addresses: [String; 3],
    pub(super) publisher: Node,
    /// Publishes the same days to the kept realm at station C.
    pub(super) resender: Node,
    subscribers: Vec<Subscriber>,
    days: Arc<Vec<Day>>,
    /// Keep the proxy and the suspendable thread alive.
    _proxy: Proxy,
    _suspendable: SuspendableRuntime,
    /// The folder of station C. Dropping it removes the folder.
    _folder: TempDir,
}

/// Counters reported with the ledger.
pub(super) struct Totals {
    pub(super) duplicates: u64,
    /// Publications that station B received from station A.
    pub(super) forwarded: u64,
}

impl Setup {
    /// Starts everything and waits until all subscriptions are accepted. Also returns the fault
    /// injector.
    pub(super) async fn start(
        days: &Arc<Vec<Day>>,
    ) -> Result<(Self, Faults, mpsc::Receiver<String>), Failure> {
        let any = "127.0.0.1:0";
        let a = faults::station(keyfile::throwaway()?, any, Duration::ZERO).await?;
        let b = faults::station(keyfile::throwaway()?, any, SLOWED_BY).await?;
        join_mesh(&a, &b).await?;
        let folder = TempDir::with_prefix("tidings-demo-").map_err(|error| no_folder(&error))?;
        let c = RestartableStation::start(folder.path()).await?;
        let proxy = Proxy::start(a.local_addr())
            .await
            .map_err(|error| broken(&error))?;
        let suspendable = SuspendableRuntime::start().map_err(|error| broken(&error))?;
        let (at_b, at_c) = (b.address(), c.server.address());
        let entry_points = [a.address(), at_c.clone()];
        let publisher = node(&entry_points)?;
        let resender = resending_node(&at_c, days.len())?;
        let from = (REALM, publisher.id());
        let cuttable = format!("tcp://{}@{}", a.id(), proxy.address());
        let ordered = Subscriber::start(vec![at_b.clone()], from, Mode::Ordered, Arc::clone(days));
        // This node runs entirely on the suspendable thread.
        let ordered = suspendable.handle().spawn(ordered).await;
        let ordered = ordered.map_err(|error| broken(&error))??;
        let latest = Subscriber::start(
            vec![cuttable, at_b],
            from,
            Mode::LatestOnly,
            Arc::clone(days),
        );
        let arrives =
            Subscriber::start(vec![at_c.clone()], from, Mode::AsArrives, Arc::clone(days)).await?;
        let from = (KEPT_REALM, resender.id());
        let kept = Subscriber::start(vec![at_c], from, Mode::Ordered, Arc::clone(days)).await?;
        let subscribers = vec![ordered, latest.await?, arrives, kept];
        for (node, stations) in [(&publisher, entry_points.len()), (&resender, 1)] {
            let connected = node.connected(stations, WITHIN).await;
            connected.map_err(|error| broken(&error))?;
        }
        let (announcer, events) = mpsc::channel(16);
        let faults = Faults {
            cut: proxy.cutter(),
            suspender: suspendable.suspender(),
            announcer,
            restartable: c,
        };
        let addresses =
            [&a, &b, &faults.restartable.server].map(|one| format!("tcp://{}", one.local_addr()));
        let setup = Self {
            stations: [a, b],
            addresses,
            publisher,
            resender,
            subscribers,
            days: Arc::clone(days),
            _proxy: proxy,
            _suspendable: suspendable,
            _folder: folder,
        };
        Ok((setup, faults, events))
    }

    pub(super) fn addresses(&self) -> &[String; 3] {
        &self.addresses
    }

    /// The address of station A, with its identity.
    pub(super) fn station(&self) -> String {
        let [a, _] = &self.stations;
        a.address()
    }

    /// The command that subscribes to the demo from another terminal.
    pub(super) fn attach(&self) -> String {
        let [address, ..] = self.addresses();
        let line = format!("sub 'demo/**' --from open --station {address}");
        let program = format::program();
        if program.len() + 1 + line.len() <= 80 {
            format!("{program} {line}")
        } else {
            format!("tidings {line}")
        }
    }

    pub(super) fn progress(&self, published: usize) -> Progress {
        let newest = published
            .checked_sub(1)
            .and_then(|n| self.days.get(n))
            .map_or_else(String::new, |day| {
                format!("{}, {}, {:.1} °C", day.date, day.weather, day.temp_max)
            });
        Progress {
            total: self.days.len(),
            published,
            delivered: self
                .subscribers
                .iter()
                .map(Subscriber::account)
                .map(|account| (account.name(), account.facts.len()))
                .collect(),
            notices: self
                .subscribers
                .iter()
                .map(|one| one.account().notices.len())
                .sum(),
            duplicates: self.subscribers.iter().map(Subscriber::duplicates).sum(),
            newest,
        }
    }

    /// Returns the outage notices received since the last call.
    pub(super) fn news(&mut self) -> Vec<String> {
        let mut news = Vec::new();
        for one in &mut self.subscribers {
            let account = one.reader.record();
            for notice in account.notices.iter().skip(one.shown) {
                news.extend(headline(&account, notice));
            }
            one.shown = account.notices.len();
        }
        news
    }

    /// Waits up to 5 s until every subscriber has reconnected, has the last day and is idle.
    pub(super) async fn settle(&self, published: usize) {
        let deadline = Instant::now() + WITHIN;
        let state = || -> (bool, usize, u64) {
            let have_last = |one: &Subscriber| {
                let up = one.reader.node.status().links;
                let up = up.iter().filter(|link| link.state == LinkState::Up);
                // After a signal, the last day may lie in a gap and never arrive.
                let in_gap = Shutdown::is_requested()
                    && matches!(one.account().notices.last(), Some(Notice::Gap { .. }));
                in_gap
                    || up.count() == one.stations
                        && one
                            .account()
                            .facts
                            .iter()
                            .rev()
                            .take(64)
                            .any(|fact| fact.day.is_some_and(|day| day + 1 == published))
            };
            let items = self
                .subscribers
                .iter()
                .map(|one| one.account().facts.len())
                .sum();
            (
                self.subscribers.iter().all(have_last),
                items,
                self.subscribers.iter().map(Subscriber::duplicates).sum(),
            )
        };
        let mut before = state();
        while Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(400)).await;
            let now = state();
            if (now.0 || published == 0) && now == before {
                return;
            }
            before = now;
        }
    }

    /// Stops everything and returns the subscribers' records.
    pub(super) async fn shutdown(
        self,
        restartable: Option<RestartableStation>,
    ) -> (Vec<Account>, Totals) {
        let mut accounts = Vec::new();
        let [_, b] = &self.stations;
        let mut totals = Totals {
            duplicates: 0,
            forwarded: counter(&b.status().counters, "peer_events_received"),
        };
        for subscriber in self.subscribers {
            totals.duplicates += subscriber.duplicates();
            accounts.push(subscriber.end().await);
        }
        self.publisher.abort().await;
        self.resender.abort().await;
        let stations = self.stations.into_iter();
        for station in stations.chain(restartable.map(|restartable| restartable.server)) {
            station.close().await;
        }
        (accounts, totals)
    }
}

/// Makes two stations peers and waits for their link. An earlier subscription would get a gap.
async fn join_mesh(a: &StationServer, b: &StationServer) -> Result<(), Failure> {
    for (station, peer) in [(a, b), (b, a)] {
        station
            .add_peer(&peer.address())
            .map_err(|error| broken(&error))?;
    }
    let joined = |station: &StationServer| station.status().peers.iter().all(|peer| peer.connected);
    let waiting = async {
        while !(joined(a) && joined(b)) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(WITHIN, waiting)
        .await
        .map_err(|_| broken(&"stations A and B did not connect"))
}

fn node(addresses: &[String]) -> Result<Node, Failure> {
    builder(addresses)?.start().map_err(|error| broken(&error))
}

/// A publisher that can hold `window` publications, so that an outage never blocks it.
fn resending_node(address: &str, window: usize) -> Result<Node, Failure> {
    let mut limits = ClientLimits::default();
    limits.publish_window = window;
    let builder = builder(&[address.to_owned()])?.limits(limits);
    let started = builder.resend_for(RESEND_FOR).start();
    started.map_err(|error| broken(&error))
}

fn builder(addresses: &[String]) -> Result<NodeBuilder, Failure> {
    let mut builder = Node::builder(keyfile::throwaway()?).replication_factor(addresses.len());
    for address in addresses {
        builder = builder.station(address).map_err(|error| broken(&error))?;
    }
    // The demo shows what each outage costs, so only `resending_node` hides one.
    let builder = builder
        .resend_for(Duration::ZERO)
        .order_timeout(ORDER_TIMEOUT);
    // A suspended node must not keep working on other threads.
    Ok(builder.verify_threads(0))
}

/// Summarises an outage notice. Returns `None` for other notices.
fn headline(account: &Account, notice: &Notice) -> Option<String> {
    let what = match notice {
        // The other subscriber of station C reports this outage, and the output must fit a screen.
        Notice::Interrupted { .. } if account.is_kept => return None,
        Notice::Interrupted { reason, .. } => format!("interrupted ({reason})"),
        Notice::Resumed { recovered } => {
            // This count includes duplicates from several stations. The ledger counts deliveries.
            format!("resumed, {} replayed", format::count(*recovered))
        }
        Notice::Gap { reason, .. } => format!("gap ({reason})"),
        _ => return None,
    };
    Some(format!("{}: {what}", account.name()))
}

/// A node with one subscription and its record.
struct Subscriber {
    reader: Reader<Account>,
    stations: usize,
    /// Notices shown so far.
    shown: usize,
}

impl Subscriber {
    async fn start(
        stations: Vec<String>,
        (realm, publisher): (&str, NodeId),
        mode: Mode,
        days: Arc<Vec<Day>>,
    ) -> Result<Self, Failure> {
        let node = node(&stations)?;
        let request = Subscribe::new(
            RealmId::of_name(realm),
            "demo/**",
            Sources::Nodes(vec![publisher]),
        )
        .mode(mode)
        // The suspended subscriber must not hold the publisher back.
        .on_full(OnFull::Lag)
        // On a busy machine, most days can arrive at once after the restart.
        .queue_capacity(2 * days.len());
        let mut subscription = node
            .subscribe(request)
            .map_err(|refused| broken(&refused.reason))?;
        subscription
            .wait_accepted(stations.len(), WITHIN)
            .await
            .map_err(|error| broken(&error))?;
        let mut account = Account::new(mode);
        account.is_kept = realm == KEPT_REALM;
        let take = move |account: &mut Account, item| match item {
            Item::Fact(fact) => {
                let payload = fact.decode().ok();
                let day = payload.and_then(|payload| data::which(&days, &payload));
                account.receive(day, fact.late(), fact.published_at());
            }
            Item::Notice(notice) => account.notice(*notice, format::now()),
            _ => {}
        };
        Ok(Self {
            reader: Reader::start(node, subscription, account, take),
            stations: stations.len(),
            shown: 0,
        })
    }

    fn account(&self) -> MutexGuard<'_, Account> {
        self.reader.record()
    }

    /// The number of duplicates that the node discarded.
    fn duplicates(&self) -> u64 {
        self.reader.node.status().faults.of(ObjectFault::Duplicate)
    }

    /// Stops the node and returns its record.
    async fn end(self) -> Account {
        let (mut account, status) = self.reader.end().await;
        account.superseded = status.map_or(0, |status| status.superseded);
        account
    }
}
