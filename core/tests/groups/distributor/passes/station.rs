//! What a station allows on the link of a holder that sends any frames it likes.

use proptest::prelude::*;
use tidings::call::{Message, Suite};
use tidings::pass::PassDraft;
use tidings::record::{Statement, TermDraft, key_id};
use tidings::wire::{self, Body, Draft, Frame, Phase, Position};
use tidings::{AccessRules, Admission, Publish, RealmId, topic};
use tidings_sim::Deployment;

use super::{ALL, DISTRIBUTOR, PAGE, SITE, WRITER, draft, make_inviter, sign, site};
use crate::common::{Far, kind};

const OWN: &str = "plant/acme/users/ann/**";
const TOPIC: &str = "plant/acme/users/ann/mail";

struct Holder {
    far: Far,
    last_id: u64,
    position: Option<Position>,
}

impl Holder {
    fn dial(site: &mut Deployment, pass: &[u8]) -> Self {
        let (now, key) = (site.net.now(), site.signer(PAGE));
        let bits = (1 << 15) - 1 - wire::capability::BATCH - wire::capability::RUNS;
        let far = Far::dial_with(site.net.at_station(0), now, key, bits);
        let mut holder = Self {
            far,
            last_id: 0,
            position: None,
        };
        holder.send(site, &Frame::Pass(pass));
        holder
    }

    fn of(site: &mut Deployment, read: &[impl AsRef<str>]) -> Self {
        let pass = sign(site, &draft(site, read));
        Self::dial(site, &pass)
    }

    fn send(&mut self, site: &mut Deployment, frame: &Frame<'_>) -> Vec<String> {
        let now = site.net.now();
        let sent = self.far.frame(site.net.at_station(0), now, frame);
        sent.map(drop).unwrap();
        self.read(site)
    }

    /// The last word of each frame's description, or `event`.
    fn read(&mut self, site: &mut Deployment) -> Vec<String> {
        let now = site.net.now();
        let bodies = self.far.read(site.net.at_station(0), now);
        let word = |body: &Vec<u8>| match Frame::decode(body, Phase::Established).unwrap() {
            Frame::Subscribed(answer) => {
                self.position = Some(answer.position);
                Some("subscribed".into())
            }
            Frame::Event(_) => Some("event".into()),
            frame @ (Frame::Refused(_) | Frame::Published(_)) => {
                kind(&frame).rsplit(' ').next().map(String::from)
            }
            _ => None,
        };
        bodies.iter().filter_map(word).collect()
    }

    fn request<'a>(&mut self, filter: &'a str) -> wire::Subscribe<'a> {
        self.last_id += 1;
        wire::Subscribe {
            id: self.last_id,
            realm: Deployment::realm(),
            filter,
            resume: None,
            worker: false,
        }
    }

    fn subscribe(&mut self, site: &mut Deployment, filter: &str) -> String {
        let request = self.request(filter);
        self.send(site, &Frame::Subscribe(request)).join(" ")
    }

    fn publish(&mut self, site: &mut Deployment, topic: &str, one: bool, payload: &[u8]) -> String {
        self.last_id += 1;
        let (id, mut publication) = (self.last_id, Vec::new());
        let draft = Draft {
            realm: Deployment::realm(),
            topic,
            publisher: site.id(PAGE),
            epoch: None,
            seq: id,
            published_at: site.net.now().wall,
            ttl_ms: None,
            one,
            body: Body::Payload(payload),
        };
        draft.sign(&site.signer(PAGE), &mut publication).unwrap();
        let publish = wire::Publish {
            id,
            route: [wire::Route::All, wire::Route::One][usize::from(one)],
            publication: &publication,
        };
        self.send(site, &Frame::Publish(publish)).join(" ")
    }
}

fn write(site: &mut Deployment, one: bool) {
    let request = Publish::raw(Deployment::realm(), TOPIC, vec![1]);
    let request = if one { request.one() } else { request };
    site.with(WRITER, |client, now| client.publish(now, request))
        .unwrap();
    site.run_ms(10);
}

fn set_rules(site: &mut Deployment, change: impl FnOnce(AccessRules) -> AccessRules) {
    let (realm, now) = (Deployment::realm(), site.net.now());
    let rules = AccessRules::default().trust(realm, key_id(&site.signer(Deployment::REALM_KEY)));
    let rules = change(rules.admit(realm, Admission::Members));
    site.net.at_station(0).set_rules(now, rules).unwrap();
}

#[test]
fn a_holder_subscribes_only_within_its_pass_and_to_its_inbox() {
    let mut site = site();
    let mut holder = Holder::of(&mut site, &[OWN]);
    let (own, other) = (site.id(PAGE), site.id(SITE));
    for (filter, expected) in [
        (OWN, "subscribed"),
        (TOPIC, "subscribed"),
        (&format!("_call/{own}/01"), "subscribed"),
        ("plant/acme/users/bob/mail", "not_permitted"),
        ("plant/acme/users/*/mail", "not_permitted"),
        ("**", "not_permitted"),
        ("_tally/*", "not_permitted"),
        (&format!("_call/{own}"), "not_permitted"),
        (&format!("_call/{other}/01"), "bad_filter"),
    ] {
        assert_eq!(holder.subscribe(&mut site, filter), expected, "{filter}");
    }
    let elsewhere = wire::Subscribe {
        realm: RealmId::of_name("open"),
        ..holder.request(OWN)
    };
    let answer = holder.send(&mut site, &Frame::Subscribe(elsewhere));
    assert_eq!(answer, ["not_allowed"]);
    let tallied = wire::SubscribePaced {
        subscribe: holder.request(OWN),
        limits: wire::CreditLimits::default(),
        paced: wire::Pace::Always,
        since: tidings::WallMs::new(0),
        history: None,
    };
    let answer = holder.send(&mut site, &Frame::SubscribeTallied(tallied));
    assert_eq!(answer, ["not_permitted"]);
}

#[test]
fn a_holder_sends_only_requests_for_keys_and_only_to_a_distributor() {
    let mut site = site();
    let (org, node) = (Deployment::ORG.to_owned(), site.id(WRITER));
    let distributor = false;
    let delegation = Statement::Delegation {
        org,
        node,
        distributor,
    };
    site.issue(Deployment::ORG_KEY, delegation);
    let mut holder = Holder::of(&mut site, &[OWN]);
    let (id, suite) = (&[1; 16], Suite::default());
    let request = |procedure| {
        let (key_id, enc, ct) = (&[0; 8], &[][..], &[][..]);
        let message = Message::Request {
            id,
            suite,
            key_id,
            procedure,
            enc,
            ct,
        };
        message.encode()
    };
    let (keys, history) = (
        request("acme/group_keys_v1"),
        request("acme/group_key_history_v1"),
    );
    let key_request = Message::KeyRequest { id, suite }.encode();
    let answer = Message::Key {
        id,
        suite,
        key: &[],
    }
    .encode();
    let target = format!("_call/{}", site.id(DISTRIBUTOR));
    for allowed in [&key_request, &keys, &history] {
        assert_eq!(holder.publish(&mut site, &target, true, allowed), "routed");
    }
    for (topic, one, payload) in [
        (TOPIC, false, &keys),
        (TOPIC, true, &keys),
        (&format!("_tally/{}", site.id(PAGE)), false, &keys),
        (&format!("_call/{node}"), true, &key_request),
        (&format!("_call/{}", site.id(SITE)), true, &keys),
        (&format!("{target}/01"), true, &keys),
        (&target, true, &request("acme/admin")),
        (&target, true, &request("other/group_keys_v1")),
        (&target, true, &answer),
        (&target, true, &vec![1]),
    ] {
        let answer = holder.publish(&mut site, topic, one, payload);
        assert_eq!(answer, "not_permitted", "{topic}");
    }
    site.revoke(SITE);
    assert_eq!(
        holder.publish(&mut site, &target, true, &keys),
        "not_allowed"
    );
}

#[test]
fn a_holder_stores_no_record() {
    let mut site = site();
    let pass = draft(&site, &[ALL]);
    site.join_with(PAGE, super::PREFIX, super::token(&site, &pass));
    let node = site.id(77);
    let record = site.record(Deployment::REALM_KEY, Statement::Member { node });
    let request = site.with(PAGE, |client, now| client.put_record(now, &record));
    site.run_ms(10);
    let stored = site.with(PAGE, |client, _| client.poll_stored(request.unwrap()));
    let refusal = tidings::code::RecordRefusal::NotAllowed;
    assert_eq!(
        stored.unwrap()[0].1,
        Err(tidings::record::RecordError::Refused(refusal))
    );
}

#[test]
fn a_holder_takes_no_anycast() {
    let mut site = site();
    let mut holder = Holder::of(&mut site, &[OWN]);
    holder.subscribe(&mut site, OWN);
    write(&mut site, true);
    assert_eq!(holder.read(&mut site), [""; 0]);
    write(&mut site, false);
    assert_eq!(holder.read(&mut site), ["event"]);
}

#[test]
fn a_pass_that_does_not_count_opens_nothing_and_replaces_nothing() {
    let mut site = site();
    let changed = |change: &dyn Fn(&mut PassDraft)| {
        let mut pass = draft(&site, &[ALL]);
        change(&mut pass);
        sign(&site, &pass)
    };
    let mut forged = changed(&|_| {});
    *forged.last_mut().unwrap() ^= 1;
    let of_member = draft(&site, &[ALL]).sign(&site.signer(WRITER)).unwrap();
    let useless = [
        changed(&|pass| pass.node = site.id(WRITER)),
        changed(&|pass| pass.realm = RealmId::of_name("other")),
        changed(&|pass| pass.issued_at = pass.issued_at.saturating_add(300_001)),
        changed(&|pass| {
            (pass.issued_at, pass.expires_at) = (pass.issued_at.saturating_sub(1), pass.issued_at);
        }),
        forged,
        of_member.as_bytes().to_vec(),
        vec![],
    ];
    let mut working = Holder::of(&mut site, &[OWN]);
    working.subscribe(&mut site, OWN);
    for pass in useless {
        let answer = Holder::dial(&mut site, &pass).subscribe(&mut site, OWN);
        assert_eq!(answer, "not_allowed");
        assert_eq!(working.send(&mut site, &Frame::Pass(&pass)), [""; 0]);
        assert_eq!(working.subscribe(&mut site, ALL), "not_permitted");
    }
}

#[test]
fn a_newer_pass_withdraws_what_it_lacks_and_an_older_one_is_ignored() {
    let mut site = site();
    let wide = sign(&site, &draft(&site, &[ALL]));
    let mut holder = Holder::dial(&mut site, &wide);
    for filter in [ALL, OWN] {
        assert_eq!(holder.subscribe(&mut site, filter), "subscribed");
    }
    site.run_ms(5);
    let narrow = sign(&site, &draft(&site, &[OWN]));
    assert_eq!(
        holder.send(&mut site, &Frame::Pass(&narrow)),
        ["not_permitted"]
    );
    holder.send(&mut site, &Frame::Pass(&wide));
    assert_eq!(holder.subscribe(&mut site, ALL), "not_permitted");
    write(&mut site, false);
    assert_eq!(holder.read(&mut site), ["event"]);
}

#[test]
fn a_subscription_ends_with_whatever_allowed_it() {
    type Ending = fn(&mut Deployment);
    let endings: [(Ending, &str); 7] = [
        (|site| site.run_ms(2000), "not_allowed"),
        (|site| site.revoke(SITE), "not_allowed"),
        (|site| drop(site.admit(SITE)), "not_allowed"),
        (
            |site| {
                let term = make_inviter(site, &[ALL]);
                let mut draft = TermDraft::of(&term).unwrap();
                draft.mark_stolen(site.net.now().wall);
                let term = draft.to_record(Deployment::realm(), site.net.now().wall);
                let term = term.sign(&site.signer(Deployment::REALM_KEY)).unwrap();
                assert!(site.put(0, &term));
            },
            "not_allowed",
        ),
        (
            |site| {
                let nodes = Admission::Nodes([site.id(PAGE), site.id(WRITER)].into());
                set_rules(site, |rules| rules.admit(Deployment::realm(), nodes));
            },
            "not_allowed",
        ),
        (
            |site| {
                let nodes = Admission::Nodes([site.id(PAGE)].into());
                set_rules(site, |rules| {
                    rules.may_subscribe(Deployment::realm(), ALL, nodes)
                });
            },
            "not_permitted",
        ),
        (
            |site| {
                let node = site.id(SITE);
                let now = site.net.now().wall;
                let mut draft = TermDraft::new(node);
                draft.version = now.as_millis();
                let term = draft.to_record(Deployment::realm(), now);
                let term = term.sign(&site.signer(Deployment::REALM_KEY)).unwrap();
                assert!(site.put(0, &term));
            },
            "not_allowed",
        ),
    ];
    for (case, (end, expected)) in endings.into_iter().enumerate() {
        let mut site = site();
        let mut pass = draft(&site, &[OWN]);
        pass.expires_at = pass.issued_at.saturating_add(2000);
        let pass = sign(&site, &pass);
        let mut holder = Holder::dial(&mut site, &pass);
        assert_eq!(holder.subscribe(&mut site, OWN), "subscribed");
        end(&mut site);
        write(&mut site, false);
        assert_eq!(holder.read(&mut site), [expected], "{case}");
        assert_eq!(holder.subscribe(&mut site, OWN), expected, "{case}");
    }
}

#[test]
fn a_ring_replays_nothing_from_before_since() {
    for (has_since, expected) in [(false, "subscribed event"), (true, "subscribed")] {
        let mut site = site();
        let mut first = Holder::of(&mut site, &[OWN]);
        first.subscribe(&mut site, OWN);
        write(&mut site, false);
        let mut pass = draft(&site, &[OWN]);
        pass.since = has_since.then_some(pass.issued_at);
        let pass = sign(&site, &pass);
        let mut holder = Holder::dial(&mut site, &pass);
        let request = wire::Subscribe {
            resume: first.position,
            ..holder.request(OWN)
        };
        let answer = holder.send(&mut site, &Frame::Subscribe(request));
        assert_eq!(answer.join(" "), expected);
    }
}

fn filters(most: usize) -> impl Strategy<Value = Vec<String>> {
    prop::collection::vec(r"[ab*](/[ab*])?(/\*\*)?|\*\*", 1..=most)
}

/// Every topic of up to four segments. `c` stands for the names that no filter has.
fn topics() -> Vec<String> {
    let mut all = Vec::from(["a", "b", "c", "_s"].map(String::from));
    for at in 0..4 + 12 + 36 {
        all.extend(["a", "b", "c"].map(|segment| format!("{}/{segment}", all[at])));
    }
    all
}

proptest! {
    #[test]
    fn a_holder_gets_no_topic_outside_its_pass_or_its_inviters_term_or_permissions(
        read in filters(4),
        term in filters(4),
        permitted in filters(4),
        wanted in filters(16),
    ) {
        let mut site = site();
        make_inviter(&mut site, &term);
        let inviter = Admission::Nodes([site.id(SITE)].into());
        let stranger = Admission::Nodes([site.id(PAGE)].into());
        set_rules(&mut site, |rules| {
            let rules = rules.may_subscribe(Deployment::realm(), "**", stranger);
            permitted.iter().fold(rules, |rules, filter| {
                rules.may_subscribe(Deployment::realm(), filter, inviter.clone())
            })
        });
        let (mut holder, topics) = (Holder::of(&mut site, &read), topics());
        for filter in wanted.iter().chain(&read) {
            let matched = Vec::from_iter(topics.iter().filter(|name| topic::matches(filter, name)));
            let has_all = |own: &String| matched.iter().all(|name| topic::matches(own, name));
            let is_within = [&read, &term, &permitted].iter().all(|own| own.iter().any(has_all));
            let is_accepted = holder.subscribe(&mut site, filter) == "subscribed";
            prop_assert_eq!(is_accepted, is_within, "{}", filter);
        }
    }
}
