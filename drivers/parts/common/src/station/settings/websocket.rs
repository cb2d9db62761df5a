//! The settings of a station's WebSocket listener, from flags and from `[station]`.

use std::net::SocketAddr;

use crate::formats::FileError;
use crate::formats::parse;
use crate::formats::readers::report_error;
use crate::formats::tomlfile::{Context, Section};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct WebSocketSettings {
    pub address: Option<SocketAddr>,
    pub origins: Vec<String>,
    pub proxies: Vec<String>,
}

/// Checks an origin or a proxy, and returns it. Only a driver with a listener can do that.
pub type Check = fn(&str) -> Result<String, String>;

impl WebSocketSettings {
    pub(super) fn read(
        section: &mut Section<'_>,
        context: &mut Context<'_>,
        [origin, proxy]: [Check; 2],
    ) -> Self {
        let parsed = section
            .text("websocket", context)
            .map(|text| address(&text));
        let parsed = parsed.transpose();
        report_error(context, &section.key("websocket"), parsed.as_ref().err());
        Self {
            address: parsed.ok().flatten(),
            origins: section.list("websocket_origins", context, origin),
            proxies: section.list("trusted_proxies", context, proxy),
        }
    }

    /// Each flag replaces the setting of the file.
    pub fn override_with(&mut self, flags: Self) -> Result<(), FileError> {
        self.address = flags.address.or(self.address);
        for (flag, given, list) in [
            ("--websocket-origin", flags.origins, &mut self.origins),
            ("--trusted-proxy", flags.proxies, &mut self.proxies),
        ] {
            match self.address {
                _ if given.is_empty() => {}
                Some(_) => *list = given,
                None => {
                    return Err(FileError::new(format!(
                        "cannot use {flag}: there is no WebSocket listener. add --websocket HOST:PORT"
                    )));
                }
            }
        }
        Ok(())
    }
}

pub fn address(text: &str) -> Result<SocketAddr, String> {
    let text = text.trim().trim_start_matches("ws://");
    match text.contains("://") {
        true => Err("write HOST:PORT. for wss://, put a proxy in front of that address".into()),
        false => parse::socket_address(text).map_err(|why| why.replace(":7401", ":7402")),
    }
}
