//! Connects one run of a node to the bed, until its process crashes.

use std::sync::{Arc, Weak};

use tidings::testbed::Host;
use tidings::{Item, SubscriptionId};
use tidings_common::CheckpointFile;
use tidings_common::internal::checkpoint_path;

use super::process::Process;
use super::world::World;
use crate::engine::Engine;
use crate::node::{NodeHost, Observer};

/// What a node and its sockets use to reach the bed.
#[derive(Debug)]
pub(super) struct Attachment {
    world: Weak<World>,
    pub(super) host: Host,
    pub(super) process: Arc<Process>,
}

impl Attachment {
    pub(super) fn new(world: &Arc<World>, host: Host, process: Arc<Process>) -> Self {
        Self {
            world: Arc::downgrade(world),
            host,
            process,
        }
    }

    /// Returns `None` after a crash, or if the bed is gone.
    pub(super) fn world(&self) -> Option<Arc<World>> {
        self.world.upgrade().filter(|_| !self.has_crashed())
    }
}

impl Observer for Attachment {
    fn attach(&self, engine: &Arc<Engine<NodeHost>>) {
        match self.world() {
            Some(world) => world.lock().attach(self.host, engine),
            None => engine.begin_close(),
        }
    }

    fn handle_position_file(&self, file: &CheckpointFile) {
        if let Some(world) = self.world() {
            let (path, has_content) = (checkpoint_path(file), file.checkpoint().is_some());
            world.lock().files.handle_use(path, has_content);
        }
    }

    fn consume(&self, reader: SubscriptionId, item: &Item) {
        if let Some(world) = self.world() {
            world.lock().bed.consume(self.host, reader, item);
        }
    }

    fn has_crashed(&self) -> bool {
        self.process.has_crashed()
    }
}
