//! The example application of the member firmware, which reads orders from one topic and answers
//! each on another.
//!
//! It takes one order at a time, and commits its read position only once the answer has an outcome.
//! A backlog therefore stays at the station. A power cut can repeat an order, but cannot lose one.

use alloc::format;
use alloc::string::String;

use tidings::endpoint::{Endpoint, Error};
use tidings::{Item, Now, RealmId, Sources, Start, Subscribe, SubscriptionId};

use crate::host::{fail, log};
use crate::node::REALM;
use crate::platform;

const ORDERS: &str = "demo/acme/orders";
const ANSWERS: &str = "demo/acme/done";

pub(crate) struct Orders {
    subscription: SubscriptionId,
    /// The order whose answer is on its way.
    current: String,
    last_done: String,
}

impl Orders {
    /// Continues after the stored position. The first start reads all orders that the station has.
    // Inlining would keep its temporary values in the stack frame of `main`.
    #[inline(never)]
    pub(crate) fn read(now: Now, node: &mut Endpoint) -> Self {
        let request = Subscribe::new(RealmId::of_name(REALM), ORDERS, Sources::Invited);
        let request = request.history(Start::Oldest);
        let request = match platform::file(c"position") {
            Some(position) => request
                .resume_from(&position)
                .unwrap_or_else(|fault| fail!("{fault}")),
            None => request.committing(),
        };
        Self {
            subscription: node
                .read_with(now, request)
                .unwrap_or_else(|error| fail!("{error}")),
            current: String::new(),
            last_done: String::new(),
        }
    }

    pub(crate) fn handle_item(&mut self, now: Now, node: &mut Endpoint, item: Item) {
        match item {
            Item::Fact(order) => {
                self.current = order.decode::<&str>().unwrap_or_default().into();
                match node.submit(now, ANSWERS, &format!("done {}", self.current)) {
                    Ok(_) => node.hold_items(self.subscription, true),
                    Err(error) => self.handle_settled(node, Some(error)),
                }
            }
            Item::Notice(notice) if notice.is_loss() => log!("loss {}", notice.code()),
            Item::Notice(notice) => log!("notice {}", notice.code()),
            _ => {}
        }
    }

    pub(crate) fn handle_settled(&mut self, node: &mut Endpoint, failure: Option<Error>) {
        if let Some(error) = failure {
            log!("loss of an answer: {error}");
        }
        self.last_done = core::mem::take(&mut self.current);
        if let Err(misuse) = node.commit(self.subscription) {
            log!("cannot commit: {misuse}");
        }
        node.hold_items(self.subscription, false);
    }

    pub(crate) fn last_done(&self) -> &str {
        &self.last_done
    }
}
