//! Parses the *target* that a JavaScript program passes to `open`: a station's address, or an
//! invitation, the JSON with the addresses and credentials for a private realm.
//!
//! From it, the node gets its settings, its key and the URLs that its sockets open.

use tidings::crypto::SecretKey;
use tidings::grant::Grant;
use tidings::internal::invitation::Invitation;
use tidings::{NodeId, WallMs};
use tidings_common::files::NodeConfig;
use tidings_common::internal::settings_without_files;
use tidings_common::{NodeError, NodeSettings, StationAddress, WebSocketAddress};
use wasm_bindgen::prelude::*;

use crate::errors::Failure;
use crate::key::Key;
use crate::renewal::{Admission, Life};

#[wasm_bindgen]
#[derive(Clone)]
pub struct Target {
    config: NodeConfig,
    invitation: Option<Invitation>,
    stations: Vec<Station>,
}

#[derive(Clone)]
struct Station {
    /// As the program or the invitation wrote it.
    address: String,
    /// The `tls://` or `tcp://` address of the link.
    link: String,
    /// What `src/sockets.ts` opens: a WebSocket's URL, or `tcp://HOST:PORT`.
    url: String,
}

#[wasm_bindgen]
impl Target {
    /// `over_websocket` selects an invitation's `websocket` addresses in place of its `stations`.
    #[wasm_bindgen(constructor)]
    pub fn new(text: &str, over_websocket: bool) -> Result<Self, Failure> {
        if !Invitation::is_json(text) {
            return Ok(Self {
                config: NodeConfig::default(),
                invitation: None,
                stations: vec![Station::parse(text)?],
            });
        }
        let config = NodeConfig::from_invitation(text).map_err(NodeError::File)?;
        let invitation = Invitation::parse(text).map_err(Failure::invalid)?;
        let addresses = match over_websocket {
            true => &invitation.websocket,
            false => &invitation.stations,
        };
        if addresses.is_empty() {
            return Err(Failure::invalid(
                "the invitation has no WebSocket address; start `tidings up` with --websocket, and invite again",
            ));
        }
        let stations = addresses.iter().map(|address| Station::parse(address));
        Ok(Self {
            config,
            stations: stations.collect::<Result<_, _>>()?,
            invitation: Some(invitation),
        })
    }

    #[wasm_bindgen(js_name = isInvitation)]
    pub fn is_invitation(&self) -> bool {
        self.invitation.is_some()
    }

    /// The invitation's key, or a fresh one for an address.
    pub fn key(&self) -> Result<Key, Failure> {
        let Some(invitation) = &self.invitation else {
            return Key::fresh();
        };
        let key = invitation.key().ok_or_else(|| {
            Failure::invalid(
                "the invitation has no key; name the invited key with the option `key`, or pass a function that invites the node's id",
            )
        });
        key.map(Key)
    }

    pub fn addresses(&self) -> Vec<String> {
        Vec::from_iter(self.stations.iter().map(|one| one.address.clone()))
    }

    pub fn urls(&self) -> Vec<String> {
        Vec::from_iter(self.stations.iter().map(|one| one.url.clone()))
    }
}

impl Target {
    /// `unsealed` replaces the list of the invitation.
    pub(crate) fn settings(
        &self,
        key: SecretKey,
        unsealed: Option<Vec<String>>,
    ) -> Result<NodeSettings, NodeError> {
        let mut config = self.config.clone();
        config.unsealed = unsealed.unwrap_or(config.unsealed);
        config.stations = Vec::from_iter(self.stations.iter().map(|one| one.link.clone()));
        settings_without_files(&config, key).map_err(NodeError::Address)
    }

    /// What the invitation gives to `node` at the time `at`, or else at its own date. `None` for an
    /// address.
    pub(crate) fn admission(
        &self,
        node: NodeId,
        at: Option<WallMs>,
    ) -> Result<Option<Admission>, NodeError> {
        let all = self.invitation.iter().flat_map(|it| &it.grants);
        let grants = all.filter_map(|bytes| Grant::decode_unverified(bytes).ok());
        let dates = grants.map(|grant| (grant.not_before, grant.expires_at));
        let pass = self.invitation.as_ref().and_then(|it| it.pass.as_ref());
        let of_pass = pass.map(|pass| (pass.contents().issued_at, pass.contents().expires_at));
        let (issued, ends) = of_pass.or_else(|| dates.max()).unwrap_or_default();
        let group = self.config.joined_group_at(node, at.unwrap_or(issued))?;
        let life = Life { issued, ends };
        Ok(group.map(|group| Admission { group, life }))
    }

    pub(crate) fn has_group_of(&self, other: &Self) -> bool {
        self.config.group == other.config.group && self.config.trust == other.config.trust
    }
}

impl Station {
    fn parse(text: &str) -> Result<Self, Failure> {
        let address = text.trim().to_owned();
        if WebSocketAddress::has_scheme(text) {
            let parsed = WebSocketAddress::parse(text, None).map_err(Failure::invalid)?;
            let (link, url) = (parsed.inner(), parsed.url());
            return Ok(Self { address, link, url });
        }
        // The text may be a damaged invitation with a key, so this error does not quote it.
        if !address.contains(':') || address.contains(['"', '\n']) {
            return Err(Failure::invalid(
                "the target is no address and no invitation; pass ws://NODE_ID@HOST:PORT/, or the output of `tidings invite --json`",
            ));
        }
        let bare = address.trim_end_matches('/');
        let (head, place) = bare.split_at(bare.rfind(['@', '/']).map_or(0, |at| at + 1));
        // The module cannot resolve names, and a plain link must be known to stay on this host.
        let is_plain = head.starts_with("tcp://") || head.is_empty();
        let place = match place.strip_prefix("localhost:").filter(|_| is_plain) {
            Some(port) => format!("127.0.0.1:{port}"),
            None => place.to_owned(),
        };
        let link = format!("{head}{place}");
        let parsed = StationAddress::parse(&link).map_err(NodeError::Address)?;
        let place = parsed.sockets.first().map_or(place, ToString::to_string);
        let url = format!("tcp://{place}");
        Ok(Self { address, link, url })
    }
}
