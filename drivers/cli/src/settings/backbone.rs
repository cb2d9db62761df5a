//! The settings with which a station keeps its logs in NATS JetStream (a *backbone*). They come
//! from flags and from `[station.backbone]`.

#[cfg(feature = "backbone")]
mod nats;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use tidings::RealmId;
use tidings::record::Record;
use toml_edit::Value;
#[cfg(not(feature = "backbone"))]
use {
    crate::files::tomlfile::{Context, Section},
    crate::terminal::exit::missing_feature,
    std::path::Path,
};

use crate::values::realm;

/// The file in which the folder of a [`Host`] remembers its streams.
pub(crate) const BOOKMARKS_FILE: &str = "streams.json";

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct BackboneSettings {
    // These are validated later, because clap would print an address that contains a password.
    /// Keep publications in NATS JetStream: tls://HOST:PORT, or nats://HOST:PORT on loopback;
    /// repeatable for the servers of one cluster; credentials go in the configuration file
    #[arg(long = "backbone", value_name = "ADDRESS", value_delimiter = ',')]
    pub(crate) servers: Vec<String>,
    /// A realm to serve on the backbone; repeatable; all others are refused
    #[arg(long = "backbone-realm", value_name = "NAME", value_parser = realm::parse)]
    pub(crate) realms: Vec<RealmId>,
    /// The name of the backbone; stations with the same name share streams [default: default]
    #[arg(long = "backbone-name", value_name = "NAME")]
    name: Option<String>,
    /// Let publishers sign batches on the backbone; refuses subscribers that cannot verify them
    #[arg(long = "backbone-batch-signatures", id = "backbone_batch_signatures")]
    pub(crate) batch_signatures: bool,
    /// Allow nats:// beyond loopback, where the network can read topics and unsealed payloads
    #[arg(long = "backbone-plaintext", id = "backbone_plaintext")]
    plaintext: bool,
    #[cfg(feature = "backbone")]
    #[arg(skip)]
    connection: nats::Connection,
}

/// A station of `tidings up`, which is one of several equal hosts.
#[derive(Clone, Debug)]
#[cfg_attr(
    not(feature = "backbone"),
    allow(dead_code, reason = "only the NATS driver reads it")
)]
pub(crate) struct Host {
    pub(crate) folder: PathBuf,
    /// Where the folder kept its logs before it moved to the backbone.
    pub(crate) data: PathBuf,
    /// The current records that the folder has issued.
    pub(crate) records: Arc<[Record]>,
    /// The realms whose age comes from a flag of this run. The next two fields say the same of the
    /// size and the policy.
    pub(crate) stated_ages: BTreeSet<String>,
    pub(crate) states_size: bool,
    pub(crate) states_policy: bool,
}

impl BackboneSettings {
    pub(crate) fn override_with(&mut self, flags: Self) {
        if !flags.servers.is_empty() {
            self.servers = flags.servers;
        }
        if !flags.realms.is_empty() {
            self.realms = flags.realms;
        }
        self.name = flags.name.or_else(|| self.name.take());
        self.batch_signatures |= flags.batch_signatures;
        self.plaintext |= flags.plaintext;
    }

    /// The backbone's name, unless it is the default.
    #[cfg(feature = "backbone")]
    pub(crate) fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }

    /// The keys of `[station.backbone]` that have flags, apart from `realms`.
    pub(crate) fn lasting_keys(&self) -> Vec<(&'static str, Value)> {
        let mut keys = vec![("servers", Value::from_iter(&self.servers))];
        keys.extend(self.name.as_ref().map(|name| ("name", name.into())));
        keys.extend(
            self.batch_signatures
                .then(|| ("batch_signatures", true.into())),
        );
        keys.extend(self.plaintext.then(|| ("plaintext", true.into())));
        keys
    }

    /// The files of the login and of TLS.
    pub(crate) fn files(&self) -> Vec<PathBuf> {
        #[cfg(feature = "backbone")]
        return self.connection.files();
        #[cfg(not(feature = "backbone"))]
        Vec::new()
    }

    /// Whether the settings ask for a backbone, even incompletely.
    pub(crate) fn is_requested(&self) -> bool {
        !self.servers.is_empty()
            || !self.realms.is_empty()
            || self.name.is_some()
            || self.batch_signatures
            || self.plaintext
    }

    #[cfg(not(feature = "backbone"))]
    pub(crate) fn read(station: &mut Section<'_>, _: &Path, context: &mut Context<'_>) -> Self {
        if station.section("backbone", context).is_some() {
            context.report(&station.key("backbone"), missing_feature("backbone"));
        }
        Self::default()
    }
}
