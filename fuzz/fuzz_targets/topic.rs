//! Topics, filters and names against their model. Input: a filter, a line end, a topic.

#![no_main]

use libfuzzer_sys::fuzz_target;
use tidings::topic::{Tier, TopicName, check_filter, check_topic, matches};
use tidings_fuzz::decoders::topic as model;

fuzz_target!(|data: &[u8]| {
    let Ok(text) = core::str::from_utf8(data) else {
        return;
    };
    let (filter, topic) = text.split_once('\n').unwrap_or((text, text));
    for one in [filter, topic] {
        assert_eq!(
            check_topic(one).err().map(|fault| fault.text()),
            model::fault(one, false)
        );
        assert_eq!(
            check_filter(one).err().map(|fault| fault.text()),
            model::fault(one, true)
        );
        name(one);
    }
    if check_filter(filter).is_ok() && check_topic(topic).is_ok() {
        assert_eq!(
            matches(filter, topic),
            model::matches(filter, topic),
            "{filter} {topic}"
        );
    }
});

fn name(text: &str) {
    let parsed = TopicName::parse(text);
    let fault = parsed
        .err()
        .map(|fault| (fault.text(), fault.segment().map(|at| at.text())));
    assert_eq!(fault, model::name_fault(text), "{text}");
    let Ok(name) = parsed else {
        return;
    };
    assert_eq!(name.to_string(), text);
    let (realm, domain, last, version) = (name.realm(), name.domain(), name.name(), name.version());
    let (org, app) = (name.org().unwrap_or(""), name.app().unwrap_or(""));
    let (fact, hope) = match name.tier() {
        Tier::Realm => (
            TopicName::realm_fact(realm, domain, last, version),
            TopicName::realm_hope(realm, domain, last, version),
        ),
        Tier::Org => (
            TopicName::org_fact(realm, org, domain, last, version),
            TopicName::org_hope(realm, org, domain, last, version),
        ),
        Tier::App => (
            TopicName::app_fact(realm, org, app, domain, last, version),
            TopicName::app_hope(realm, org, app, domain, last, version),
        ),
        other => panic!("a tier this target does not know: {other:?}"),
    };
    assert_eq!(fact, Ok(name), "building is the inverse of parsing");
    assert_eq!(hope, Ok(name));
    assert!(check_topic(text).is_ok(), "a name is a topic");
}
