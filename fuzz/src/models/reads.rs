//! Reads subscriptions as the drivers' `read` does, and checks which notices become errors.

use std::collections::BTreeMap;
use std::task::Poll;

use tidings::reader::{ReadError, Reader};
use tidings::{Client, Duration, Item, Notice, SubscriptionId};

/// How long facts may wait for a key or a lookup before `read` fails.
const PATIENCE: Duration = Duration::from_secs(300);

#[derive(Debug, Default)]
pub struct Reads(BTreeMap<SubscriptionId, Reader>);

impl Reads {
    pub fn reader(&mut self, id: SubscriptionId) -> &mut Reader {
        self.0.entry(id).or_insert_with(|| Reader::new(id, false))
    }

    /// Takes the next item. That includes `Ended`, which `read` leaves in the queue.
    pub fn poll_item(&mut self, client: &mut Client, id: SubscriptionId) -> Option<Item> {
        let reader = self.reader(id);
        let Poll::Ready(read) = reader.poll(client) else {
            return None;
        };
        let Some(item) = read.expect("it does not wait for the end of a history") else {
            let last = client.poll_item(id)?;
            let is_end = matches!(&last, Item::Notice(it) if matches!(**it, Notice::Ended { .. }));
            assert!(is_end, "`read` ends before {last:?}");
            return Some(last);
        };
        if let Item::Notice(notice) = &item {
            check(client, id, notice, reader.check(client, notice.clone()));
        }
        Some(item)
    }
}

fn check(client: &Client, id: SubscriptionId, notice: &Notice, result: Result<(), ReadError>) {
    let is_right = match *notice {
        Notice::Conflict { .. }
        | Notice::Dropped { .. }
        | Notice::Gap { .. }
        | Notice::Lagged { .. }
        | Notice::Resynced { .. }
        | Notice::Skipped { .. }
        | Notice::Unopened { .. } => matches!(&result, Err(ReadError::Loss(it)) if **it == *notice),
        Notice::Delayed { reason, waited } if waited >= PATIENCE => {
            matches!(result, Err(ReadError::Delayed(it)) if it == reason)
        }
        Notice::SubscriptionRefused { .. } => {
            let status = client.subscription(id).filter(|it| it.carriers == 0);
            let lasting = status.and_then(|it| it.refused);
            match lasting.filter(|reason| reason.text() != "draining") {
                Some(reason) => matches!(result, Err(ReadError::Refused(it)) if it == reason),
                None => result.is_ok(),
            }
        }
        _ => result.is_ok(),
    };
    assert!(is_right, "`read` turns {notice:?} into {result:?}");
}
