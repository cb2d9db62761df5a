//! Checks that a station offers a job only to a worker that has asked for one, and that a worker
//! takes or refuses only the job that it was offered.
//!
//! The simulator shows this audit the frames that hosts receive and write. A request counts from
//! when the station receives it. An offer may wait for its socket while later requests arrive, so
//! it needs only a request that no earlier offer has used.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;

use tidings::wire::JobStep;

use crate::frame_log::FrameSummary;
use crate::net::Observation;

/// What one end of a connection has seen of one subscription.
#[derive(Debug, Default)]
struct Account {
    /// The requests that the station has received.
    requests: u64,
    /// The request of the station's last offer.
    used: u64,
    /// The offers that the worker has received, less those that it has taken or refused.
    offers: u64,
}

/// The accounts by connection, by side, and by the id of the subscription.
#[derive(Debug, Default)]
pub(super) struct OfferAudit(BTreeMap<(usize, usize, u64), Account>);

impl OfferAudit {
    /// Records an observation. The error describes a violation.
    pub(super) fn observe(&mut self, seen: &Observation) -> Result<(), String> {
        let (conn, side, note, is_written) = match *seen {
            Observation::Received {
                conn, side, note, ..
            } => (conn, side, note, false),
            Observation::Wrote {
                conn, side, note, ..
            } => (conn, side, note, true),
            _ => return Ok(()),
        };
        let (FrameSummary::Job { id, .. } | FrameSummary::Offer { id, .. }) = note else {
            return Ok(());
        };
        let account = self.0.entry((conn, side, id)).or_default();
        let result = account.observe(note, is_written);
        result.map_err(|how| format!("connection {conn}: subscription {id} {how}"))
    }
}

impl Account {
    fn observe(&mut self, note: FrameSummary, is_written: bool) -> Result<(), &'static str> {
        match note {
            FrameSummary::Job { step, .. } => match step {
                JobStep::Wanted => self.requests += 1,
                JobStep::Taken | JobStep::Refused if is_written => {
                    self.offers = (self.offers.checked_sub(1)).ok_or("answered no offer")?;
                }
                _ => {}
            },
            FrameSummary::Offer { ask, .. } if is_written => {
                if ask <= core::mem::replace(&mut self.used, ask) || self.requests < ask {
                    return Err("got an offer for which it had not asked");
                }
            }
            _ => self.offers += 1,
        }
        Ok(())
    }
}
