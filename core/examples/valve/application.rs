//! What the valve does. It knows neither sockets nor files, so it also runs on the test bed.

use std::error::Error;

use tidings::endpoint::{Endpoint, Step};
use tidings::latest::Change;
use tidings::{Action, Item, Now, Ready, Sources, Start, Subscribe, SubscriptionId};

pub(crate) const MODE: &str = "demo/acme/mode";
pub(crate) const ORDERS: &str = "demo/acme/orders";

#[derive(Default)]
pub(crate) struct Valve {
    /// The reader of the orders. It is `None` until the valve has the time.
    pub(crate) orders: Option<SubscriptionId>,
    mode: String,
    last_order: String,
}

impl Valve {
    /// Handles a step that the driver has no use for.
    ///
    /// At the first link, this returns how many milliseconds the clock is behind. The driver must
    /// then set the clock, and call `start`.
    pub(crate) fn handle(
        &mut self,
        node: &mut Endpoint,
        now: Now,
        step: Step<'static>,
    ) -> Result<Option<i64>, Box<dyn Error>> {
        match step {
            Step::Linked(_) if self.orders.is_none() => {
                let links = node.client().status().links;
                return Ok(links.iter().find_map(|link| link.clock_offset_ms));
            }
            Step::Item(reader, Item::Fact(order)) => {
                match order.decode() {
                    Ok(text) => {
                        self.last_order = text;
                        println!("order {:?}", self.last_order);
                    }
                    Err(error) => eprintln!("ignoring an order: {error}"),
                }
                node.commit(reader)?;
            }
            Step::Item(_, Item::Notice(notice)) if notice.is_loss() => eprintln!("{notice}"),
            Step::Other(Action::Ready(Ready::View(view))) => {
                while let Some(change) = node.poll_change(view) {
                    self.handle_change(change);
                }
            }
            Step::Other(Action::Ready(Ready::Service(service))) => {
                while let Some(refused) = node.poll_refused_caller(service) {
                    eprintln!("{refused}");
                }
                while let Some(request) = node.poll_request(service) {
                    let status = format!("{} after {}", self.mode, self.last_order);
                    if let Err(error) = node.reply(now, request.id, Ok(status.as_bytes())) {
                        eprintln!("cannot reply: {error}");
                    }
                }
            }
            Step::Other(Action::Report(report)) => eprintln!("{report}"),
            _ => {}
        }
        Ok(None)
    }

    /// Follows the mode, serves `status`, and reads the orders after the stored `position`.
    pub(crate) fn start(
        &mut self,
        node: &mut Endpoint,
        now: Now,
        position: Option<&[u8]>,
    ) -> Result<(), Box<dyn Error>> {
        let realm = node.realm_of(ORDERS)?;
        node.latest(now, MODE, Sources::Invited)?;
        node.serve_from(now, realm, "status", Sources::Members)?;
        // The first run starts in the history, so that a crash before its first save loses nothing.
        let request = Subscribe::new(realm, ORDERS, Sources::Invited).history(Start::Oldest);
        let request = match position {
            Some(position) => request.resume_from(position)?,
            None => request.committing(),
        };
        self.orders = Some(node.read_with(now, request)?);
        Ok(())
    }

    fn handle_change(&mut self, change: Change) {
        match change {
            Change::Set(fact) => match fact.decode() {
                Ok(mode) => {
                    self.mode = mode;
                    println!("mode {:?}", self.mode);
                }
                Err(error) => eprintln!("ignoring a mode: {error}"),
            },
            Change::Removed(_) => self.mode.clear(),
            Change::Loss(notice) => eprintln!("{notice}"),
            _ => {}
        }
    }
}
