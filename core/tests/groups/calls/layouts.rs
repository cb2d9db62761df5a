//! A realm in each layout, whose member `TARGET` serves calls.

use std::sync::{Arc, Mutex, MutexGuard};

use tidings::call::{Call, CallError, CallId, Request, ServiceId, Suite};
use tidings::wire::{Frame, FrameSplit, capability, next_frame};
use tidings::{Duration, StationConfig};
use tidings_sim::{Deployment, ExternalLog, LogDriver};

use super::TARGET;

pub(super) const PROCEDURE: &str = "echo";

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Layout {
    Alone,
    /// Two stations that know nothing of each other. The target uses both.
    Apart,
    Mesh,
    Backbone,
}

pub(super) const LAYOUTS: [Layout; 3] = [Layout::Alone, Layout::Mesh, Layout::Backbone];

pub(super) struct Realm {
    pub(super) site: Deployment,
    /// The last station. The target uses the first.
    pub(super) far: usize,
    log: ExternalLog,
    drivers: Vec<LogDriver>,
    output: Arc<Mutex<Output>>,
}

/// Counts the frames that the target sends.
#[derive(Default)]
pub(super) struct Output {
    pub(super) lookups: usize,
    pub(super) messages: usize,
    pub(super) loses_lookups: bool,
}

impl Output {
    fn pass(&mut self, mut bytes: &[u8]) -> Vec<u8> {
        let mut passed = Vec::new();
        while let Ok(FrameSplit::Frame { body, taken }) = next_frame(bytes, u32::MAX) {
            let frame = Frame::decode_with(body, capability::RECORDS);
            let is_lookup = matches!(frame, Ok(Frame::FindRecords(_)));
            self.lookups += usize::from(is_lookup);
            self.messages += usize::from(matches!(frame, Ok(Frame::Publish(_))));
            if !(is_lookup && self.loses_lookups) {
                passed.extend(&bytes[..taken]);
            }
            bytes = &bytes[taken..];
        }
        passed.extend(bytes);
        passed
    }
}

impl Realm {
    /// The stations admit anybody.
    pub(super) fn new(layout: Layout) -> Self {
        let (mut site, realm) = (Deployment::new(1, false), Deployment::realm());
        let mut drivers = Vec::new();
        match layout {
            Layout::Alone => site.add_mesh(1, |config| config),
            Layout::Apart => (0..2).for_each(|_| site.add_mesh(1, |config| config)),
            Layout::Mesh => site.add_mesh(2, |config| config),
            Layout::Backbone => drivers.extend([(); 2].map(|()| {
                site.add_mesh(1, |it: StationConfig| it.backbone("test", [realm], 1 << 20));
                LogDriver::default()
            })),
        }
        let mut realm = Self {
            site,
            far: usize::from(layout != Layout::Alone),
            log: ExternalLog::new(realm, 1),
            drivers,
            output: Arc::default(),
        };
        realm.run_ms(1000);
        let stations = &[0, 1][..=usize::from(layout == Layout::Apart)];
        realm.site.add_node(TARGET, stations);
        let (host, output) = (realm.target_host(), Arc::clone(&realm.output));
        let rewrite = move |bytes: &[u8]| output.lock().unwrap().pass(bytes);
        realm.site.net.tap.rewrites.insert(host, Box::new(rewrite));
        realm
    }

    /// The stations are earlier hosts, and each has its operator's node.
    pub(super) fn target_host(&self) -> usize {
        2 * (self.far + 1)
    }

    pub(super) fn output(&self) -> MutexGuard<'_, Output> {
        self.output.lock().unwrap()
    }

    pub(super) fn add_member(&mut self, node: u64) {
        self.site.add_node(node, &[self.far]);
        self.site.admit(node);
    }

    /// Serves the default callers.
    pub(super) fn serve(&mut self) -> ServiceId {
        let service = (self.site).with(TARGET, |it, now| {
            it.serve(now, Deployment::realm(), PROCEDURE)
        });
        self.run_ms(1000);
        service.unwrap()
    }

    pub(super) fn run_ms(&mut self, millis: u64) {
        if self.drivers.is_empty() {
            return self.site.run_ms(millis);
        }
        let step = (millis / 500).max(10);
        for _ in 0..millis.div_ceil(step) {
            let (now, net) = (self.site.net.now(), &mut self.site.net);
            for (index, driver) in self.drivers.iter_mut().enumerate() {
                driver.step(&mut self.log, net.at_station(index), now);
                for (id, bytes) in std::mem::take(&mut driver.forwards) {
                    // The backbone offers a message to the station that has sent it too.
                    let mut offer = |to| net.at_station(to).accept_anycast(now, &bytes);
                    let result = Some(match offer(0) {
                        Ok(false) => offer(1),
                        result => result,
                    });
                    let event = tidings::backbone::Event::Forwarded { id, result };
                    net.at_station(index).handle_backbone(now, event);
                }
            }
            self.site.run_ms(step);
        }
    }

    pub(super) fn call(&mut self, caller: u64, timeout: Duration) -> CallId {
        let call = Call::new(Deployment::realm(), self.site.id(TARGET), PROCEDURE, "");
        let call = call.suite(Suite::X25519).timeout(timeout);
        self.site
            .with(caller, |it, now| it.call(now, &call))
            .unwrap()
    }

    pub(super) fn result(&mut self, caller: u64, call: CallId) -> Option<Result<(), CallError>> {
        let result = self.site.with(caller, |it, _| it.poll_reply(call));
        result.map(|it| it.map(drop))
    }

    pub(super) fn take(&mut self, service: ServiceId) -> Vec<Request> {
        (self.site).with(TARGET, |it, _| {
            std::iter::from_fn(|| it.poll_request(service)).collect()
        })
    }

    pub(super) fn reply(&mut self, request: &Request) {
        let replied = (self.site).with(TARGET, |it, now| it.reply(now, request.id, Ok(b"")));
        replied.unwrap();
    }
}
