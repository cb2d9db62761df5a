//! Formats what `tidings data check` prints for one store (a database of publications or of
//! membership records), or for one damaged file of keys, so that an operator sees what a backup
//! holds and whether it is intact.
//!
//! With `--json`, each is one object. Times are Unix milliseconds, and an unknown value is `null`.
//!
//! | Field | Content |
//! |---|---|
//! | `file` | The path within the checked folder |
//! | `kind` | `log`, `records` or `keys` |
//! | `intact` | Whether `damage` is empty |
//! | `damage` | A list of objects with `why`, and for entries also `first`, `last`, `from`, `to` |
//! | `realm`, `name` | A log's realm in hex, and its name if an entry shows it |
//! | `entries`, `first`, `last` | How many entries the log has, and their numbers |
//! | `from`, `to` | When the first and the last entry were stored |
//! | `bytes` | The log's size |
//! | `keep_ms`, `keep_bytes` | The retention of its last run, where `forever` is 2^64 - 1 |
//! | `keep_last`, `kept_values` | The filters that it keeps, and the values beyond its entries |
//! | `records` | The number of records in a record store |

use bytesize::ByteSize;
use serde_json::{Value, json};
use tidings::WallMs;
use tidings::store::Extent;
use tidings_store::data::{DamagedRange, LogReport, StoreReport};

use super::keys::Damage;
use crate::startup::logs::how_long;
use crate::terminal::format::{count, printable, printable_json, utc};

pub(super) fn text(store: &StoreReport) -> String {
    let mut lines = vec![store.file.display().to_string()];
    lines.extend(store.log.iter().flat_map(describe_log));
    lines.extend(
        store
            .records
            .map(|records| format!("records: {}", count(records))),
    );
    lines.extend(store.damage.iter().map(|why| format!("damaged: {why}")));
    if store.is_intact() {
        lines.push("intact".into());
    }
    Vec::from_iter(lines.iter().map(|line| printable(line))).join("\n  ") + "\n"
}

pub(super) fn damaged_keys(damage: &Damage, as_json: bool) -> String {
    let (file, why) = (damage.file.to_string_lossy(), &damage.why);
    if as_json {
        let object =
            json!({"kind": "keys", "file": file, "intact": false, "damage": [{"why": why}]});
        return printable_json(&object.to_string()) + "\n";
    }
    format!("{}\n  damaged: {}\n", printable(&file), printable(why))
}

fn describe_log(log: &LogReport) -> Vec<String> {
    let realm = log.name.clone().unwrap_or_else(|| log.realm.to_string());
    let mut lines = vec![format!("realm: {realm}")];
    if let Some(extent) = log.extent {
        lines.push(format!("entries: {}", count(extent.last - extent.removed)));
        if let Some(oldest) = extent.oldest_at {
            let (first, last) = (count(extent.removed + 1), count(extent.last));
            lines.push(format!("numbers: {first} to {last}"));
            lines.push(format!("stored: {}", period(oldest, extent.last_at)));
        }
        lines.push(format!("size: {}", ByteSize(extent.bytes)));
        lines.push(match log.retention {
            Some(kept) => format!(
                "retention: {}, up to {}",
                how_long(kept.age),
                ByteSize(kept.bytes)
            ),
            None => "retention: not recorded".into(),
        });
    }
    if !log.kept_filters.is_empty() {
        lines.push(format!(
            "keeps the last values of: {}",
            log.kept_filters.join(", ")
        ));
        lines.push(format!(
            "values older than the log: {}",
            count(log.kept_values)
        ));
    }
    lines.extend(log.ranges.iter().map(|range| {
        format!(
            "damaged: entries {} to {}, stored within {}: {}",
            count(*range.numbers.start()),
            count(*range.numbers.end()),
            period(*range.stored.start(), *range.stored.end()),
            range.why
        )
    }));
    lines
}

fn period(from: WallMs, to: WallMs) -> String {
    format!("{} to {}", utc(from.as_millis()), utc(to.as_millis()))
}

pub(super) fn json(store: &StoreReport) -> String {
    let mut object = match &store.log {
        Some(log) => log_json(log),
        None => json!({"kind": "records", "records": store.records}),
    };
    let ranges = store.log.iter().flat_map(|log| &log.ranges).map(range_json);
    let others = store.damage.iter().map(|why| json!({"why": why}));
    object["file"] = store.file.to_string_lossy().into();
    object["intact"] = store.is_intact().into();
    object["damage"] = ranges.chain(others).collect();
    printable_json(&object.to_string()) + "\n"
}

fn log_json(log: &LogReport) -> Value {
    let filled = log.extent.filter(|extent| extent.oldest_at.is_some());
    let field = |get: fn(Extent) -> u64| filled.map(get);
    json!({
        "kind": "log",
        "realm": log.realm.to_string(),
        "name": log.name,
        "entries": log.extent.map(|extent| extent.last - extent.removed),
        "first": field(|extent| extent.removed + 1),
        "last": field(|extent| extent.last),
        "from": filled.and_then(|extent| extent.oldest_at).map(WallMs::as_millis),
        "to": field(|extent| extent.last_at.as_millis()),
        "bytes": log.extent.map(|extent| extent.bytes),
        "keep_ms": log.retention.map(|kept| u64::try_from(kept.age.as_millis()).unwrap_or(u64::MAX)),
        "keep_bytes": log.retention.map(|kept| kept.bytes),
        "keep_last": log.kept_filters,
        "kept_values": log.extent.map(|_| log.kept_values),
    })
}

fn range_json(range: &DamagedRange) -> Value {
    json!({
        "first": range.numbers.start(),
        "last": range.numbers.end(),
        "from": range.stored.start().as_millis(),
        "to": range.stored.end().as_millis(),
        "why": range.why,
    })
}
