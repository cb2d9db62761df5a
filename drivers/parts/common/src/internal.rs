//! Exports the helpers that the `tidings` command and the language bindings need from this crate's
//! private modules. It is not part of the public interface.

#[cfg(feature = "checkpoint-file")]
pub use crate::files::checkpoint_file::{cache_only_small_checkpoints, checkpoint_path};
#[cfg(feature = "files")]
pub use crate::files::node::check_tally;
#[cfg(feature = "files")]
pub use crate::files::node::settings::{Extras, check_granted_group, settings_without_files};
pub use crate::machine::log_abandoned;
#[cfg(feature = "files")]
pub use crate::node::steps::distance::{
    first_link_while_advancing, is_advancing, plus_round_trips,
};
#[cfg(feature = "files")]
pub use crate::node::steps::finishing::drain_while_advancing;
#[cfg(feature = "files")]
pub use crate::node::steps::grants::join_granted_group;
#[cfg(feature = "files")]
pub use crate::node::steps::target::{parse_target, target_with};
pub use crate::report::with_current_subscriber;
#[cfg(feature = "files")]
pub use crate::settings::endpoint::{endpoint_settings, granted_settings};
pub use crate::simulation::{Simulation, TimeSource, Turns};

/// The most bytes of an outgoing WebSocket message, which are those of one TLS record. Browsers and
/// stations read only whole messages, so a longer one would make a slow link look silent.
pub const MAX_WEBSOCKET_WRITE: usize = 16 * 1024 + 22;

/// Whether the configuration is usable, and its outbox is known to have nothing to send. Unlike
/// opening the node, this writes nothing.
#[cfg(feature = "outbox")]
pub fn has_nothing_to_send(config: &crate::files::NodeConfig) -> bool {
    let mut config = config.clone();
    let folder = config.outbox.take().filter(|_| config.tally.is_none());
    let Some(owner) = folder.and_then(|it| crate::node::outbox::owner_if_idle(&it)) else {
        return false;
    };
    let settings = config.for_open(Extras::default());
    settings.is_ok_and(|it| it.node_id() == owner) && config.joined_group(owner).is_ok()
}
