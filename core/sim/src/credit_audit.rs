//! Checks that a station sends no event without credit, and `caught_up` at most once.
//!
//! Credit is the number of events and bytes that a subscriber allows its station to send, and a
//! subscription that uses it is *paced*. The simulator shows this audit the frames that hosts
//! receive and write. A grant counts from when the station receives it. With `Pace::Replay`, the
//! limits end at `caught_up`.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;

use tidings::wire::{CreditLimits, Pace};

use crate::frame_log::FrameSummary;
use crate::net::Observation;
use crate::sabotage::Saboteur;

/// One paced subscription, as its station has seen it.
#[derive(Debug)]
struct Account {
    pace: Pace,
    limits: CreditLimits,
    sent: CreditLimits,
    is_caught_up: bool,
}

/// The accounts by connection, by the station's side of it, and by request id.
#[derive(Debug, Default)]
pub(super) struct CreditAudit(BTreeMap<(usize, usize, u64), Account>);

impl CreditAudit {
    /// Records an observation. The error describes a violation.
    pub(super) fn observe(
        &mut self,
        seen: &Observation,
        saboteur: &Saboteur,
    ) -> Result<(), String> {
        match *seen {
            Observation::Received {
                conn, side, note, ..
            } => {
                self.received((conn, side), note, saboteur);
                Ok(())
            }
            Observation::Wrote {
                conn, side, note, ..
            } => self
                .wrote((conn, side), note)
                .map_err(|how| format!("connection {conn}: {how}")),
            _ => Ok(()),
        }
    }

    fn received(&mut self, (conn, side): (usize, usize), note: FrameSummary, saboteur: &Saboteur) {
        match note {
            FrameSummary::Subscribe {
                id,
                paced: Some((pace, limits)),
                ..
            } => {
                let account = Account {
                    pace,
                    limits,
                    sent: CreditLimits::default(),
                    is_caught_up: false,
                };
                self.0.insert((conn, side, id), account);
            }
            FrameSummary::Credit { id, limits } => {
                if let Some(account) = self.0.get_mut(&(conn, side, id)) {
                    account.limits.items = account.limits.items.max(saboteur.credit(limits.items));
                    account.limits.bytes = account.limits.bytes.max(limits.bytes);
                }
            }
            _ => {}
        }
    }

    fn wrote(&mut self, (conn, side): (usize, usize), note: FrameSummary) -> Result<(), String> {
        match note {
            FrameSummary::Event { id, bytes, .. } => {
                let Some(account) = self.0.get_mut(&(conn, side, id)) else {
                    return Ok(());
                };
                let (sent, limits) = (account.sent, account.limits);
                account.sent.items += 1;
                account.sent.bytes += bytes;
                let is_lifted = account.is_caught_up && account.pace == Pace::Replay;
                if !is_lifted && (sent.items >= limits.items || sent.bytes >= limits.bytes) {
                    return Err(format!(
                        "subscription {id} got an event after {sent:?} of {limits:?}"
                    ));
                }
            }
            FrameSummary::CaughtUp { id } => match self.0.get_mut(&(conn, side, id)) {
                Some(account) if !account.is_caught_up => account.is_caught_up = true,
                _ => return Err(format!("subscription {id} was not owed caught_up")),
            },
            _ => {}
        }
        Ok(())
    }
}
