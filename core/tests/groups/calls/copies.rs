//! A late copy of a request, whose target has lost the key for it.

use tidings::call::{CallId, MAX_TIMEOUT, Request, ServiceId};

use super::CALLER;
use super::layouts::{Layout, Realm};
use crate::common::secs;

/// A request has a second copy only if its caller uses two stations.
const LAYOUTS: [Layout; 3] = [Layout::Apart, Layout::Mesh, Layout::Backbone];

/// The target has taken a request, and loses its key in 2 s. A second copy arrives 3 s after that.
fn with_a_late_copy(layout: Layout) -> (Realm, ServiceId, CallId, Request) {
    let mut realm = Realm::new(layout);
    realm.site.add_node(CALLER, &[0, 1]);
    realm.site.admit(CALLER);
    realm.add_member(3);
    let service = realm.serve();
    // The target makes a key, which it hands out for five minutes and keeps for ten.
    for caller in [3, CALLER] {
        let call = realm.call(caller, MAX_TIMEOUT);
        realm.run_ms(1000);
        realm.take(service).iter().for_each(|it| realm.reply(it));
        realm.run_ms(298_000);
        assert_eq!(realm.result(caller, call), Some(Ok(())));
    }
    realm.site.net.delay(realm.site.index(CALLER), 1, secs(5));
    let call = realm.call(CALLER, MAX_TIMEOUT);
    realm.run_ms(100);
    let [request] = realm.take(service).try_into().unwrap();
    (realm, service, call, request)
}

#[test]
fn a_copy_of_an_open_request_is_dropped_although_its_key_is_gone() {
    for layout in LAYOUTS {
        let (mut realm, service, call, request) = with_a_late_copy(layout);
        realm.run_ms(20_000);
        assert_eq!(realm.take(service).len(), 0, "{layout:?}");
        realm.reply(&request);
        realm.run_ms(1000);
        assert_eq!(realm.result(CALLER, call), Some(Ok(())), "{layout:?}");
    }
}

#[test]
fn a_copy_gets_no_new_key_while_its_reply_waits_for_a_station() {
    for layout in LAYOUTS {
        let (mut realm, _, call, request) = with_a_late_copy(layout);
        let (target, before) = (realm.target_host(), realm.output().messages);
        (realm.site.net.tap.stalled).extend((0..target).map(|host| (target, host)));
        realm.reply(&request);
        realm.run_ms(6000);
        realm.site.net.tap.stalled.clear();
        realm.run_ms(6000);
        assert_eq!(realm.result(CALLER, call), Some(Ok(())), "{layout:?}");
        let links = 1 + usize::from(layout == Layout::Apart);
        assert_eq!(realm.output().messages - before, links, "{layout:?}");
    }
}
