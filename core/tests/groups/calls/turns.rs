//! A station takes the callers of a busy target in turns.

use tidings::call::{CallId, ServiceId};
use tidings_sim::Deployment;

use super::layouts::{LAYOUTS, Realm};
use super::{CALLER, TARGET};
use crate::common::{ms, secs};

const OTHER: u64 = 3;

/// A service that is 100 ms from its station, and a member that keeps 300 calls in flight.
struct Busy {
    realm: Realm,
    service: ServiceId,
    calls: Vec<CallId>,
}

impl Busy {
    fn new(mut realm: Realm) -> Self {
        realm.add_member(CALLER);
        realm.add_member(OTHER);
        let service = realm.serve();
        (realm.site.net).delay(realm.site.index(TARGET), 0, ms(100));
        let calls = Vec::new();
        let mut busy = Self {
            realm,
            service,
            calls,
        };
        busy.run_ms(2000);
        busy
    }

    fn run_ms(&mut self, millis: u64) {
        let realm = &mut self.realm;
        for _ in 0..millis / 100 {
            self.calls.retain(|it| realm.result(CALLER, *it).is_none());
            self.calls.resize_with(300, || realm.call(CALLER, secs(5)));
            realm.run_ms(100);
            realm
                .take(self.service)
                .iter()
                .for_each(|it| realm.reply(it));
        }
    }
}

#[test]
fn a_caller_with_many_short_calls_does_not_shut_another_out() {
    for layout in LAYOUTS {
        let mut busy = Busy::new(Realm::new(layout));
        let calls = [(); 5].map(|()| busy.realm.call(OTHER, secs(15)));
        busy.run_ms(1500);
        let results = calls.map(|call| busy.realm.result(OTHER, call));
        assert_eq!(results, [const { Some(Ok(())) }; 5], "{layout:?}");
    }
}

#[test]
fn a_key_pull_gets_its_turn_among_short_calls() {
    for layout in LAYOUTS {
        let mut realm = Realm::new(layout);
        realm.site.admit(TARGET);
        realm.site.delegate(TARGET);
        realm.site.distribute(TARGET, |config| config);
        // A backbone's stations do not share records here, so the member asks the first.
        realm.site.add_node(4, &[0]);
        realm.site.admit(4);
        let mut busy = Busy::new(realm);
        let prefix = format!("plant/{}", Deployment::ORG);
        let group = busy.realm.site.join(4, &prefix);
        busy.run_ms(1500);
        let status = busy.realm.site.with(4, |it, _| it.group(group)).unwrap();
        assert!(status.policy.is_some(), "{layout:?}: {status:?}");
    }
}
