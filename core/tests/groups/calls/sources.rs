//! Which callers a service accepts, at stations that admit anybody.

use tidings::call::CallError::{BadSources, Busy, NoResponder};
use tidings::call::{CallError, RefusedCaller, ServiceId};
use tidings::code::SourceRefusal;
use tidings::record::{RecordDraft, Statement, Subject, TermDraft};
use tidings::{Action, Answer, Question, SourceAnswer, SourceLimits, Sources, WallMs};
use tidings_sim::Deployment;

use super::layouts::{LAYOUTS, Layout, PROCEDURE, Realm};
use super::tampering::End;
use super::{CALLER, TARGET, tampering};
use crate::common::{at, base_config, id_of, realm, secs, signer};

const STRANGER: u64 = 3;

/// A running service.
struct Shop {
    realm: Realm,
    service: ServiceId,
}

impl Shop {
    /// Without `sources`, it has the default callers.
    fn new(layout: Layout, sources: impl Into<Option<Sources>>) -> Self {
        let mut realm = Realm::new(layout);
        for node in [CALLER, STRANGER] {
            realm.site.add_node(node, &[realm.far]);
        }
        let service = match sources.into() {
            Some(sources) => Self::try_serve(&mut realm, sources).unwrap(),
            None => realm.serve(),
        };
        realm.run_ms(1000);
        Self { realm, service }
    }

    fn try_serve(realm: &mut Realm, sources: Sources) -> Result<ServiceId, CallError> {
        (realm.site).with(TARGET, |it, now| {
            it.serve_from(now, Deployment::realm(), PROCEDURE, sources)
        })
    }

    fn put(&mut self, draft: &RecordDraft) -> tidings::record::Record {
        let site = &mut self.realm.site;
        let record = draft.sign(&site.signer(Deployment::REALM_KEY)).unwrap();
        assert!(site.put(0, &record));
        record
    }

    /// Stores a membership that lasts for this many seconds, and a term with this name.
    fn invite(&mut self, node: u64, name: &str, seconds: u64) -> TermDraft {
        let (node, now) = (self.realm.site.id(node), self.realm.site.net.now().wall);
        let mut member = RecordDraft::new(Deployment::realm(), Statement::Member { node }, now);
        member.expires_at = now.saturating_add(1000 * seconds);
        let mut term = TermDraft::new(node);
        term.term.name = Some(name.into());
        term.reflect(&self.put(&member), false);
        self.put(&term.to_record(Deployment::realm(), now));
        term
    }

    /// Returns the name that the procedure has seen. It runs only if the call succeeds.
    #[track_caller]
    fn call(&mut self, caller: u64) -> Result<Option<String>, CallError> {
        let (realm, mut names) = (&mut self.realm, Vec::new());
        let call = realm.call(caller, secs(15));
        let result = loop {
            realm.run_ms(100);
            for request in realm.take(self.service) {
                realm.reply(&request);
                names.push(request.name);
            }
            if let Some(result) = realm.result(caller, call) {
                break result;
            }
        };
        assert_eq!(names.len(), usize::from(result.is_ok()), "{result:?}");
        result.map(|()| names.remove(0))
    }

    fn warnings(&mut self) -> Vec<RefusedCaller> {
        self.realm.site.with(TARGET, |it, _| {
            std::iter::from_fn(|| it.poll_refused_caller(self.service)).collect()
        })
    }

    fn reasons(&mut self) -> Vec<Option<SourceRefusal>> {
        self.warnings().iter().map(|it| it.reason).collect()
    }
}

fn named(name: &str) -> Result<Option<String>, CallError> {
    Ok(Some(name.into()))
}

#[test]
fn by_default_a_new_member_is_served_and_a_stranger_is_refused_and_named_once() {
    for layout in LAYOUTS {
        let mut shop = Shop::new(layout, None);
        shop.invite(CALLER, "desk", 3600);
        assert_eq!(shop.call(CALLER), named("desk"));
        for pause in [0, 0, 20_000] {
            shop.realm.run_ms(pause);
            assert_eq!(shop.call(STRANGER), Err(NoResponder), "{layout:?}");
        }
        let [warning] = shop.warnings().try_into().unwrap();
        let stranger = shop.realm.site.id(STRANGER).to_string();
        assert!(warning.to_string().contains(&stranger), "{warning}");
        assert_eq!(warning.reason, Some(SourceRefusal::NotFound));
    }
}

#[test]
fn a_known_caller_costs_no_lookup() {
    let mut shop = Shop::new(Layout::Alone, None);
    shop.invite(CALLER, "desk", 3600);
    assert_eq!(shop.call(CALLER), named("desk"));
    let lookups = shop.realm.output().lookups;
    for _ in 0..10 {
        shop.realm.run_ms(20_000);
        assert_eq!(shop.call(CALLER), named("desk"));
    }
    assert!(lookups > 0 && shop.realm.output().lookups == lookups);
}

#[test]
fn a_revoked_member_is_refused_as_soon_as_by_a_reader_although_it_backdates_its_call() {
    for sources in [
        Sources::Members,
        Sources::Invited,
        Sources::Name("desk".into()),
    ] {
        let mut shop = Shop::new(Layout::Mesh, sources);
        shop.invite(CALLER, "desk", 3600);
        assert_eq!(shop.call(CALLER), named("desk"));
        shop.realm
            .run_ms(SourceLimits::default().cache_ttl_ms - 1000);
        let tombstone = Statement::Tombstone(Subject::Member(shop.realm.site.id(CALLER)));
        shop.realm.site.issue(Deployment::REALM_KEY, tombstone);
        shop.realm.site.step_clock(CALLER, -200_000);
        shop.realm.run_ms(1000);
        assert_eq!(shop.call(CALLER), Err(NoResponder));
        assert_eq!(shop.reasons(), [Some(SourceRefusal::Withdrawn)]);
    }
}

#[test]
fn a_stolen_key_is_refused_although_its_station_withholds_the_revocation() {
    let mut shop = Shop::new(Layout::Alone, None);
    let mut term = shop.invite(CALLER, "desk", 3600);
    shop.realm.run_ms(1000);
    let now = shop.realm.site.net.now().wall;
    term.mark_stolen(now);
    shop.put(&term.to_record(Deployment::realm(), now));
    assert_eq!(shop.call(CALLER), Err(NoResponder));
    assert_eq!(shop.reasons(), [Some(SourceRefusal::Stolen)]);
}

#[test]
fn a_guest_is_served_until_its_end() {
    let mut shop = Shop::new(Layout::Alone, Sources::Invited);
    shop.invite(CALLER, "guest", 100);
    assert_eq!(shop.call(CALLER), named("guest"));
    shop.realm.run_ms(99_000);
    assert_eq!(shop.call(CALLER), named("guest"));
    shop.realm.run_ms(1000);
    assert_eq!(shop.call(CALLER), Err(NoResponder));
}

#[test]
fn while_lookups_fail_callers_get_busy_and_no_procedure_runs() {
    for layout in LAYOUTS {
        let mut shop = Shop::new(layout, None);
        shop.invite(CALLER, "desk", 3600);
        shop.realm.output().loses_lookups = true;
        for caller in [CALLER, STRANGER] {
            assert_eq!(shop.call(caller), Err(Busy), "{layout:?}");
        }
        assert_eq!(shop.reasons(), [None]);
        shop.realm.output().loses_lookups = false;
        assert_eq!(shop.call(CALLER), named("desk"));
    }
}

#[test]
fn a_call_with_a_short_timeout_gets_busy_before_its_lookup_ends() {
    let Shop { mut realm, .. } = Shop::new(Layout::Alone, None);
    realm.output().loses_lookups = true;
    let call = realm.call(CALLER, secs(2));
    realm.run_ms(2000);
    assert_eq!(realm.result(CALLER, call), Some(Err(Busy)));
}

#[test]
fn a_service_that_stops_during_a_lookup_refuses_the_waiting_request() {
    let Shop { mut realm, service } = Shop::new(Layout::Alone, None);
    realm.output().loses_lookups = true;
    let call = realm.call(STRANGER, secs(15));
    realm.run_ms(100);
    (realm.site).with(TARGET, |it, now| it.stop_serving(now, service));
    realm.run_ms(2000);
    assert_eq!(realm.result(STRANGER, call), Some(Err(NoResponder)));
}

#[test]
fn each_kind_of_sources_accepts_its_callers_and_the_node_itself() {
    let listed = Sources::Nodes(vec![Deployment::new(1, false).id(CALLER)]);
    let org = Sources::Org(Deployment::ORG.into());
    for sources in [listed, org, Sources::Name("desk".into()), Sources::Open] {
        let mut shop = Shop::new(Layout::Alone, sources.clone());
        shop.invite(CALLER, "desk", 3600);
        shop.invite(STRANGER, "pump", 3600);
        shop.realm.site.delegate(CALLER);
        let served = [CALLER, TARGET, STRANGER].map(|it| shop.call(it).is_ok());
        assert_eq!(served, [true, true, sources == Sources::Open], "{sources}");
    }
}

#[test]
fn sources_that_can_accept_nobody_are_refused() {
    let mut realm = Realm::new(Layout::Alone);
    let (name, org) = (Sources::Name("a b".into()), Sources::Org("a/b".into()));
    for sources in [Sources::Nodes(Vec::new()), name, org] {
        assert_eq!(Shop::try_serve(&mut realm, sources), Err(BadSources));
    }
}

#[test]
fn the_nodes_own_list_comes_before_the_realms_key() {
    let mut realm = Realm::new(Layout::Alone);
    realm.add_member(CALLER);
    realm.site.add_node(STRANGER, &[0]);
    let listed = [realm.site.id(STRANGER)];
    realm.site.kill(TARGET);
    (realm.site).start(TARGET, |it| it.listed_members(Deployment::realm(), &listed));
    let service = realm.serve();
    let mut shop = Shop { realm, service };
    assert_eq!(shop.call(STRANGER), Ok(None));
    assert_eq!(shop.call(CALLER), Err(NoResponder));
}

#[test]
fn without_the_realms_key_the_driver_is_asked_about_a_caller() {
    let until = WallMs::new(u64::MAX);
    let refusal = SourceAnswer::Refuse(SourceRefusal::NotFound);
    for (answer, result) in [
        (Some(SourceAnswer::Admit { until }), None),
        (Some(refusal), Some(Err(NoResponder))),
        (None, Some(Err(Busy))),
    ] {
        let calls = tidings::wire::capability::CALLS;
        let [mut caller, mut target] = [1, 2].map(|it| End::with(base_config(signer(it)), calls));
        let service = (target.client).serve_from(at(0), realm(), "open", Sources::Members);
        let call = caller.client.call(at(0), &tampering::call()).unwrap();
        caller.station.accept(&mut caller.client, at(0), 1);
        let key = target.deliver(&caller.sent().unwrap()).unwrap();
        assert_eq!(target.deliver(&caller.deliver(&key).unwrap()), None);
        let mut actions = std::iter::from_fn(|| target.client.poll_action());
        let asked = actions.find_map(|action| match action {
            Action::Ask {
                ask,
                question: Question::Source(question),
                ..
            } => Some((ask, question.publisher)),
            _ => None,
        });
        let (ask, about) = asked.unwrap();
        assert_eq!(about, id_of(&signer(1)));
        match answer {
            Some(it) => (target.client.answer(at(0), ask, Answer::Source(it))).unwrap(),
            None => crate::common::move_to(&mut target.client, at(5000)),
        }
        let request = target.client.poll_request(service.unwrap());
        assert_eq!(request.is_some(), result.is_none());
        if let Some(reply) = target.sent() {
            caller.deliver(&reply);
        }
        assert_eq!(caller.client.poll_reply(call), result);
    }
}

#[test]
fn a_flood_of_strangers_fails_no_known_caller_and_takes_bounded_memory() {
    const RETURNING: u64 = 4;
    let mut shop = Shop::new(Layout::Apart, None);
    shop.realm.site.add_node(RETURNING, &[0]);
    for (caller, pause) in [(RETURNING, 310_000), (CALLER, 0)] {
        shop.invite(caller, "desk", 3600);
        assert_eq!(shop.call(caller), named("desk"));
        shop.realm.run_ms(pause);
    }
    // Each stranger's lookup stays open, so that its requests wait.
    shop.realm.output().loses_lookups = true;
    for stranger in 100..180 {
        shop.realm.site.add_node(stranger, &[0]);
        (0..15).for_each(|_| _ = shop.realm.call(stranger, secs(15)));
    }
    shop.realm.run_ms(1000);
    let memory = shop.realm.site.with(TARGET, |it, _| it.memory());
    let calls = memory.line("calls").unwrap();
    assert!(calls.used == 1024 && calls.bytes < 2 << 20, "{calls:?}");
    // The verdict on one of them has expired, so it needs a lookup among the strangers.
    shop.realm.output().loses_lookups = false;
    for caller in [CALLER, RETURNING] {
        assert_eq!(shop.call(caller), named("desk"));
    }
    shop.realm.run_ms(10_000);
    assert!(shop.realm.take(shop.service).is_empty());
    let memory = shop.realm.site.with(TARGET, |it, _| it.memory());
    assert_eq!(memory.line("calls").unwrap().used, 0);
}

#[test]
fn strangers_beyond_their_share_of_lookups_get_busy_and_a_known_caller_still_renews() {
    let mut realm = Realm::new(Layout::Alone);
    realm.add_member(CALLER);
    realm.site.kill(TARGET);
    realm.site.start(TARGET, |it| it.lookups_per_window(8));
    let service = realm.serve();
    let mut shop = Shop { realm, service };
    assert_eq!(shop.call(CALLER), Ok(None));
    shop.realm.run_ms(310_000);
    let calls = Vec::from_iter((100..120).map(|stranger| {
        shop.realm.site.add_node(stranger, &[0]);
        (stranger, shop.realm.call(stranger, secs(15)))
    }));
    assert_eq!(shop.call(CALLER), Ok(None));
    let results = calls.iter().map(|it| shop.realm.result(it.0, it.1));
    assert_eq!(results.filter(|it| *it == Some(Err(Busy))).count(), 18);
}
