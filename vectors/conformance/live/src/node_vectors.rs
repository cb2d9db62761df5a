//! Conformance cases that play the test vectors in `node.json` to a subscriber program over a
//! socket. They check how it reacts to its server's frames, and from which position it resumes
//! after a lost connection. Vectors in which a deadline must pass are left out.
//!
//! The program chooses its own request ids, and reads another topic than the vectors assume. Each
//! frame therefore gets the program's id, and each event a publication that the program must
//! deliver.

use serde_json::{Value, json};
use tidings::RunId;
use tidings::wire::{Frame, Position, ResumeOutcome};

use crate::raw::{self, Map};
use crate::rig::Rig;
use crate::rules::Blame;
use crate::subscription::Subscription;
use crate::vectors::{self, list, name, number, text};
use crate::wait::Checked;

/// After these frames a program may exit or reconnect. `withdrawn` and `goodbye` check them.
const FINAL: [&str; 2] = ["refused_from_a_station", "goodbye_from_a_station"];

pub(crate) fn directions(rig: &mut Rig) -> Checked {
    play_each(rig, |entry| !has_step(entry, "disconnect"))
}

pub(crate) fn cut_replay(rig: &mut Rig) -> Checked {
    play_each(rig, is_about_a_replay)
}

pub(crate) fn positions(rig: &mut Rig) -> Checked {
    play_each(rig, |entry| {
        has_step(entry, "disconnect") && !is_about_a_replay(entry)
    })
}

fn is_about_a_replay(entry: &Value) -> bool {
    name(entry).starts_with("resume_after_")
}

fn has_step(entry: &Value, kind: &str) -> bool {
    let mut steps = list(&entry["steps"]).iter();
    steps.any(|step| step.get(kind).is_some())
}

fn play_each(rig: &mut Rig, is_chosen: fn(&Value) -> bool) -> Checked {
    let is_played = |entry: &Value| {
        is_chosen(entry) && !has_step(entry, "timeout") && !FINAL.contains(&name(entry))
    };
    vectors::play_each(rig, "node", is_played, play)
}

fn play(rig: &mut Rig, entry: &Value) -> Checked {
    let (mut last_seq, mut replay_end) = (0, None);
    let links = list(&entry["steps"]).split(|step| step["disconnect"] == true);
    for (index, steps) in links.enumerate() {
        let (connect, frames) = steps.split_first().ok_or("a link has no steps")?;
        let capabilities = number(&connect["capabilities"]);
        let connection = rig.connect(capabilities).under(if index == 0 {
            "handshake"
        } else {
            "reconnecting"
        })?;
        if !connection.supports(capabilities) {
            // WIRE.md section 3.1 lets the program omit this entry.
            return Ok(());
        }
        let resume = connect["out"][0].get("resume").map(position).transpose()?;
        let mut link = Rig::accept_after(connection, resume, replay_end)?;
        replay_end = frames.iter().find_map(end_of_replay);
        if index == 0 {
            // A probe follows each frame. If this one fails, none of those frames is the cause.
            link.connection.settle().under("pong")?;
        }
        for step in frames {
            play_frame(rig, &mut link, step, &mut last_seq)?;
        }
    }
    Ok(())
}

fn end_of_replay(step: &Value) -> Option<Position> {
    match Frame::decode_with(&vectors::bytes(&step["hex"]).ok()?, 0).ok()? {
        Frame::Subscribed(answer) if matches!(answer.resume, ResumeOutcome::Resumed { .. }) => {
            Some(answer.position)
        }
        _ => None,
    }
}

fn position(value: &Value) -> Checked<Position> {
    Ok(Position {
        run: RunId::new(vectors::bytes(&value["run"])?[..].try_into()?),
        offset: number(&value["offset"]),
    })
}

fn play_frame(rig: &mut Rig, link: &mut Subscription, step: &Value, last_seq: &mut u64) -> Checked {
    let given = Map::parse(&vectors::bytes(&step["hex"])?)?;
    let mut frame = match given.get("id").unsigned() {
        Some(1) => given.clone().with("id", raw::uint(link.id)),
        Some(_) => (given.clone()).with("id", raw::uint(link.connection.unused_id())),
        None => given.clone(),
    };
    let (mut fact, mut has_gap) = (None, false);
    match given.get("frame_type").text() {
        Some("event") if given.get("offset").unsigned() == Some(0) => {
            frame = frame.with("publication", rig.facts.anycast(1)?);
            fact = Some((1, "anycast"));
        }
        Some("event") => {
            *last_seq += 1;
            frame = frame.with("publication", rig.facts.genuine(*last_seq)?);
            fact = Some((*last_seq, "delivery"));
        }
        Some("subscribed") => {
            let resume = Map::parse(given.get("resume").rest())?;
            has_gap = resume.get("outcome").text() == Some("expired");
        }
        Some("skipped") => has_gap = true,
        _ => {}
    }
    link.connection.queue_body(&frame.encode());

    let answer = &step["out"][0];
    if answer["frame_type"] == "goodbye" {
        return link
            .connection
            .expect_protocol_error(text(&answer["detail"]));
    }
    if answer["frame_type"] == "pong" {
        let nonce = vectors::bytes(&answer["nonce"])?;
        link.connection.expect("a pong with the nonce", |frame| {
            matches!(frame, Frame::Pong(given) if given[..] == nonce).then_some(())
        })?;
    }
    if has_gap {
        rig.expect(link, &json!({ "notice": "gap" })).under("gap")?;
    }
    if let Some((seq, rule)) = fact {
        rig.expect_facts(link, [seq]).under(rule)?;
    }
    link.connection.settle()
}
