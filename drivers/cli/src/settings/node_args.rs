//! The flags that every subcommand with a node (client) shares, such as its stations, key and
//! timeouts. This file also merges them with the configuration file, over which they take
//! precedence.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use tidings::{KeyId, RealmId};
use tidings_common::files::NodeConfig;

use super::config::Config;
use super::station::DEFAULT_LISTEN;
use crate::files::keyfile;
use crate::terminal::exit::Failure;
use crate::values::{parse, realm};

/// Options of every subcommand that runs a node.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct NodeArgs {
    /// Read settings from the [node] table of this file; flags take precedence
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag())]
    pub(crate) config: Option<PathBuf>,
    /// The settings from `--config`.
    #[arg(skip)]
    pub(crate) file: NodeConfig,
    /// A station: tls://NODEID@HOST:PORT, or tcp://HOST:PORT on this host; repeatable [default:
    /// tcp://127.0.0.1:7400]
    #[arg(long = "station", value_name = "ADDRESS", value_delimiter = ',')]
    pub(crate) stations: Vec<String>,
    /// The node's key file; publishing also needs FILE.epoch or --epochs [default: a temporary key]
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag())]
    pub(crate) key: Option<PathBuf>,
    /// Where a publisher records the epochs of --key; created if missing [default: KEYFILE.epoch]
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag())]
    pub(crate) epochs: Option<PathBuf>,
    /// The realm [default: the first segment of the topic or filter]
    #[arg(long, value_name = "NAME")]
    pub(crate) realm: Option<String>,
    /// A realm and its key, as tidings realm create prints them; the node then looks up members and
    /// distributors at its stations; repeatable
    #[arg(long, value_name = "REALM=KEYID", value_parser = realm::parse_trust)]
    pub(crate) trust: Vec<(RealmId, KeyId)>,
    /// How long to wait for a station or for a group's keys, and how long a publisher resends
    /// [default: 5s for a host to answer and 30s once it has, 20s for the first keys unless their
    /// request is advancing or queued, 5m later]; with an outbox, how long to wait at the end while
    /// nothing advances [default: 2s; 5s for outbox send; more on a distant link]
    #[arg(long, value_name = "TIME", value_parser = parse::duration)]
    pub(crate) wait: Option<Duration>,
    /// Keepalive interval, 1s to 1h; two missed answers close the link [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = parse::probe)]
    pub(crate) probe: Option<Duration>,
}

impl NodeArgs {
    /// The epoch file of the key. A temporary key has none.
    pub(crate) fn epoch_file(&self) -> Option<PathBuf> {
        let key = self.key.as_ref()?;
        Some(
            self.epochs
                .clone()
                .unwrap_or_else(|| keyfile::epoch_file(key)),
        )
    }

    /// Whether the node has the key of a realm.
    pub(crate) fn trusts(&self, realm: RealmId) -> bool {
        self.trust.iter().any(|(trusted, _)| *trusted == realm)
    }

    /// Fills the options that the command line omits from the configuration file.
    pub(crate) fn apply_config(&mut self) -> Result<(), Failure> {
        self.file = Config::load_node(self.config.as_deref())?;
        if self.stations.is_empty() {
            self.stations.clone_from(&self.file.stations);
        }
        if self.stations.is_empty() {
            self.stations.push(DEFAULT_LISTEN.to_owned());
        }
        self.trust = realm::override_trust(&self.file.trust, &self.trust)?;
        self.epochs = self.epochs.take().or_else(|| self.file.epochs.clone());
        self.key = self.key.take().or_else(|| self.file.key.clone());
        self.realm = self.realm.take().or_else(|| self.file.realm.clone());
        Ok(())
    }

    /// The node's configuration, with the flags in place of the file's keys. It has no group
    /// keys, no sources and no outbox, because each subcommand selects those.
    pub(crate) fn merged(&self) -> NodeConfig {
        let mut config = self.file.clone();
        config.stations.clone_from(&self.stations);
        config.key.clone_from(&self.key);
        config.epochs.clone_from(&self.epochs);
        config.trust.clone_from(&self.trust);
        config.probe_every = self.probe.or(config.probe_every);
        (config.keys, config.sources, config.outbox) = (None, None, None);
        (config.group, config.grant, config.tally) = (None, None, None);
        config
    }
}
