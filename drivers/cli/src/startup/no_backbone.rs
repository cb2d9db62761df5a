//! Takes the place of `backbone.rs` in a build without NATS, so that its callers compile unchanged.
//! Starting a station on a backbone (logs in NATS JetStream) then fails with a message about the
//! missing feature.

use tidings_tokio::{StationServer, StationServerBuilder};

use crate::settings::station::StationPart;
use crate::terminal::exit::{Failure, missing_feature};

/// A station without a backbone never has a problem with it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Health(());

impl Health {
    pub(crate) fn problem(&self) -> Option<String> {
        None
    }
}

pub(super) async fn start(
    _: &StationPart,
    _: StationServerBuilder,
    _: Health,
) -> Result<StationServer, Failure> {
    Err(Failure::usage(missing_feature("backbone")))
}
