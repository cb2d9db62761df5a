//! The flags for the settings that the library reads from `[station]`. They use the library's
//! parsers and yield its types, so a flag and a key accept the same forms.

use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::path::PathBuf;

use clap::{ArgMatches, Args, Command, FromArgMatches};
use tidings::{KeyId, RealmId};
use tidings_common::station::settings::presence::PresenceSettings;

use super::admission::AdmissionSettings;
use super::keep::{KeepSettings, Kept, check_bytes, check_quota, parse_full, parse_kept};
use super::permissions::{
    Permission, PermissionSettings, Rule, parse_filter, parse_permission, parse_rule,
};
use super::websocket::{self, WebSocketSettings};
use crate::values::{parse, realm};

/// The settings that a group of flags has given.
#[derive(Clone, Debug)]
pub(crate) struct Flags<G: Group>(pub(crate) G::Settings);

/// Declares flags for settings of the library, which does not depend on clap.
pub(crate) trait Group: Args {
    type Settings;

    fn into_settings(self) -> Self::Settings;
}

#[derive(Clone, Debug, Args)]
pub(crate) struct WebSocketFlags {
    /// Also accept nodes over WebSocket, for browsers, such as on 127.0.0.1:7402
    #[arg(id = "websocket", long, value_name = "HOST:PORT", value_parser = websocket::address)]
    address: Option<SocketAddr>,
    /// A site whose pages may use --websocket, such as https://example.com; repeatable [default:
    /// none]
    #[arg(long = "websocket-origin", value_name = "ORIGIN", value_delimiter = ',', value_parser = websocket::origin)]
    origins: Vec<String>,
    /// The IP address or network of a proxy in front of --websocket, whose X-Forwarded-For names
    /// the client; repeatable
    #[arg(long = "trusted-proxy", value_name = "IP[/BITS]", value_delimiter = ',', value_parser = websocket::proxy)]
    proxies: Vec<String>,
}

impl Group for WebSocketFlags {
    type Settings = WebSocketSettings;

    fn into_settings(self) -> WebSocketSettings {
        WebSocketSettings {
            address: self.address,
            origins: self.origins,
            proxies: self.proxies,
        }
    }
}

#[derive(Clone, Debug, Args)]
pub(crate) struct AdmissionFlags {
    /// The folder for kept realms, and for records such as memberships and revocations
    #[arg(long, value_name = "DIR", value_parser = parse::path_flag())]
    data: Option<PathBuf>,
    /// A realm and its key, as tidings realm create prints them; repeatable; needs --data or a
    /// backbone
    #[arg(long, value_name = "REALM=KEYID", value_parser = realm::parse_trust)]
    trust: Vec<(RealmId, KeyId)>,
    /// Who may subscribe and publish in a realm, or in all others: open, members, none, node:ID
    /// or org:NAME; repeatable; required beyond loopback and with --trusted-proxy [default: none
    /// there, otherwise open]
    #[arg(long, value_name = "[REALM=]WHO", value_parser = parse_rule)]
    admit: Vec<Rule>,
    /// Who may publish on these topics: open, members, none, node:ID, name:NAME, org:NAME, or own
    /// for the member whose name stands at the first *; repeatable; all other publications of that
    /// realm are refused
    #[arg(long, value_name = "FILTER=WHO", value_parser = parse_permission)]
    may_publish: Vec<Permission>,
    /// Who may subscribe inside this filter; repeatable; all other subscriptions of that realm are
    /// refused
    #[arg(long, value_name = "FILTER=WHO", value_parser = parse_permission)]
    may_subscribe: Vec<Permission>,
    /// Refuse unsealed publications on these topics, such as 'demo/acme/**'; repeatable
    #[arg(long, value_name = "FILTER", value_parser = parse_filter)]
    sealed: Vec<String>,
    /// Which members may ask who is connected, in a realm or in all other trusted ones: members,
    /// none, node:ID, name:NAME or org:NAME; repeatable; the realm's own key always may [default:
    /// none]
    #[arg(long, value_name = "[REALM=]WHO", value_parser = parse_rule)]
    presence: Vec<Rule>,
}

impl Group for AdmissionFlags {
    type Settings = AdmissionSettings;

    fn into_settings(self) -> AdmissionSettings {
        AdmissionSettings {
            data: self.data,
            trust: self.trust,
            admit: self.admit,
            permissions: PermissionSettings {
                may_publish: self.may_publish,
                may_subscribe: self.may_subscribe,
                sealed: self.sealed,
            },
            presence: PresenceSettings {
                presence: self.presence,
            },
            is_exposed: false,
        }
    }
}

#[derive(Clone, Debug, Args)]
pub(crate) struct KeepFlags {
    /// Store a realm's publications in the --data folder or on the backbone, such as demo=7d or
    /// demo=forever; repeatable; a new log needs the age [default: the log's own, at least 24h]
    #[arg(long, value_name = "REALM[=AGE]", value_parser = parse_kept)]
    keep: Vec<Kept>,
    /// The size limit of a kept realm [default: 4GiB or the log's larger one, and no limit on a
    /// backbone]
    #[arg(long, value_name = "SIZE", value_parser = |text: &str| check_bytes(parse::size(text)?))]
    keep_bytes: Option<u64>,
    /// What a full realm does: refuse answers not_stored, to heavy publishers from 7/8 of its size
    /// on, and evict removes its oldest entries [default: the log's last policy, or refuse]
    #[arg(long = "keep-full", value_name = "POLICY", value_parser = parse_full)]
    refuses_when_full: Option<bool>,
    /// How much one publisher may add to a kept realm in a day of UTC; further publications get
    /// not_stored [default: no limit]
    #[arg(long, value_name = "SIZE", value_parser = |text: &str| check_quota(parse::size(text)?))]
    keep_quota: Option<u64>,
    /// Keep the last value of each matching topic beyond the log's age and size, in this run and
    /// later ones, such as 'demo/settings/**'; repeatable
    #[arg(long, value_name = "FILTER", value_parser = parse_filter)]
    keep_last: Vec<String>,
    /// Remove a filter of --keep-last, and delete its values that are older than the log;
    /// repeatable
    #[arg(long, value_name = "FILTER", value_parser = parse_filter)]
    forget_last: Vec<String>,
}

impl Group for KeepFlags {
    type Settings = KeepSettings;

    fn into_settings(self) -> KeepSettings {
        KeepSettings {
            keep: self.keep,
            keep_bytes: self.keep_bytes,
            refuses_when_full: self.refuses_when_full,
            keep_quota: self.keep_quota,
            keep_last: self.keep_last,
            forget_last: self.forget_last,
        }
    }
}

impl<G: Group> Args for Flags<G> {
    fn augment_args(command: Command) -> Command {
        G::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        G::augment_args_for_update(command)
    }
}

impl<G: Group> FromArgMatches for Flags<G> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        G::from_arg_matches(matches).map(|flags| Self(flags.into_settings()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|new| *self = new)
    }
}

impl<G: Group> Deref for Flags<G> {
    type Target = G::Settings;

    fn deref(&self) -> &G::Settings {
        &self.0
    }
}

impl<G: Group> DerefMut for Flags<G> {
    fn deref_mut(&mut self) -> &mut G::Settings {
        &mut self.0
    }
}
