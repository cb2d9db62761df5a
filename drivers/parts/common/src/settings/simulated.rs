//! The parts of `NodeSettings` for a node on the test bed of the tokio driver.

use std::sync::Arc;

use super::NodeSettings;
use crate::simulation::Simulation;

#[doc(hidden)]
impl NodeSettings {
    /// The settings of a node on a test bed. `config` has the stations already.
    #[cfg(feature = "files")]
    pub fn simulated(
        simulation: Arc<dyn Simulation>,
        key: tidings::tls::NodeKey,
        config: tidings::ClientConfig,
        targets: Vec<crate::StationAddress>,
        groups: Vec<tidings::Group>,
    ) -> Self {
        let mut settings = Self::with_config(key, config);
        (settings.targets, settings.groups) = (targets, groups);
        settings.context.clock = crate::simulation::TimeSource::Simulated(Arc::clone(&simulation));
        settings.simulation = Some(simulation);
        settings
    }

    /// Returns `None` unless the node belongs to a test bed.
    pub fn simulation(&self) -> Option<Arc<dyn Simulation>> {
        self.simulation.clone()
    }

    /// Opens an outbox in `folder`, with the default limit.
    ///
    /// # Errors
    /// The folder cannot be used.
    #[cfg(feature = "outbox")]
    pub fn with_outbox(mut self, folder: &std::path::Path) -> Result<Self, crate::NodeError> {
        use crate::node::Outbox;
        let limit = crate::files::NodeConfig::default().outbox_bytes;
        let clock = self.context.clock.clone();
        self.context.outbox = Some(Outbox::open(folder, self.node_id(), limit, None, clock)?);
        Ok(self)
    }
}
