//! A subscriber of `tidings demo`. A background task records its messages (*facts*) and its notices
//! of outages and losses, so that the demo can check them later.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tidings::{Item, SubscriptionStatus};
use tidings_tokio::{Node, Subscription};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

pub(super) struct Reader<T> {
    pub(super) node: Node,
    record: Arc<Mutex<T>>,
    stop: oneshot::Sender<()>,
    task: JoinHandle<Option<SubscriptionStatus>>,
}

impl<T: Clone + Send + 'static> Reader<T> {
    /// Passes each item of the node's subscription to `take`, in a task of the current runtime.
    pub(super) fn start(
        node: Node,
        mut subscription: Subscription,
        record: T,
        take: impl Fn(&mut T, Item) + Send + 'static,
    ) -> Self {
        let record = Arc::new(Mutex::new(record));
        let (shared, (stop, mut stopped)) = (Arc::clone(&record), oneshot::channel());
        let task = tokio::spawn(async move {
            while let Some(item) = tokio::select! {
                biased;
                item = subscription.next() => item,
                _ = &mut stopped => None,
            } {
                take(&mut lock(&shared), item);
            }
            subscription.status()
        });
        Self {
            node,
            record,
            stop,
            task,
        }
    }

    pub(super) fn record(&self) -> MutexGuard<'_, T> {
        lock(&self.record)
    }

    /// Closes the node. Returns the record and the last status of the subscription.
    pub(super) async fn end(self) -> (T, Option<SubscriptionStatus>) {
        // The task ends first, so that it does not record the notice of the close.
        drop(self.stop);
        let status = self.task.await.ok().flatten();
        self.node.abort().await;
        (lock(&self.record).clone(), status)
    }
}

fn lock<T>(record: &Mutex<T>) -> MutexGuard<'_, T> {
    record.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tidings::{OnFull, Publish, RealmId, Sources, Subscribe};

    use super::super::faults;
    use super::*;
    use crate::files::keyfile;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_slow_reader_records_what_has_arrived_but_not_its_own_close() {
        let (key, limit) = (|| keyfile::throwaway().unwrap(), Duration::from_secs(60));
        let station = faults::station(key(), "127.0.0.1:0", Duration::ZERO).await;
        let station = station.unwrap();
        let node = Node::builder(key()).station(&station.address()).unwrap();
        let (node, realm) = (node.start().unwrap(), RealmId::of_name("demo"));
        let request = Subscribe::new(realm, "demo/a", Sources::Open);
        let mut subscription = node.subscribe(request.on_full(OnFull::Lag)).unwrap();
        subscription.wait_accepted(1, limit).await.unwrap();
        let fact = Publish::new(realm, "demo/a", "text").unwrap();
        node.publish(fact).await.unwrap().accepted().unwrap();

        let (taking, mut is_taking) = tokio::sync::mpsc::unbounded_channel();
        let take = move |are_facts: &mut Vec<bool>, item| {
            taking.send(()).ok();
            std::thread::sleep(Duration::from_millis(200));
            are_facts.push(matches!(item, Item::Fact(_)));
        };
        let reader = Reader::start(node, subscription, Vec::new(), take);
        is_taking.recv().await.unwrap();
        assert_eq!(reader.end().await.0, [true]);
    }
}
