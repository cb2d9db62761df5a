//! The program of one node: its tasks publish, read, commit, follow a view, call and serve.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use tidings::call::Call;
use tidings::{Delivery, Item, NodeId, Publish, RealmId, Sources, Start};
use tidings_tokio::{IncomingCall, Node, NodeBuilder, NodeError, Service};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Duration, timeout};

use super::plan::{Commits, Role};
use crate::sleep_ms;

/// It replies with the request's body, after one of these times.
const PROCEDURE: &str = "echo";
const WORK_MS: [u64; 5] = [0, 0, 200, 1_500, 4_000];

pub(super) struct Program {
    pub(super) role: Role,
    pub(super) sources: Sources,
    pub(super) position: PathBuf,
    pub(super) outbox: Option<PathBuf>,
}

pub(super) struct Order {
    pub(super) command: Command,
    /// The payload or the body.
    pub(super) value: u32,
    /// Dropping it shows that the command is done.
    pub(super) _open: Arc<()>,
}

/// Each text is a topic.
#[derive(Clone, Copy)]
pub(super) enum Command {
    Send(&'static str),
    Submit(&'static str),
    Expiring(&'static str, Duration),
    Anycast(&'static str),
    Clear(&'static str),
    Call(NodeId, Duration),
    Finish,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Switches {
    /// The reader commits whenever this rises.
    pub(super) commits: u32,
    /// The reader takes no items, and the service answers no request.
    pub(super) is_holding: bool,
    pub(super) is_suspended: bool,
    /// The node serves no calls.
    pub(super) is_resting: bool,
    is_finishing: bool,
}

impl Switches {
    pub(super) fn resume(&mut self) {
        (self.is_holding, self.is_suspended, self.is_resting) = (false, false, false);
    }

    fn may_work(&self) -> bool {
        !self.is_suspended && (!self.is_holding || self.is_finishing)
    }
}

impl Program {
    /// Ends after `Finish`, or if the node finds no station.
    pub(super) async fn run(
        self: Arc<Self>,
        builder: NodeBuilder,
        mut orders: mpsc::UnboundedReceiver<Order>,
        switches: watch::Sender<Switches>,
    ) {
        let Some(node) = tolerate(Node::open(builder).await) else {
            return;
        };
        let mut tasks = JoinSet::new();
        if let Some(filter) = self.role.reads {
            tasks.spawn(Arc::clone(&self).read(node.clone(), filter, switches.subscribe()));
        }
        if let Some(filter) = self.role.views
            && let Some(view) = tolerate(node.latest_without_waiting(filter, self.sources.clone()))
        {
            tasks.spawn(async move { while view.changed().await.is_some() {} });
        }
        let take_orders = async {
            let finish = loop {
                tokio::select! {
                    biased;
                    Some(ended) = tasks.join_next() => ended.unwrap(),
                    order = orders.recv() => match order {
                        None | Some(Order { command: Command::Finish, .. }) => break order,
                        Some(order) => _ = tasks.spawn(carry_out(node.clone(), order)),
                    },
                }
            };
            switches.send_modify(|it| it.is_finishing = true);
            finish
        };
        let serve = async {
            if self.role.serves {
                serve(&node, switches.subscribe()).await;
            }
        };
        let (_finish, ()) = tokio::join!(take_orders, serve);
        tolerate(node.finish().await);
        // Each call of a closed node must return.
        tasks.join_all().await;
    }

    async fn read(
        self: Arc<Self>,
        node: Node,
        filter: &'static str,
        mut switches: watch::Receiver<Switches>,
    ) {
        let (mut read, commits) = (node.read(filter, self.sources.clone()), self.role.commits);
        if !self.role.is_watcher {
            read = read.worker();
        }
        if self.role.replays {
            read = read.since(Start::Oldest);
        }
        if commits != Commits::Never {
            read = read.resume(&self.position);
        }
        let Some(mut reader) = tolerate(read.await) else {
            return;
        };
        let mut order = CallOrder::default();
        loop {
            let before = *switches.borrow_and_update();
            // Each change of a switch cancels the reader's wait.
            let must_commit = tokio::select! {
                biased;
                Ok(()) = switches.changed() => switches.borrow().commits > before.commits,
                item = reader.next(), if before.may_work() => match item.unwrap() {
                    Some(Item::Fact(fact)) => {
                        order.check(&fact);
                        commits == Commits::EachFact
                    }
                    Some(_) => false,
                    None => return,
                },
                else => return,
            };
            if must_commit && commits != Commits::Never {
                reader.commit().unwrap();
            }
        }
    }
}

/// Rule 9 as a reader sees it. The values rise with the calls, so they must rise with the numbers.
#[derive(Default)]
struct CallOrder(BTreeMap<(NodeId, String, Option<u64>), (u64, u32)>);

impl CallOrder {
    fn check(&mut self, fact: &Delivery) {
        let Some(value) = fact.decode::<u32>().ok().filter(|_| !fact.anycast()) else {
            return;
        };
        let sequence = (fact.publisher(), fact.topic().to_owned(), fact.epoch());
        if let Some((seq, before)) = self.0.insert(sequence, (fact.seq(), value)) {
            assert!(
                seq.cmp(&fact.seq()) == before.cmp(&value),
                "rule 9: call {value} has the number {}, and call {before} has {seq}",
                fact.seq()
            );
        }
    }
}

async fn carry_out(node: Node, order: Order) {
    let value = order.value;
    let fact = |topic| Publish::new(realm(), topic, &value).unwrap();
    let enqueue = async |request| Some(tolerate(node.enqueue(request).await)?.await);
    match order.command {
        // Some sends are cancelled.
        Command::Send(topic) if value.is_multiple_of(5) => {
            let send = timeout(Duration::from_millis(50), node.send(topic, &value));
            send.await.ok().and_then(tolerate);
        }
        Command::Send(topic) => _ = tolerate(node.send(topic, &value).await),
        Command::Submit(topic) => _ = tolerate(node.submit(topic, &value).await),
        Command::Expiring(topic, ttl) => _ = enqueue(fact(topic).ttl(ttl)).await,
        Command::Anycast(topic) => _ = enqueue(fact(topic).one()).await,
        Command::Clear(topic) => _ = tolerate(node.clear(topic).await),
        Command::Call(target, within) => {
            let body = value.to_le_bytes().to_vec();
            let call = Call::new(realm(), target, PROCEDURE, body.clone()).timeout(within);
            if let Ok(reply) = node.call(&call).await {
                assert_eq!(reply, body);
            }
        }
        Command::Finish => unreachable!("the main task finishes"),
    }
}

/// Serves until the program finishes, and then answers the requests that it has taken.
async fn serve(node: &Node, mut switches: watch::Receiver<Switches>) {
    let (mut service, mut work) = (None, JoinSet::<IncomingCall>::new());
    loop {
        let now = *switches.borrow_and_update();
        if now.is_finishing && work.is_empty() {
            return;
        }
        let is_serving = !now.is_resting && !now.is_finishing;
        let takes_requests = is_serving && !now.is_suspended;
        if !is_serving {
            service = None;
        }
        tokio::select! {
            biased;
            changed = switches.changed() => changed.unwrap(),
            Some(done) = work.join_next(), if now.may_work() => {
                let request = done.unwrap();
                let body = request.body().to_vec();
                // The checker judges a reply that the node refuses.
                request.reply(body).ok();
            }
            Some(request) = next_request(node, &mut service), if takes_requests => {
                work.spawn(async move {
                    sleep_ms(WORK_MS[usize::from(request.body()[0]) % WORK_MS.len()]).await;
                    request
                });
            }
        }
    }
}

async fn next_request(node: &Node, service: &mut Option<Service>) -> Option<IncomingCall> {
    while service.is_none() {
        match node
            .serve(realm(), PROCEDURE, Duration::from_secs(60))
            .await
        {
            Ok(accepted) => *service = Some(accepted),
            Err(_) => sleep_ms(30_000).await,
        }
    }
    service.as_ref()?.next().await
}

/// The faults of a plan can cause most errors, but none of a file.
#[track_caller]
fn tolerate<T>(result: Result<T, NodeError>) -> Option<T> {
    if let Err(NodeError::File(error)) = &result {
        panic!("{error}");
    }
    result.ok()
}

fn realm() -> RealmId {
    RealmId::of_name("demo")
}
