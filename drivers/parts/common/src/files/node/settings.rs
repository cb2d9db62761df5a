//! Turns a [`NodeConfig`] into [`NodeSettings`]. The first holds the values of a configuration
//! file, and the second is what a driver starts a node from, so this loads the files that the
//! configuration names.
//!
//! Every entry point takes the same steps, as far as it needs them. `without_files` applies the
//! stations and the limits. `with_files` adds the key, the group keys and the sources. `for_open`,
//! which is the body of `Target::settings`, adds the group, the outbox and the epoch file.

use std::path::{Path, PathBuf};

use tidings::crypto::{SecretKey, Signer};
use tidings::{Batches, Client, Group, NodeId, RealmId};

use super::{NodeConfig, check_tally};
use crate::files::epoch::{EpochFailure, LateClaim};
use crate::files::grants::GrantSource;
use crate::files::group_keys::load_group_keys;
use crate::files::key::{epoch_file, load_key, prepare_epochs};
use crate::files::sources::SourcesFile;
use crate::formats::FileError;
use crate::formats::readers::DEFAULT_ADDRESS;
use crate::node::{Log, Outbox, Subject};
use crate::{
    AddressError, Clock, NodeError, NodeSettings, SharedKeys, StaticResolver, generate_key,
};

/// What the command's flags can say beyond a [`NodeConfig`]. The command passes the contents of
/// files that it has already read, because a pipe cannot be read twice.
#[derive(Clone, Debug, Default)]
pub struct Extras {
    /// The groups to join, if the configuration names no keys file.
    pub group_keys: Vec<SharedKeys>,
    /// The members, if the configuration names no sources file.
    pub sources: Option<SourcesFile>,
    /// The only distributor to accept keys from.
    pub distributor: Option<NodeId>,
    /// Whether an unusable epoch file fails the start, and not only the first publication.
    pub claims_epochs: bool,
}

/// The part of `Target::settings` that a platform without files can use. It links no reader of
/// files into the program, and leaves it to the caller to join the group.
///
/// # Errors
/// A station's address cannot be used.
pub fn settings_without_files(
    config: &NodeConfig,
    key: SecretKey,
) -> Result<NodeSettings, AddressError> {
    config.without_files(key)
}

/// Checks that a configuration with grants also has the two keys that it needs to use them.
///
/// # Errors
/// The node's key or the realm's key is missing.
pub fn check_granted_group(config: &NodeConfig) -> Result<(), FileError> {
    config.granted_group().map(drop)
}

impl NodeConfig {
    /// The settings of `Node::open`. By default, the node writes no file but its outbox before its
    /// first publication. It joins a group with a grant once it runs.
    pub(crate) fn for_open(&self, extras: Extras) -> Result<NodeSettings, FileError> {
        let grant = self.group_served_by(extras.distributor)?;
        let mut settings = self.with_files(extras.group_keys, extras.sources)?;
        if grant.is_none()
            && let Some((realm, prefix)) = self.named_group()
        {
            settings.groups.push(Group::new(realm, prefix));
            settings.context.lacks_keys = self.keys.is_none();
        }
        settings.context.grant = grant;
        self.add_publishing(settings, extras.claims_epochs)
    }

    /// The settings of a publisher, for `Node::start`. Beyond those of a
    /// [`subscriber`](Self::subscriber), it records the epochs of its key, and opens the outbox.
    ///
    /// # Errors
    /// The errors of `subscriber`, or the epoch file or the outbox cannot be used.
    pub fn publisher(&self) -> Result<NodeSettings, FileError> {
        self.add_publishing(self.subscriber()?, true)
    }

    /// The settings of a subscriber, for `Node::start`. It writes no file.
    ///
    /// Its resolver holds the group keys and the sources. The node joins `group` and every group of
    /// the keys file, so it refuses to publish there unsealed. `join_group` returns such a group's
    /// id. For a group with a grant, pass it the result of [`joined_group`](Self::joined_group).
    ///
    /// # Errors
    /// A file or an address cannot be used.
    pub fn subscriber(&self) -> Result<NodeSettings, FileError> {
        let mut settings = self.with_files(Vec::new(), None)?;
        let group = self.joined_group(settings.node_id())?;
        settings.groups.extend(group);
        Ok(settings)
    }

    /// A bare client, and the clock for its calls. It has the settings of a
    /// [`subscriber`](Self::subscriber). A driver of your own should start with
    /// `tidings_common::endpoint::open` instead, whose node speaks TLS and stores epochs.
    ///
    /// The driver dials `stations` by their index, and answers the questions about the files `keys`
    /// and `sources`. The client ignores the key's epoch file, `outbox` and `tally`. This call
    /// warns of each, with `tracing`, or on standard error if the program has no subscriber for it.
    ///
    /// # Errors
    /// A file, an address or a setting cannot be used.
    pub fn client(&self) -> Result<(Client, Clock), NodeError> {
        let parts = self.subscriber()?.build()?;
        for ignored in self.ignored_by_client() {
            let text = format_args!(
                "NodeConfig::client() ignores {ignored}; if the node publishes, use tidings_common::endpoint::open"
            );
            Log::default().warn(Subject::Publications, text);
        }
        Ok((parts.client, parts.clock))
    }

    /// The settings that a bare client does not follow, each with its consequence.
    fn ignored_by_client(&self) -> Vec<&'static str> {
        let mut ignored = Vec::new();
        if self.key.is_some() || self.epochs.is_some() {
            ignored.push("the epoch file, so new facts count as older ones if the clock goes back");
        }
        if self.outbox.is_some() {
            ignored.push("node.outbox, so unsent facts are lost when the process ends");
        }
        if self.tally.is_some() {
            ignored.push("node.tally, so readers cannot prove that they have every fact");
        }
        ignored
    }

    /// `group_keys` and `sources` stand in for files that the configuration does not name.
    fn with_files(
        &self,
        group_keys: Vec<SharedKeys>,
        sources: Option<SourcesFile>,
    ) -> Result<NodeSettings, FileError> {
        let settings = match (&self.key, &self.own_key, self.invited_key()) {
            (Some(file), _, _) => self.without_files(load_key(file)?),
            (None, Some(key), _) => self.without_files(key.clone()),
            (None, None, Some(key)) => self.without_files(key),
            (None, None, None) => {
                let key = generate_key().map_err(|error| FileError::new(error.to_string()))?;
                self.without_files(key)
            }
        };
        let mut settings =
            settings.map_err(|error| FileError::new(format!("cannot use station {error}")))?;

        let mut resolver = StaticResolver::new();
        for keys in self.keys.as_ref().map_or(Ok(group_keys), load_group_keys)? {
            let group = Group::new(keys.realm(), keys.prefix());
            settings.groups.push(group);
            resolver = resolver.group(keys);
        }
        let listed = self.sources.as_ref().map(SourcesFile::load).transpose()?;
        let sources = listed.or(sources);
        if let Some(sources) = &sources {
            resolver = sources.add_to(resolver);
            settings = settings.configure(|config| sources.add_callers(config));
        }
        settings = settings.resolver(resolver);
        settings.context.knows_members = sources.is_some();
        Ok(settings)
    }

    /// `key` must be in memory, because only a signer that cannot fail may sign batches.
    fn without_files(&self, key: impl Signer + 'static) -> Result<NodeSettings, AddressError> {
        let mut settings =
            NodeSettings::new(key).configure(|config| self.core(config).batches(Batches::Sign));
        let default = self.stations.is_empty().then_some(DEFAULT_ADDRESS);
        for address in self.stations.iter().map(String::as_str).chain(default) {
            settings = settings.station(address)?;
        }
        settings.context.realm = self.realm.as_deref().map(RealmId::of_name);
        Ok(settings)
    }

    /// Adds the outbox and the epoch file. Unless the node `claims_epochs` at its start,
    /// it leaves that file alone until it publishes.
    fn add_publishing(
        &self,
        mut settings: NodeSettings,
        claims_epochs: bool,
    ) -> Result<NodeSettings, FileError> {
        settings.context.outbox = self.open_outbox(&settings)?;
        let Some((key, epochs)) = self.epoch_file()? else {
            return Ok(settings);
        };
        if claims_epochs {
            prepare_epochs(key, &epochs)?;
        } else {
            settings.late_claim = Some(LateClaim {
                key: key.to_owned(),
                prepare: |key, file| {
                    prepare_epochs(key, file).map_err(|error| EpochFailure {
                        message: error.to_string(),
                        io_kind: error.io_kind(),
                    })
                },
                is_done: false.into(),
            });
        }
        Ok(settings.epoch_file(epochs))
    }

    fn open_outbox(&self, settings: &NodeSettings) -> Result<Option<Outbox>, FileError> {
        self.tally
            .map(check_tally)
            .transpose()
            .map_err(|why| FileError::new(format!("cannot use this interval of tallies: {why}")))?;
        let Some(folder) = &self.outbox else {
            if self.tally.is_some() {
                return Err(FileError::new(
                    "cannot make tallies without an outbox. add --outbox DIR or node.outbox",
                ));
            }
            return Ok(None);
        };
        if !self.has_key() {
            return Err(FileError::new(
                "cannot use an outbox with a temporary key, because no later run could send its facts. add --key FILE or node.key",
            ));
        }
        crate::secrets::check(&folder.to_string_lossy()).map_err(FileError::new)?;
        let (id, clock) = (settings.node_id(), settings.context.clock.clone());
        Outbox::open(folder, id, self.outbox_bytes, self.tally, clock).map(Some)
    }

    /// The key file and its epoch file. A temporary key has neither.
    fn epoch_file(&self) -> Result<Option<(&Path, PathBuf)>, FileError> {
        match (&self.key, self.epochs.clone()) {
            (Some(key), epochs) => Ok(Some((key, epochs.unwrap_or_else(|| epoch_file(key))))),
            (None, Some(_)) => Err(FileError::new(
                "cannot record epochs: a temporary key has none. add --key FILE or node.key, or omit --epochs and node.epochs",
            )),
            (None, None) => Ok(None),
        }
    }

    /// The group whose keys come from a distributor, and its grants.
    pub(crate) fn granted_group(&self) -> Result<Option<(Group, GrantSource)>, FileError> {
        self.group_served_by(None)
    }

    /// Without a `distributor`, the node finds one through the realm's key.
    fn group_served_by(
        &self,
        distributor: Option<NodeId>,
    ) -> Result<Option<(Group, GrantSource)>, FileError> {
        let Some(((realm, prefix), grants)) = self.named_group().zip(self.grants()) else {
            return Ok(None);
        };
        let refuse = |why| {
            Err(FileError::new(format!(
                "cannot use group {prefix:?}: {why}"
            )))
        };
        if !self.has_key() {
            return refuse(match self.invitation {
                Some(_) => {
                    "this invitation has no key. open it with the key whose id was invited, which the command takes as --key FILE"
                }
                None => "a grant belongs to one node. add that node's --key FILE or node.key",
            });
        }
        let group = Group::new(realm, prefix);
        let is_trusted = self.trust.iter().any(|(trusted, _)| *trusted == realm);
        match distributor {
            Some(distributor) => Ok(Some((group.pin_distributor(distributor), grants))),
            None if is_trusted => Ok(Some((group.pull_keys(), grants))),
            None => refuse("its distributor is unknown. add --trust REALM=KEYID or node.trust"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Target;

    #[test]
    fn a_bare_client_names_each_setting_that_it_ignores() {
        let mut config = NodeConfig::default();
        assert!(config.ignored_by_client().is_empty());
        config.key = Some("node.key".into());
        config.outbox = Some("outbox".into());
        config.tally = Some(NodeConfig::RESEND_FOR);
        let ignored = config.ignored_by_client().into_iter();
        let names = Vec::from_iter(ignored.filter_map(|text| text.split(',').next()));
        assert_eq!(names, ["the epoch file", "node.outbox", "node.tally"]);
    }

    #[test]
    fn a_key_in_memory_replaces_the_key_file_and_its_epochs() {
        let key = SecretKey::from_seed([7; 32]);
        let id = key.node_id();
        let config = NodeConfig {
            key: Some("missing.key".into()),
            ..NodeConfig::default()
        };
        let settings = Target::from(config.with_key(key)).settings().unwrap();
        let parts = settings.build().unwrap();
        assert_eq!((parts.client.id(), parts.epochs.is_some()), (id, false));
    }
}
