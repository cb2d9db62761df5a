//! The parts of `NodeSettings` that only the tokio driver uses: its own options, and its test bed.

use std::any::Any;
use std::sync::Arc;

use tidings::ConfigError;

use super::NodeSettings;
use crate::StartError;
use crate::simulation::Simulation;

/// The options of a `NodeBuilder`, on their way through a `Target`.
#[derive(Debug)]
pub(super) struct DriverOptions {
    options: Box<dyn Any + Send>,
    has_connector: bool,
}

#[doc(hidden)]
impl NodeSettings {
    /// Keeps `options` for [`take_driver_options`](Self::take_driver_options).
    pub fn with_driver_options(mut self, options: impl Any + Send, has_connector: bool) -> Self {
        self.driver_options = Some(DriverOptions {
            options: Box::new(options),
            has_connector,
        });
        self
    }

    /// Takes the options out, so that the node can start.
    pub fn take_driver_options<T: Any>(&mut self) -> Option<T> {
        Some(*self.driver_options.take()?.options.downcast().ok()?)
    }

    /// A driver that ignored a connector would dial directly, and so bypass the program's proxy.
    pub(crate) fn refuse_connector(&self) -> Result<(), StartError> {
        match &self.driver_options {
            Some(options) if options.has_connector => {
                let (setting, must) = ("connector", "used only with tidings-tokio");
                Err(ConfigError { setting, must }.into())
            }
            _ => Ok(()),
        }
    }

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
