//! The settings of a station's WebSocket listener, from flags and from `[station]`.

use std::net::{Ipv4Addr, SocketAddr};

use clap::Args;
use tidings_tokio::{StationServer, StationServerBuilder, WebSocketError, WebSocketListener};

use super::readers::report_error;
use crate::files::tomlfile::{Context, Section};
use crate::terminal::exit::Failure;
use crate::terminal::stderr::log;
use crate::values::parse;

#[derive(Clone, Debug, Default, PartialEq, Args)]
pub(crate) struct WebSocketSettings {
    /// Also accept nodes over WebSocket, for browsers, such as on 127.0.0.1:7402
    #[arg(id = "websocket", long, value_name = "HOST:PORT", value_parser = address)]
    pub(crate) address: Option<SocketAddr>,
    /// A site whose pages may use --websocket, such as https://example.com; repeatable [default:
    /// none]
    #[arg(long = "websocket-origin", value_name = "ORIGIN", value_delimiter = ',', value_parser = origin)]
    pub(crate) origins: Vec<String>,
    /// The IP address or network of a proxy in front of --websocket, whose X-Forwarded-For names
    /// the client; repeatable
    #[arg(long = "trusted-proxy", value_name = "IP[/BITS]", value_delimiter = ',', value_parser = proxy)]
    pub(crate) proxies: Vec<String>,
}

impl WebSocketSettings {
    pub(super) fn read(section: &mut Section<'_>, context: &mut Context<'_>) -> Self {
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
    pub(crate) fn override_with(&mut self, flags: Self) -> Result<(), Failure> {
        self.address = flags.address.or(self.address);
        for (flag, given, list) in [
            ("--websocket-origin", flags.origins, &mut self.origins),
            ("--trusted-proxy", flags.proxies, &mut self.proxies),
        ] {
            match self.address {
                _ if given.is_empty() => {}
                Some(_) => *list = given,
                None => {
                    return Err(Failure::usage(format!(
                        "cannot use {flag}: there is no WebSocket listener. add --websocket HOST:PORT"
                    )));
                }
            }
        }
        Ok(())
    }

    /// Adds the listener to a station, if there is an address.
    pub(crate) fn add_to(
        &self,
        builder: StationServerBuilder,
    ) -> Result<StationServerBuilder, Failure> {
        match self.listener() {
            Ok(Some(listener)) => Ok(builder.websocket(listener)),
            Ok(None) => Ok(builder),
            Err(error) => Err(Failure::usage(error.to_string())),
        }
    }

    pub(super) fn listener(&self) -> Result<Option<WebSocketListener>, WebSocketError> {
        let Some(mut listener) = self.address.map(WebSocketListener::new) else {
            return Ok(None);
        };
        for origin in &self.origins {
            listener = listener.origin(origin)?;
        }
        for proxy in &self.proxies {
            listener = listener.trusted_proxy(proxy)?;
        }
        Ok(Some(listener))
    }

    /// Logs the address for pages. `HOST` replaces an unspecified IP address.
    pub(crate) fn log_address(&self, station: &StationServer) {
        let Some(bound) = station.websocket_addr() else {
            return;
        };
        let place = match bound.ip().is_unspecified() {
            true => format!("HOST:{}", bound.port()),
            false => bound.to_string(),
        };
        log(format_args!("WebSocket at ws://{}@{place}/", station.id()));
        if self.origins.is_empty() {
            log("warning: no page may connect. add its site with --websocket-origin ORIGIN");
        }
    }
}

fn address(text: &str) -> Result<SocketAddr, String> {
    let text = text.trim().trim_start_matches("ws://");
    match text.contains("://") {
        true => Err("write HOST:PORT. for wss://, put a proxy in front of that address".into()),
        false => parse::socket_address(text).map_err(|why| why.replace(":7401", ":7402")),
    }
}

fn origin(text: &str) -> Result<String, String> {
    checked(text, WebSocketListener::origin)
}

fn proxy(text: &str) -> Result<String, String> {
    checked(text, WebSocketListener::trusted_proxy)
}

fn checked(
    text: &str,
    add: fn(WebSocketListener, &str) -> Result<WebSocketListener, WebSocketError>,
) -> Result<String, String> {
    let trial = WebSocketListener::new((Ipv4Addr::LOCALHOST, 0).into());
    let added = add(trial, text).map_err(|error| error.to_string());
    added.map(|_| text.trim().to_owned())
}
