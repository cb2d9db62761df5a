//! Tracks which of the losses that a view has reported can still explain its values.
//!
//! "Current values": after a loss, a topic can have an older value or none "until the next load".
//! An application may take a loss much later than it has happened, or never. So a loss belongs to
//! the load during which the view has queued it.

use alloc::vec::Vec;

use crate::Notice;
use crate::journal::ViewState;

#[derive(Debug, Default)]
pub(super) struct Reports {
    /// The losses that the application has taken, from the earliest load whose changes may wait.
    taken: Vec<Notice>,
    /// How many of them are from before the present load.
    earlier: usize,
    /// The drops from before the present load that the application has yet to take.
    outdated: Vec<Notice>,
}

impl Reports {
    pub(super) fn begin_load(&mut self, mut waiting: Vec<Notice>) {
        // A drop has its time. Any other loss may look just like its repetition in this load.
        waiting.retain(|it| matches!(it, Notice::Dropped { .. }));
        (self.earlier, self.outdated) = (self.taken.len(), waiting);
    }

    pub(super) fn handle_taken(&mut self, loss: &Notice) {
        self.taken.push(loss.clone());
        if remove_one(&mut self.outdated, loss) {
            self.earlier = self.taken.len();
        }
    }

    /// Learns that no change waits, so that all further ones are from the present load or later.
    pub(super) fn handle_drained(&mut self) {
        self.taken.drain(..self.earlier);
        self.earlier = 0;
    }

    /// The losses that can explain a change of this topic which the application takes now.
    pub(super) fn of_change(&self, topic: &str) -> Vec<Notice> {
        let is_other = |it: &Notice| matches!(it, Notice::Unopened { of, .. } if of.topic != topic);
        Vec::from_iter(self.taken.iter().filter(|it| !is_other(it)).cloned())
    }

    /// The losses of the present load, whether they were taken or still wait in `state`.
    pub(super) fn of_load(&self, state: &ViewState) -> Vec<Notice> {
        let mut waiting = state.losses.clone();
        for loss in &self.outdated {
            remove_one(&mut waiting, loss);
        }
        [&self.taken[self.earlier..], &waiting].concat()
    }
}

fn remove_one(losses: &mut Vec<Notice>, loss: &Notice) -> bool {
    let place = losses.iter().position(|it| it == loss);
    place.map(|place| losses.remove(place)).is_some()
}
