//! Runs the test vectors in `outcomes.json`, which check to which stations (servers) a client sends
//! a publication, and which outcome it then reports to the application. A *ticket* identifies the
//! publication until it has that outcome.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tidings::code::PublishRefusal;
use tidings::{ClientLimits, Outcome, Refusal, Ticket};

use crate::entry::{Fields, Result, at, ensure, key, unknown};
use crate::peer;
use crate::publish_rig::{Rig, request};

const STEPS: &[&str] = &[
    "publish", "answer", "cancel", "up", "down", "stall", "flow", "time",
];

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let config = &entry["config"];
    let mut limits = ClientLimits::default();
    limits.publish_window = config.size("window")?;
    limits.tickets = config.size("tickets")?;
    let client = peer::config(key(1)).replication_factor(config.size("replication")?);
    let mut rig = Rig::new(client.limits(limits), 16, at(0))?;
    let mut ledger = Ledger::default();
    entry.each_step(|step| {
        rig.advance_to(step.int("at_ms")?)?;
        let mut out = Vec::new();
        match step.kind(STEPS)? {
            "publish" => out.push(ledger.publish(&mut rig, step.text("publish")?)?),
            "answer" => ledger.answer(&mut rig, step)?,
            "cancel" => {
                let index = step.size("cancel")?.wrapping_sub(1);
                let ticket = *ledger.tickets.get(index).ok_or("no such ticket")?;
                if rig.call(|client, now| client.cancel(now, ticket))?.is_err() {
                    out.push(json!({ "refused": "dead_handle" }));
                }
            }
            "up" => rig.up(step.int("up")?)?,
            "down" => rig.down(step.int("down")?)?,
            "stall" => rig.stall(step.int("stall")?, true)?,
            "flow" => rig.stall(step.int("flow")?, false)?,
            _ => {}
        }
        ledger.collect(&mut rig, &mut out)?;
        step.check("out", out)
    })?;
    Ok(json!({
        "published": ledger.tickets.len(),
        "blocked": ledger.blocked,
        "no_station": ledger.no_station,
        "written": ledger.writes,
        "open": ledger.tickets.len().checked_sub(ledger.settled),
    }))
}

/// A trace numbers tickets from 1. Each publication carries its ticket's number as its payload.
#[derive(Default)]
struct Ledger {
    tickets: Vec<Ticket>,
    /// The bytes first written for each ticket.
    objects: BTreeMap<u64, Vec<u8>>,
    /// Frame ids by station and ticket.
    ids: BTreeMap<(u8, u64), u64>,
    settled: usize,
    blocked: usize,
    no_station: usize,
    writes: usize,
}

impl Ledger {
    fn publish(&mut self, rig: &mut Rig, route: &str) -> Result<Value> {
        let number = self.tickets.len() as u64 + 1;
        let request = match route {
            "all" => request(number),
            "one" => request(number).one(),
            other => return unknown("route", other),
        };
        let result = rig.call(|client, now| client.publish(now, request))?;
        let (count, reason) = match result.map_err(|refused| refused.reason) {
            Ok(ticket) => {
                self.tickets.push(ticket);
                return Ok(json!({ "ticket": number }));
            }
            Err(Refusal::NoStation) => (&mut self.no_station, "no_station"),
            Err(Refusal::WouldBlock) => (&mut self.blocked, "would_block"),
            Err(other) => return Err(other.into()),
        };
        *count += 1;
        Ok(json!({ "refused": reason }))
    }

    fn answer(&self, rig: &mut Rig, step: &Value) -> Result<()> {
        let (station, ticket) = serde_json::from_value(step["answer"].clone())?;
        let id = self.ids.get(&(station, ticket));
        let id = *id.ok_or("the station did not receive this ticket")?;
        let detail = json!({ "with": step["with"][0] });
        let outcome = match step.text("outcome")? {
            "routed" => Outcome::Routed {
                subscribers: detail.int("with")?,
            },
            "refused" => Outcome::Refused(detail.code("with", PublishRefusal::from_text)?),
            "no_subscriber" => Outcome::NoSubscriber,
            other => return unknown("outcome", other),
        };
        rig.answer(station, id, outcome)
    }

    /// Appends the writes in station order, then the settlements in ticket order.
    fn collect(&mut self, rig: &mut Rig, out: &mut Vec<Value>) -> Result<()> {
        rig.written.sort_by_key(|write| write.station);
        for write in rig.take_written() {
            let ticket: u64 = tidings::wire::from_payload(&write.payload)?;
            if let Some(earlier) = self.objects.insert(ticket, write.object.clone()) {
                ensure!(earlier == write.object, "ticket {ticket} changed its bytes");
            }
            self.ids.insert((write.station, ticket), write.id);
            self.writes += 1;
            out.push(json!({ "write": [write.station, ticket, write.seq] }));
        }
        let number = |ticket| Some(self.tickets.iter().position(|known| *known == ticket)? + 1);
        rig.settled.sort_by_key(|(ticket, _)| number(*ticket));
        for (ticket, outcome) in rig.settled.drain(..) {
            let (ticket, code) = (number(ticket), outcome.code().text());
            self.settled += 1;
            out.push(match outcome {
                Outcome::Routed { subscribers } => json!({ "settle": [ticket, code, subscribers] }),
                Outcome::Refused(reason) => json!({ "settle": [ticket, code, reason.text()] }),
                _ => json!({ "settle": [ticket, code] }),
            });
        }
        Ok(())
    }
}
