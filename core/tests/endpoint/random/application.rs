//! The application of one node: it publishes, reads, commits, follows a view, calls and serves.

use tidings::call::{Call, CallId, Request, ServiceId};
use tidings::endpoint::{Step, Submission};
use tidings::testbed::{Host, Testbed};
use tidings::{
    Action, Duration, Endpoint, Item, NodeId, Now, Publish, Ready, RealmId, Sources, Start,
    Subscribe, SubscriptionId,
};

use super::limits;
use super::plan::{Commits, NEW_FILTERS, Role};

/// It replies with the request's body.
const PROCEDURE: &str = "echo";

pub(super) struct Application<'a> {
    host: Host,
    role: &'a Role,
    sources: Sources,
    reader: Option<SubscriptionId>,
    /// The filter of its latest reader.
    filter: Option<&'static str>,
    /// The position from which that reader has resumed, and the filter for which it was stored.
    resumed: Option<(Vec<u8>, &'static str)>,
    process: Process,
    /// How many facts its readers have had.
    pub(super) facts: usize,
    /// What the node has done wrong, of the things that the checker does not see.
    pub(super) mistakes: Vec<String>,
}

/// What a restart clears.
#[derive(Default)]
struct Process {
    phase: Phase,
    is_holding: bool,
    /// The submissions without a result.
    submissions: Vec<Submission>,
    /// The calls without a result, and their bodies.
    calls: Vec<(CallId, Vec<u8>)>,
    service: Option<ServiceId>,
    unanswered: Vec<Request>,
}

impl Process {
    /// The checker judges a reply that the node refuses.
    fn answer_all(&mut self, node: &mut Endpoint, now: Now) {
        for Request { id, body, .. } in self.unanswered.drain(..) {
            _ = node.reply(now, id, Ok(&body));
        }
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Running,
    Finishing {
        restarts: bool,
    },
    Finished,
}

/// Starting and ending.
impl<'a> Application<'a> {
    pub(super) fn new(bed: &mut Testbed, host: Host, role: &'a Role, sources: Sources) -> Self {
        let mut application = Self {
            host,
            role,
            sources,
            reader: None,
            filter: role.reads,
            resumed: None,
            process: Process::default(),
            facts: 0,
            mistakes: Vec::new(),
        };
        if let Some(station) = role.only_station {
            bed.dial_only(host, bed.station(station));
        }
        // The bed has started the node with its default settings.
        match role.only_station.is_some() || !role.limits.is_empty() {
            true => application.restart(bed, None),
            false => application.start(bed, None),
        }
        application
    }

    pub(super) fn restart(&mut self, bed: &mut Testbed, new_filter: Option<&'static str>) {
        bed.take_steps(self.host);
        self.process = Process::default();
        bed.restart_with(self.host, |settings| {
            settings.configure(|config| config.limits(limits::apply(&self.role.limits)))
        });
        self.start(bed, new_filter);
    }

    /// Opens the reader at its stored position, the view and the service.
    fn start(&mut self, bed: &mut Testbed, new_filter: Option<&'static str>) {
        if let Some(filter) = self.filter {
            self.start_reader(bed, new_filter.unwrap_or(filter));
        }
        if let Some(filter) = self.role.views {
            let sources = self.sources.clone();
            let opened = bed.with(self.host, |node, now| node.latest(now, filter, sources));
            opened.unwrap();
        }
        self.serve(bed);
    }

    fn start_reader(&mut self, bed: &mut Testbed, filter: &'static str) {
        let mut request = Subscribe::new(realm(), filter, self.sources.clone());
        request = request.mode(self.role.mode);
        if !self.role.is_watcher {
            request = request.worker();
        }
        if self.role.commits != Commits::Never {
            request = request.committing();
        }
        if self.role.replays {
            request = request.history(Start::Oldest);
        }
        let stored = self.reader.and_then(|id| bed.position(self.host, id));
        // Unless the last run has stored a new position, the one before it is still there.
        if stored.as_ref() != self.resumed.as_ref().map(|(position, _)| position) {
            self.resumed = stored.zip(self.filter);
        }
        if let Some((position, _)) = &self.resumed {
            request = request.resume_from(position).unwrap();
        }
        let (reader, queued) = bed.with(self.host, |node, now| {
            let reader = node.read_with(now, request).unwrap();
            (reader, node.client().subscription(reader).unwrap().queued)
        });
        (self.reader, self.filter) = (Some(reader), Some(filter));
        // A reader starts with a gap exactly if its position does not cover its filter.
        let earlier = self.resumed.as_ref().map(|(_, filter)| *filter);
        let is_uncovered = earlier.is_some_and(|earlier| !covers(earlier, filter));
        if queued != usize::from(is_uncovered) {
            self.mistakes.push(format!(
                "starts {filter:?} with {queued} notice(s), from a position for {earlier:?}"
            ));
        }
    }

    /// Answers the requests that it holds, and begins an orderly end.
    pub(super) fn finish(&mut self, bed: &mut Testbed) {
        self.process.phase = Phase::Finishing { restarts: false };
        bed.with(self.host, |node, now| {
            self.process.answer_all(node, now);
            node.finish(now);
        });
    }

    /// Undoes `hold`, `stop_serving` and `finish`.
    pub(super) fn recover(&mut self, bed: &mut Testbed) {
        match &mut self.process.phase {
            Phase::Running => {
                self.hold(bed, false);
                self.serve(bed);
            }
            Phase::Finishing { restarts } => *restarts = true,
            Phase::Finished => self.restart(bed, None),
        }
    }

    /// The bed does not wait for the submissions of a revoked member, but they need results too.
    pub(super) fn is_idle(&self) -> bool {
        self.is_running() && self.process.submissions.is_empty()
    }

    pub(super) fn is_running(&self) -> bool {
        self.process.phase == Phase::Running
    }
}

/// The steps of a plan.
impl Application<'_> {
    /// A node may refuse at once, which the checker learns from its journal.
    pub(super) fn submit(&mut self, bed: &mut Testbed, requests: Vec<Publish>) {
        bed.with(self.host, |node, now| {
            for request in requests {
                (self.process.submissions).extend(node.submit_with(now, request));
            }
        });
    }

    pub(super) fn commit(&self, bed: &mut Testbed) {
        if let Some(reader) = self.reader.filter(|_| self.role.commits != Commits::Never) {
            let result = bed.with(self.host, |node, _| node.commit(reader));
            // The bed polls ahead, so `finish` can have ended the reader already.
            assert!(result.is_ok() || !self.is_running(), "{result:?}");
        }
    }

    pub(super) fn hold(&mut self, bed: &mut Testbed, hold: bool) {
        self.process.is_holding = hold;
        if let Some(reader) = self.reader {
            bed.with(self.host, |node, _| node.hold_items(reader, hold));
        }
        self.reply(bed);
    }

    pub(super) fn call(
        &mut self,
        bed: &mut Testbed,
        target: NodeId,
        value: u32,
        timeout: Duration,
    ) {
        let body = value.to_be_bytes().to_vec();
        let call = Call::new(realm(), target, PROCEDURE, body.clone()).timeout(timeout);
        if let Ok(id) = bed.with(self.host, |node, now| node.call(now, &call)) {
            self.process.calls.push((id, body));
        }
    }

    fn serve(&mut self, bed: &mut Testbed) {
        if self.role.serves && self.process.service.is_none() {
            let served = bed.with(self.host, |node, now| node.serve(now, realm(), PROCEDURE));
            self.process.service = Some(served.unwrap());
        }
    }

    pub(super) fn stop_serving(&mut self, bed: &mut Testbed) {
        if let Some(service) = self.process.service.take() {
            bed.with(self.host, |node, now| node.stop_serving(now, service));
        }
    }
}

/// The steps of the node.
impl Application<'_> {
    pub(super) fn take_steps(&mut self, bed: &mut Testbed) {
        for step in bed.take_steps(self.host) {
            match step {
                Step::Item(_, Item::Fact(_)) => {
                    self.facts += 1;
                    if self.role.commits == Commits::EachFact {
                        self.commit(bed);
                    }
                }
                Step::Settled(submission, _) => self.handle_result(submission),
                Step::Other(Action::Ready(ready)) => self.handle_ready(bed, ready),
                Step::Finished => self.handle_finished(bed),
                _ => {}
            }
        }
    }

    fn handle_result(&mut self, submission: Submission) {
        let open = &mut self.process.submissions;
        match open.iter().position(|it| *it == submission) {
            Some(index) => _ = open.remove(index),
            None => (self.mistakes).push(format!("has a second result for {submission:?}")),
        }
    }

    fn handle_ready(&mut self, bed: &mut Testbed, ready: Ready) {
        let host = self.host;
        match ready {
            Ready::View(view) => while bed.with(host, |it, _| it.poll_change(view)).is_some() {},
            Ready::Service(service) => {
                while let Some(request) = bed.with(host, |it, _| it.poll_request(service)) {
                    self.process.unanswered.push(request);
                }
                self.reply(bed);
            }
            Ready::Call(call) => {
                let result = bed.with(host, |node, _| node.poll_reply(call));
                let open = self
                    .process
                    .calls
                    .extract_if(.., |(id, _)| *id == call)
                    .next();
                match (open, result) {
                    (Some(_), Some(Err(_))) => {}
                    (Some((_, body)), Some(Ok(reply))) if reply == body => {}
                    other => self.mistakes.push(format!("ends a call with {other:?}")),
                }
            }
            _ => {}
        }
    }

    fn reply(&mut self, bed: &mut Testbed) {
        if !self.process.is_holding && !self.process.unanswered.is_empty() {
            bed.with(self.host, |node, now| self.process.answer_all(node, now));
        }
    }

    fn handle_finished(&mut self, bed: &mut Testbed) {
        if let Some(submission) = self.process.submissions.first() {
            (self.mistakes).push(format!("has finished without a result for {submission:?}"));
        }
        match self.process.phase {
            Phase::Finishing { restarts: true } => self.restart(bed, None),
            _ => self.process.phase = Phase::Finished,
        }
    }
}

fn covers(outer: &str, inner: &str) -> bool {
    let [all, group, orders, _] = NEW_FILTERS;
    outer == inner || outer == all || (outer, inner) == (group, orders)
}

pub(super) fn realm() -> RealmId {
    RealmId::of_name("demo")
}
