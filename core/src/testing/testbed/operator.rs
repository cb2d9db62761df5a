//! The node through which the issuer reaches the stations.
//!
//! It has the realm's key, because stations give terms only to their signer. Its links are either
//! instant or down, so each request has its answer once the network has settled, and a job of the
//! issuer takes no virtual time.

use alloc::vec;
use alloc::vec::Vec;

use super::host::Host;
use super::network::Network;
use crate::membership::issuer::memory::{Failure, MemoryList};
use crate::membership::issuer::{Answers, Job, Step};
use crate::record::{Found, Query, Record, RecordError, RecordKey, RecordRequest};
use crate::{Client, Duration, LinkState, LinkStatus, Now, WallMs};

/// The operator's links never go silent, so frequent probes would only slow a long test down.
const PROBE_EVERY: Duration = Duration::from_secs(15 * 60);

#[derive(Clone, Copy, Debug)]
pub(super) struct Operator(pub(super) Host);

impl Operator {
    pub(super) fn start(network: &mut Network, realm_seed: [u8; 32]) -> Self {
        let operator = Self(network.add_node("the issuer", Some(realm_seed)));
        network.wires.nearby = Some(operator.0);
        network.node_mut(operator.0).has_only_timers = true;
        operator.restart(network);
        operator
    }

    /// Dials every station at once, without waiting for a backoff.
    pub(super) fn restart(self, network: &mut Network) {
        let settings = network.settings(self.0);
        let settings = settings.configure(|config| config.probe_every(PROBE_EVERY));
        network.start_node(self.0, settings);
        network.settle();
    }

    pub(super) fn now(self, network: &Network) -> WallMs {
        network.now(self.0).wall
    }

    /// Whether the links may have changed since the last call.
    pub(super) fn take_news(self, network: &mut Network) -> bool {
        // No test can see these steps, so they must not pile up.
        network.take_steps(self.0);
        network.take_news(self.0)
    }

    pub(super) fn has_every_link(self, network: &Network) -> bool {
        self.links(network).all(|link| link.state == LinkState::Up)
    }

    /// The number of links so far with each station.
    pub(super) fn link_counts(self, network: &Network) -> Vec<u64> {
        self.links(network).map(|link| link.links).collect()
    }

    fn links(self, network: &Network) -> impl Iterator<Item = LinkStatus> {
        let endpoint = network.node(self.0).endpoint.iter();
        endpoint.flat_map(|endpoint| endpoint.client().status().links)
    }

    /// Runs a job of the issuer to its end.
    pub(super) fn run<T>(
        self,
        network: &mut Network,
        mut job: Job<'_, T, MemoryList>,
    ) -> Result<T, Failure> {
        let now = self.now(network);
        loop {
            job = match job? {
                Step::Find(keys, resume) => {
                    let found = keys.into_iter().map(|key| self.find(network, key));
                    resume(now, found.collect())
                }
                Step::Submit(records, resume) => {
                    let answers = records.iter().map(|record| self.put(network, record));
                    resume(now, answers.collect())
                }
                Step::Done(result) => return Ok(result),
            };
        }
    }

    fn find(self, network: &mut Network, key: RecordKey) -> Found {
        let find = |client: &mut Client, now| client.find_records(now, Query::Key(key));
        self.request(network, find, Client::poll_found)?
    }

    fn put(self, network: &mut Network, record: &Record) -> Answers {
        let put = |client: &mut Client, now| client.put_record(now, record);
        let mut answers = vec![Err(RecordError::NoStation); network.stations().len()];
        match self.request(network, put, Client::poll_stored) {
            Ok(stored) => {
                for (station, answer) in stored {
                    answers[usize::from(station.0)] = answer;
                }
            }
            Err(error) => answers.fill(Err(error)),
        }
        Answers(answers)
    }

    fn request<T>(
        self,
        network: &mut Network,
        start: impl FnOnce(&mut Client, Now) -> Result<RecordRequest, RecordError>,
        poll: fn(&mut Client, RecordRequest) -> Option<T>,
    ) -> Result<T, RecordError> {
        let (endpoint, now) = network.endpoint(self.0);
        let request = start(endpoint.client_mut(), now)?;
        network.settle();
        let client = network.endpoint(self.0).0.client_mut();
        poll(client, request).ok_or_else(|| {
            client.cancel_record_request(request);
            RecordError::Unanswered
        })
    }
}
