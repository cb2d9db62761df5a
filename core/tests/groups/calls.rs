//! Calls between real clients through real stations.

mod batches;
mod copies;
mod layouts;
mod overload;
mod sharing;
mod sources;
pub(crate) mod tampering;
mod turns;

use tidings::call::{Call, CallError, CallId, MAX_BODY, ServiceId, Suite};
use tidings::code::SubscribeRefusal;
use tidings::wire::{self, Frame, Phase};
use tidings::{AccessRules, Admission, Duration, Sources};
use tidings_sim::{Deployment, FrameKind, Script};

use crate::common::{Fact, Far, secs};

const CALLER: u64 = 1;
const TARGET: u64 = 2;

struct CallerAndTarget {
    site: Deployment,
    service: ServiceId,
}

impl CallerAndTarget {
    fn new(stations: usize, caller: &[usize], target: &[usize]) -> Self {
        let mut site = Deployment::new(1, false);
        site.add_mesh(stations, |config| config);
        Self::on(site, caller, target)
    }

    fn on(mut site: Deployment, caller: &[usize], target: &[usize]) -> Self {
        site.add_node(CALLER, caller);
        site.add_node(TARGET, target);
        let service = serve(&mut site);
        Self { site, service }
    }

    fn request(&self, procedure: &str, body: &[u8]) -> Call {
        Call::new(
            Deployment::realm(),
            self.site.id(TARGET),
            procedure,
            body.to_vec(),
        )
    }

    fn start(&mut self, call: &Call) -> Result<CallId, CallError> {
        self.site.with(CALLER, |client, now| client.call(now, call))
    }

    /// Answers each request with its reversed body, and returns their number.
    fn answer(&mut self) -> usize {
        let (caller, mut count) = (self.site.id(CALLER), 0);
        self.site.run_ms(200);
        self.site.with(TARGET, |client, now| {
            while let Some(mut request) = client.poll_request(self.service) {
                assert_eq!(request.caller, caller);
                request.body.reverse();
                client.reply(now, request.id, Ok(&request.body)).unwrap();
                count += 1;
            }
        });
        self.site.run_ms(200);
        count
    }

    fn result(&mut self, call: CallId) -> Option<Result<Vec<u8>, CallError>> {
        self.site.with(CALLER, |client, _| client.poll_reply(call))
    }

    #[track_caller]
    fn succeeds(&mut self, suite: Suite) {
        let call = self
            .start(&self.request("reverse", b"abc").suite(suite))
            .unwrap();
        assert_eq!(self.answer(), 1);
        assert_eq!(self.result(call), Some(Ok(b"cba".to_vec())));
    }

    #[track_caller]
    fn fails(&mut self, procedure: &str, error: CallError) {
        let call = self.start(&self.request(procedure, b"")).unwrap();
        self.site.run_ms(100);
        assert_eq!(self.result(call), Some(Err(error)));
    }
}

fn serve(site: &mut Deployment) -> ServiceId {
    let service = site.with(TARGET, |client, now| {
        client.serve_from(now, Deployment::realm(), "reverse", Sources::Open)
    });
    site.run_ms(1000);
    service.unwrap()
}

#[test]
fn calls_need_neither_a_permission_nor_a_seal() {
    let (realm, nobody) = (Deployment::realm(), Admission::Nodes([].into()));
    let rules = AccessRules::default()
        .may_publish(realm, "**", nobody.clone())
        .may_subscribe(realm, "**", nobody)
        .sealed(realm, "**");
    let mut site = Deployment::new(1, false);
    site.add_mesh(2, |config| config.rules(rules.clone()));
    CallerAndTarget::on(site, &[0], &[1]).succeeds(Suite::X25519);
}

#[test]
fn a_procedure_runs_once_on_every_topology() {
    let all = &[0, 1, 2][..];
    for (stations, caller, target) in [
        (1, &[0][..], &[0][..]),
        (2, &[0], &[1]),
        (3, all, &[1]),
        (3, &[0], all),
        (3, all, all),
    ] {
        let mut pair = CallerAndTarget::new(stations, caller, target);
        for suite in [Suite::XWing, Suite::X25519, Suite::XWing] {
            pair.succeeds(suite);
        }
        assert_eq!(pair.site.net.faults(), 0);
    }
}

#[test]
fn a_missing_responder_is_reported_at_once() {
    let mut pair = CallerAndTarget::new(2, &[0], &[1]);
    pair.fails("other", CallError::NoResponder);
    let unread = pair.start(&pair.request("reverse", b"")).unwrap();
    pair.site.run_ms(100);
    pair.site
        .with(TARGET, |client, now| client.stop_serving(now, pair.service));
    pair.site.run_ms(100);
    assert_eq!(pair.result(unread), Some(Err(CallError::NoResponder)));
    pair.fails("reverse", CallError::NoResponder);

    serve(&mut pair.site);
    pair.site.kill(TARGET);
    pair.site.run_ms(100);
    pair.fails("reverse", CallError::NoResponder);
}

#[test]
fn both_ends_give_up_at_the_deadline() {
    let mut pair = CallerAndTarget::new(1, &[0], &[0]);
    let request = pair.request("reverse", b"").timeout(secs(2));
    let calls = [pair.start(&request).unwrap(), pair.start(&request).unwrap()];
    pair.site.run_ms(1999);
    let taken = pair
        .site
        .with(TARGET, |client, _| client.poll_request(pair.service))
        .unwrap();
    assert_eq!(pair.result(calls[0]), None);
    pair.site.run_ms(1);
    for call in calls {
        assert_eq!(pair.result(call), Some(Err(CallError::TimedOut)));
    }
    let late = pair
        .site
        .with(TARGET, |client, now| client.reply(now, taken.id, Ok(b"")));
    assert_eq!((late, pair.answer()), (Err(CallError::TimedOut), 0));
}

#[test]
fn calls_survive_restarts_reconnects_and_clock_skew_and_leave_nothing_behind() {
    let mut pair = CallerAndTarget::new(1, &[0], &[0]);
    pair.succeeds(Suite::XWing);
    pair.site.restart(TARGET, TARGET);
    pair.service = serve(&mut pair.site);
    pair.succeeds(Suite::XWing);
    for node in [CALLER, TARGET] {
        pair.site.net.cut(pair.site.index(node), 0);
    }
    pair.site.step_clock(CALLER, -240_000);
    for _ in 0..4 {
        pair.site.run_ms(200_000);
        pair.succeeds(Suite::XWing);
    }
    pair.site
        .with(TARGET, |client, now| client.stop_serving(now, pair.service));
    pair.site.run_ms(600_000);
    for node in [CALLER, TARGET] {
        let memory = pair.site.with(node, |client, _| client.memory());
        assert_eq!(memory.line("calls").unwrap().bytes, 0);
    }
}

#[test]
fn a_burst_up_to_the_limit_passes_small_station_queues() {
    let mut site = Deployment::new(1, false);
    let mut limits = tidings::StationLimits::default();
    limits.ones_per_link = 24;
    site.add_mesh(1, |config| config.limits(limits.clone()));
    let mut pair = CallerAndTarget::on(site, &[0], &[0]);
    pair.succeeds(Suite::X25519);
    let mut start = |n: u16| {
        pair.start(
            &pair
                .request("reverse", &n.to_be_bytes())
                .suite(Suite::X25519),
        )
    };
    let calls: Vec<_> = (0..1024).map(|n| start(n).unwrap()).collect();
    assert_eq!(start(0), Err(CallError::Busy));
    assert_eq!((0..8).map(|_| pair.answer()).sum::<usize>(), 1024);
    for (n, call) in (0u16..).zip(calls) {
        assert_eq!(pair.result(call), Some(Ok(n.to_le_bytes().to_vec())));
    }
}

#[test]
fn a_caller_with_all_calls_open_is_named_and_delays_another_by_one_request() {
    const OTHER: u64 = 3;
    let mut pair = CallerAndTarget::new(1, &[0], &[0]);
    pair.site.add_node(OTHER, &[0]);
    pair.succeeds(Suite::X25519);
    let call = pair.request("reverse", b"").suite(Suite::X25519);
    for _ in 0..1024 {
        pair.start(&call).unwrap();
    }
    pair.site.run_ms(3000);
    pair.site
        .with(OTHER, |client, now| client.call(now, &call))
        .unwrap();
    pair.site.run_ms(1000);

    let callers = [CALLER, OTHER].map(|node| pair.site.id(node));
    let answered = [(); 2].map(|()| {
        pair.site.with(TARGET, |client, now| {
            let request = client.poll_request(pair.service).unwrap();
            client.reply(now, request.id, Ok(b"")).unwrap();
            request.caller
        })
    });
    assert_eq!(answered, callers);
    pair.site.run_ms(200);
    assert!(pair.site.net.tap.reports.contains(&(0, "many_calls")));
    let links = pair.site.net.at_station(0).status().links;
    let calling = links.iter().filter(|link| link.open_calls > 0);
    let calling = Vec::from_iter(calling.map(|link| (link.peer, link.open_calls)));
    assert_eq!(calling, [(Some(callers[0]), 1023)]);
}

#[test]
fn invalid_calls_are_refused_and_closing_ends_open_ones() {
    let mut pair = CallerAndTarget::new(1, &[0], &[0]);
    let largest = pair.request("reverse", &[7; MAX_BODY]);
    for (call, error) in [
        (pair.request("a/*", b""), CallError::BadProcedure),
        (pair.request("a", &[7; MAX_BODY + 1]), CallError::TooLarge),
        (
            largest.clone().timeout(Duration::ZERO),
            CallError::BadTimeout,
        ),
        (
            largest.clone().timeout(Duration::MAX),
            CallError::BadTimeout,
        ),
    ] {
        assert_eq!(pair.start(&call), Err(error));
    }
    let [answered, cancelled] = [(); 2].map(|()| pair.start(&largest).unwrap());
    pair.site
        .with(CALLER, |client, _| client.cancel_call(cancelled));
    assert_eq!(pair.answer(), 1);
    let open = pair.start(&largest).unwrap();
    pair.site.with(CALLER, |client, now| client.close(now));
    assert_eq!(pair.result(answered), Some(Ok(vec![7; MAX_BODY])));
    assert_eq!(pair.result(open), Some(Err(CallError::Closed)));
    assert_eq!(pair.start(&largest), Err(CallError::Closed));
}

#[test]
fn one_station_cannot_swallow_a_call() {
    let mut site = Deployment::new(1, false);
    site.add_scripted();
    site.add_mesh(1, |config| config);
    let mut pair = CallerAndTarget::on(site, &[0, 1], &[0, 1]);
    for kind in [
        FrameKind::Event,
        FrameKind::Published,
        FrameKind::Subscribed,
    ] {
        pair.site
            .net
            .at_scripted(0)
            .set_script(Script::default().withhold(kind));
        pair.site.restart(CALLER, CALLER);
        pair.succeeds(Suite::X25519);
    }
}

#[test]
fn a_call_succeeds_if_only_one_station_knows_the_target() {
    for known_at in [0, 1] {
        // The two stations are not peers.
        let mut site = Deployment::new(1, false);
        site.add_scripted();
        site.add_mesh(1, |config| config);
        CallerAndTarget::on(site, &[0, 1], &[known_at]).succeeds(Suite::X25519);
    }
}

#[test]
fn no_node_can_receive_or_swallow_the_calls_of_another() {
    let mut pair = CallerAndTarget::new(2, &[0], &[1]);
    let (caller, target, own) = (pair.site.id(CALLER), pair.site.id(TARGET), pair.site.id(9));
    let filters = [
        (format!("_call/{target}"), false),
        (format!("_call/{caller}/*"), false),
        (format!("_call/{caller}/0000000000000000"), false),
        (format!("_call/{own}0"), false),
        ("_call/*".into(), false),
        ("_call/**".into(), false),
        (format!("_call/{own}"), true),
        (format!("*/{target}"), true),
        ("*/*/*".into(), true),
        ("**".into(), true),
    ];
    for index in 0..2 {
        let (now, key) = (pair.site.net.now(), pair.site.signer(9));
        let station = pair.site.net.at_station(index);
        let mut other = Far::dial(station, now, key);
        for (id, (filter, _)) in (1..).zip(&filters) {
            let (realm, resume) = (Deployment::realm(), None);
            other
                .frame(
                    station,
                    now,
                    &Frame::Subscribe(wire::Subscribe {
                        id,
                        realm,
                        filter,
                        resume,
                        worker: false,
                    }),
                )
                .map(drop)
                .unwrap();
        }
        pair.site.run_ms(1000);
        (0..3).for_each(|_| pair.succeeds(Suite::X25519));
        let (now, mut accepted) = (pair.site.net.now(), vec![None; filters.len()]);
        for body in other.read(pair.site.net.at_station(index), now) {
            match Frame::decode(&body, Phase::Established).unwrap() {
                Frame::Subscribed(answer) => accepted[answer.id as usize - 1] = Some(true),
                Frame::Refused(answer) => accepted[answer.id as usize - 1] = Some(false),
                frame => assert!(matches!(frame, Frame::Progress(_)), "{frame:?}"),
            }
        }
        assert_eq!(accepted, filters.each_ref().map(|(_, valid)| Some(*valid)));
    }
}

#[test]
fn a_station_refuses_a_call_message_that_is_not_an_anycast() {
    let mut site = CallerAndTarget::new(1, &[0], &[0]).site;
    let topic = &format!("_call/{}", site.id(TARGET));
    let object = Fact {
        topic,
        ..Fact::default()
    }
    .sign(&site.signer(9));
    let answer = crate::distributor::publish_raw(&mut site, 9, &object);
    assert_eq!(answer, Some(tidings::code::PublishRefusal::RouteMismatch));
}

#[test]
fn admission_applies_to_both_ends() {
    let mut site = Deployment::new(1, false);
    site.add_mesh(1, |config| {
        config.admit(Deployment::realm(), Admission::Members)
    });
    let mut pair = CallerAndTarget::on(site, &[0], &[0]);
    let refused = CallError::SubscribeRefused(SubscribeRefusal::NotAllowed);
    let ready = pair
        .site
        .with(TARGET, |client, _| client.service_ready(pair.service));
    assert_eq!(ready, Some(Err(refused.clone())));
    pair.fails("reverse", refused.clone());
    pair.site.admit(CALLER);
    pair.site.admit(TARGET);
    pair.site.run_ms(2000);
    pair.succeeds(Suite::X25519);
    pair.site.revoke(CALLER);
    pair.fails("reverse", refused);
}
