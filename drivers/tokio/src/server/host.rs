//! Adapts the core's `Station` (server) to the tokio driver's engine.
//!
//! The engine has the lock, the links and the timer, for nodes and stations alike. `StationHost`
//! adds what only a station needs: it dials its peers in a mesh, and gives each link a verifier for
//! signatures.

use std::net::SocketAddr;
use std::sync::Arc;

use tidings::{Action, LinkId, LinkVerifier, Now, Station};
use tidings_common::{Hosted, LinkTask, PeerTable};

use super::verified::Verified;
use crate::dial::Dialler;
use crate::engine::{AfterUnlock, Engine, Host};

#[derive(Debug)]
pub(super) struct StationHost {
    pub(super) station: Station,
    pub(super) peers: PeerTable,
    pub(super) dialler: Dialler,
}

impl Host for StationHost {
    type Machine = Station;

    fn machine(&mut self) -> &mut Station {
        &mut self.station
    }

    fn set_address(&mut self, link: LinkId, address: SocketAddr) {
        self.station.set_link_address(link, address);
    }

    fn act(&mut self, engine: &Arc<Engine<Self>>, action: Action, _: &mut AfterUnlock) {
        if let Action::Dial { station } = action
            && let Some(peer) = self.station.peer_id(station)
        {
            match self.peers.address(peer) {
                Ok(target) => self.dialler.start(engine, station, target),
                Err(failure) => {
                    self.station
                        .dial_failed(engine.clock.now(), station, failure.into())
                }
            }
        }
    }

    fn exchange(
        &mut self,
        link: &mut LinkTask,
        verifier: &mut Option<Box<LinkVerifier>>,
        now: Now,
    ) -> bool {
        let station = &mut self.station;
        if let Some(verifier) = verifier {
            return link.exchange(&mut Verified { station, verifier }, now, false);
        }
        *verifier = station.link_verifier(link.id()).map(Box::new);
        link.exchange(station, now, false)
    }

    fn close(&mut self, now: Now, _: &mut AfterUnlock) {
        self.station.close(now);
        self.dialler.stop();
    }
}
