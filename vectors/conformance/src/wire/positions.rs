//! Runs the test vectors in `positions.json` and `packed_positions.json`, which check the two
//! encodings in which a subscriber saves how far it has read, so that it can resume after a
//! restart.

use serde_json::{Value, json};
use tidings::wire::Positions;

use super::frames::position;
use crate::entry::{Fields, Result, ensure, hex, refused, without_nulls};

pub(crate) fn run(entry: &Value) -> Result<Value> {
    decode(entry, 1)
}

pub(crate) fn run_packed(entry: &Value) -> Result<Value> {
    decode(entry, 2)
}

fn decode(entry: &Value, version: u8) -> Result<Value> {
    let bytes = entry.bytes("hex")?;
    let positions = Positions::decode(&bytes).map_err(|fault| refused(fault.text()))?;
    ensure!(positions.encode() == bytes, "re-encoding changes the bytes");
    let lanes = Value::from_iter(positions.lanes().iter().map(|lane| {
        let untold = lane.untold.iter().flat_map(|(first, last)| [*first, *last]);
        let untold = Vec::from_iter(untold);
        let (untold, more) = untold.split_at(untold.len().min(32));
        let mut fields = json!({
            "seq": lane.seq, "epoch": lane.epoch, "topic": lane.topic,
            "untold": untold, "publisher": lane.publisher.to_string(),
        });
        if !more.is_empty() {
            fields["untold_more"] = more.into();
        }
        fields
    }));
    let stations = Value::from_iter(positions.stations().iter().map(|station| {
        json!({
            "from": station.from.as_millis(), "mesh": hex(&station.mesh),
            "station": station.station.to_string(), "position": position(station.position),
        })
    }));
    let expires = positions.expiries().map(|times| {
        let bytes = times.iter().flat_map(|time| time.as_millis().to_be_bytes());
        hex(&Vec::from_iter(bytes))
    });
    Ok(without_nulls(json!({
        "lanes": lanes, "version": version, "stations": stations,
        "evicted": positions.evicted(), "expires": expires,
        "proofs": Some(positions.proofs()).filter(|it| !it.is_empty()).map(hex),
    })))
}
