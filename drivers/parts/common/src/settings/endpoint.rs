//! Converts `NodeSettings` into the settings of the core's sans-IO `Endpoint`, for drivers that do
//! their own I/O.

use tidings::WallMs;
use tidings::endpoint::Settings;

use super::NodeSettings;
use crate::{NodeError, StationAddress, random};

/// Takes the key, the core's settings, the stations and the groups without a distributor. It links
/// no code for files or threads.
pub fn endpoint_settings(node: NodeSettings) -> Settings {
    let is_local = node.targets.iter().any(|target| !target.secure);
    let addresses = node
        .targets
        .iter()
        .map(StationAddress::for_endpoint)
        .collect();
    let config = node.config.allow_local(is_local);
    let mut settings = tidings::internal::endpoint::settings(node.key, config, addresses)
        .random_source(random::fresh_bytes);
    if let Some(realm) = node.context.realm {
        settings = settings.realm(realm);
    }
    node.groups.into_iter().fold(settings, Settings::group)
}

/// Like [`endpoint_settings`], and joins the target's group with the grants that are usable `at`.
///
/// # Errors
/// There is no station, or no such grant.
pub fn granted_settings(mut node: NodeSettings, at: WallMs) -> Result<Settings, NodeError> {
    if node.targets.is_empty() {
        return Err(crate::StartError::NoStation.into());
    }
    let group = node.context.granted_group(node.node_id(), at)?;
    node.groups.extend(group);
    Ok(endpoint_settings(node))
}
