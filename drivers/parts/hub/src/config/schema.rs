//! The serde types that mirror a hub's YAML or TOML configuration file, with the default of each
//! key.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Deserializer};

use super::duration;
use crate::{AckMode, Mode, OnFull, OnLag, TopicOptions, Tracking};

const QUEUE_CAPACITY: usize = 128;

pub(super) type Named<T> = BTreeMap<String, T>;

/// Repeats the fields of `Group`, because serde cannot refuse unknown keys of a flattened struct.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct File {
    #[serde(deserialize_with = "section")]
    pub(super) engine: Engine,
    #[serde(deserialize_with = "entries")]
    pub(super) groups: Named<Group>,
    #[serde(deserialize_with = "entries")]
    pub(super) topics: Named<Topic>,
    #[serde(deserialize_with = "section")]
    pub(super) exporters: Named<Node<Exporter>>,
    #[serde(deserialize_with = "section")]
    pub(super) receivers: Named<Node<Receiver>>,
    #[serde(deserialize_with = "section")]
    pub(super) routes: Named<Route>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Group {
    #[serde(deserialize_with = "entries")]
    pub(super) topics: Named<Topic>,
    #[serde(deserialize_with = "section")]
    pub(super) exporters: Named<Node<Exporter>>,
    #[serde(deserialize_with = "section")]
    pub(super) receivers: Named<Node<Receiver>>,
    #[serde(deserialize_with = "section")]
    pub(super) routes: Named<Route>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Engine {
    #[serde(deserialize_with = "section")]
    pub(super) topics: EngineTopics,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct EngineTopics {
    pub(super) impl_selection: Selection,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Selection {
    #[default]
    Auto,
    ForceMixed,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Topic {
    #[serde(rename = "description")]
    _description: Option<String>,
    backend: Option<String>,
    pub(super) impl_selection: Option<Selection>,
    #[serde(deserialize_with = "section")]
    pub(super) policies: Policies,
}

impl Topic {
    pub(super) fn options(&self, mode: Mode) -> TopicOptions {
        let Policies {
            balanced,
            broadcast,
            redelivery,
            ..
        } = &self.policies;
        let mut options = TopicOptions::new(mode);
        options.backend = self.backend.clone().unwrap_or(options.backend);
        options.balanced_capacity = balanced.queue_capacity.unwrap_or(QUEUE_CAPACITY);
        options.max_unacked = balanced.max_unacked.unwrap_or(options.max_unacked);
        options.broadcast_capacity = broadcast.queue_capacity.unwrap_or(QUEUE_CAPACITY);
        options.on_lag = match broadcast.on_lag {
            Lag::DropOldest => OnLag::DropOldest,
            Lag::Disconnect => OnLag::Disconnect,
        };
        options.ack_mode = match broadcast.ack_mode {
            Acks::First => AckMode::First,
            Acks::All => AckMode::All,
            Acks::AtLeast(count) => AckMode::AtLeast(count),
        };
        options.redelivery_delay = redelivery.delay.unwrap_or(options.redelivery_delay);
        options.max_attempts = redelivery.max_attempts.unwrap_or(options.max_attempts);
        if let Some(capacity) = redelivery.dead_letter_capacity {
            options.dead_letter_capacity = capacity;
        }
        options
    }

    /// The publishing settings, after the overrides of an exporter.
    pub(super) fn publishing(&self, exporter: Option<&Exporter>) -> (OnFull, Option<Tracking>) {
        let (acks, defaults) = (&self.policies.ack_propagation, Tracking::default());
        let tracking = Tracking::new(
            acks.max_in_flight.unwrap_or(defaults.max_in_flight),
            acks.timeout.unwrap_or(defaults.timeout),
        );
        let on_full = exporter.and_then(|exporter| exporter.queue_on_full);
        let mode = exporter.and_then(|exporter| exporter.ack_propagation);
        (
            on_full.unwrap_or(self.policies.balanced.on_full),
            (mode.unwrap_or(acks.mode) == Propagation::Auto).then_some(tracking),
        )
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Policies {
    #[serde(deserialize_with = "section")]
    pub(super) balanced: Balanced,
    #[serde(deserialize_with = "section")]
    pub(super) broadcast: Broadcast,
    #[serde(deserialize_with = "section")]
    pub(super) ack_propagation: AckPropagation,
    #[serde(deserialize_with = "section")]
    pub(super) redelivery: Redelivery,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Balanced {
    pub(super) queue_capacity: Option<usize>,
    pub(super) max_unacked: Option<usize>,
    on_full: OnFull,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Broadcast {
    pub(super) queue_capacity: Option<usize>,
    pub(super) on_lag: Lag,
    pub(super) ack_mode: Acks,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Lag {
    #[default]
    DropOldest,
    Disconnect,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Acks {
    #[default]
    First,
    All,
    AtLeast(usize),
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct AckPropagation {
    pub(super) mode: Propagation,
    pub(super) max_in_flight: Option<usize>,
    #[serde(deserialize_with = "duration::read")]
    pub(super) timeout: Option<Duration>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Propagation {
    #[default]
    Disabled,
    Auto,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Redelivery {
    #[serde(deserialize_with = "duration::read")]
    pub(super) delay: Option<Duration>,
    pub(super) max_attempts: Option<u32>,
    pub(super) dead_letter_capacity: Option<usize>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Node<C> {
    pub(super) config: C,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Exporter {
    pub(super) topic: String,
    queue_on_full: Option<OnFull>,
    ack_propagation: Option<Propagation>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Receiver {
    pub(super) topic: String,
    #[serde(default, deserialize_with = "section")]
    pub(super) subscription: Subscription,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Subscription {
    pub(super) mode: SubscriptionMode,
    pub(super) group: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum SubscriptionMode {
    #[default]
    Broadcast,
    Balanced,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Route {
    pub(super) from: Source,
    pub(super) to: Destination,
    #[serde(default)]
    pub(super) on_failure: OnFailure,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Source {
    Receiver(String),
    Subscription(String),
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Destination {
    Exporter(String),
    Publisher(String),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum OnFailure {
    #[default]
    Stop,
    Skip,
}

/// Gives the defaults to a section without a value, such as `routes:` in YAML.
fn section<'de, D, T>(input: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de> + Default,
{
    Ok(Option::deserialize(input)?.unwrap_or_default())
}

/// Reads a section whose entries may lack a value too, such as `jobs:` under `topics`.
fn entries<'de, D, T>(input: D) -> Result<Named<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de> + Default,
{
    let entries: Named<Option<T>> = section(input)?;
    Ok(entries
        .into_iter()
        .map(|(name, entry)| (name, entry.unwrap_or_default()))
        .collect())
}
