//! Builds a station from a `station.toml`, with the WebSocket listener that only this driver has.

use tidings_common::files::FileError;
use tidings_common::station::settings::websocket::WebSocketSettings;
use tidings_common::station::{StationFile, StationLog};

use super::StationServerBuilder;
use crate::{WebSocketError, WebSocketListener};

impl StationServerBuilder {
    /// Like [`StationFile::settings`], and adds the file's WebSocket listener if it has one
    /// (features `station` and `websocket`).
    ///
    /// # Errors
    /// As for that method, or an origin or a proxy is malformed.
    pub fn from_file(file: &StationFile, log: &StationLog) -> Result<Self, FileError> {
        let listener = listener(file.websocket()).map_err(|error| file.websocket_error(error))?;
        let builder = Self::from(file.settings_without_websocket(log)?);
        Ok(listener.into_iter().fold(builder, Self::websocket))
    }

    /// Adds the listener of these settings, if they have an address.
    #[doc(hidden)]
    pub fn websocket_of(self, settings: &WebSocketSettings) -> Result<Self, WebSocketError> {
        Ok(listener(settings)?.into_iter().fold(self, Self::websocket))
    }
}

fn listener(settings: &WebSocketSettings) -> Result<Option<WebSocketListener>, WebSocketError> {
    let Some(mut listener) = settings.address.map(WebSocketListener::new) else {
        return Ok(None);
    };
    for origin in &settings.origins {
        listener = listener.origin(origin)?;
    }
    for proxy in &settings.proxies {
        listener = listener.trusted_proxy(proxy)?;
    }
    Ok(Some(listener))
}
