//! What a station tells its operator about silent members, and about those that come and go.

use tidings::presence::Absence;
use tidings::wire::capability::{ACTIVITY, PRESENCE, REFUSED_TOPICS, SLOW_LINKS};
use tidings::wire::{Frame, Publish, Route};
use tidings::{ClientConfig, MemberStatus, Now, StationRef, WallMs, tally};

use super::{LOST, ONLINE, REALM_KEY, ROW, Rig, find, node, page};
use crate::common::{Fact, Far, at, client, realm, signer};

const MINUTE: u64 = 60_000;
/// What a row adds to its state if its activity follows, and the length of that without a reason.
const WITH_ACTIVITY: u8 = 128;
const ACTIVITY_LEN: usize = 26;

impl Rig {
    fn member(&self, now: Now) -> MemberStatus {
        self.station.members(now, 0).next().unwrap()
    }

    /// Connects the first member, whose clock is this far ahead.
    fn connect_ahead(&mut self, ahead_ms: u64) -> Far {
        let now = at(self.now);
        let mut far = Far::dial_with(&mut self.station, now, signer(100), SLOW_LINKS);
        let (interval_ms, wall) = (30_000, now.wall.saturating_add(ahead_ms));
        let keepalive = Frame::Keepalive { interval_ms, wall };
        let _open = far.frame(&mut self.station, now, &keepalive).unwrap();
        far
    }

    fn publish(&mut self, far: &mut Far, fact: &Fact<'_>) {
        let publish = Frame::Publish(Publish {
            id: fact.seq,
            route: if fact.one { Route::One } else { Route::All },
            publication: &fact.sign(&signer(100)),
        });
        let _open = (far.frame(&mut self.station, at(self.now), &publish)).unwrap();
    }
}

fn dated(seq: u64, published_at: WallMs) -> Fact<'static> {
    Fact {
        published_at,
        ..Fact::numbered(seq)
    }
}

#[test]
fn only_an_accepted_fact_ends_a_silence() {
    let mut rig = Rig::new(1, 512);
    let (admitted, mut far) = (at(rig.now).wall, rig.connect(0));
    rig.wait(5000);
    let (tally, call) = (tally::topic(node(0)), format!("_call/{}", node(1)));
    for (seq, topic, one) in [(1, &*tally, false), (2, &*call, true)] {
        let fact = Fact {
            topic,
            one,
            ..Fact::numbered(seq)
        };
        rig.publish(&mut far, &fact);
    }
    assert_eq!(rig.member(at(rig.now)).last_refusal, None);
    rig.publish(&mut far, &dated(3, at(10 * MINUTE).wall));
    let member = rig.member(at(9000));
    assert_eq!(
        (member.has_published, member.silent_since),
        (false, admitted)
    );
    assert!(member.last_refusal.is_some());

    rig.publish(&mut far, &Fact::numbered(4));
    let (member, now) = (rig.member(at(9000)), at(rig.now).wall);
    assert_eq!((member.has_published, member.silent_since), (true, now));
}

#[test]
fn a_clock_shows_from_over_a_minute_until_either_side_corrects_it() {
    let mut rig = Rig::new(1, 512);
    let offset = |rig: &Rig| rig.member(at(rig.now)).clock_offset_ms;
    for (ahead_ms, expected) in [(MINUTE + 1, Some(60_001)), (MINUTE, None)] {
        let far = rig.connect_ahead(ahead_ms);
        rig.lose(&far);
        assert_eq!(offset(&rig), expected);
    }

    let mut far = rig.connect_ahead(3 * MINUTE);
    rig.wait(5000);
    rig.publish(&mut far, &dated(1, at(rig.now + 3 * MINUTE).wall));
    assert_eq!(offset(&rig), Some(180_000));
    let corrected = Now::new(at(rig.now).mono, at(rig.now + 3 * MINUTE).wall);
    assert_eq!(rig.member(corrected).clock_offset_ms, None);
    rig.publish(&mut far, &dated(2, at(rig.now).wall));
    assert_eq!(offset(&rig), None);
}

#[test]
fn a_link_that_precedes_the_membership_is_logged_with_its_clock() {
    let mut rig = Rig::new(0, 512);
    let _far = rig.connect_ahead(3 * MINUTE);
    assert_eq!(rig.station.take_member_connections().listed, []);
    for _renewal in 0..2 {
        rig.admit(0, 3_600_000);
    }
    assert_eq!(rig.station.take_member_connections().listed.len(), 1);
    assert_eq!(rig.member(at(rig.now)).clock_offset_ms, Some(180_000));
}

#[test]
fn every_page_of_the_list_has_activity_and_no_page_of_changes() {
    const MEMBERS: u64 = 30;
    let mut rig = Rig::new(MEMBERS, 512);
    let mut watcher = Far::dial_as(&mut rig.station, at(rig.now), signer(REALM_KEY), |link| {
        (link.capabilities, link.max_frame) = (PRESENCE | ACTIVITY, 512);
    });
    let (mut id, mut cursor) = (0, Vec::new());
    let mut read_pages = |rig: &mut Rig| {
        let mut rows = Vec::<u8>::new();
        loop {
            id += 1;
            let request = find(id, &cursor);
            let _open = (watcher.frame(&mut rig.station, at(rig.now), &request)).unwrap();
            rig.wait(1000);
            let bodies = watcher.read(&mut rig.station, at(rig.now));
            let Ok(Frame::Presence(page)) = Frame::decode_with(&bodies[0], PRESENCE) else {
                panic!("no page: {bodies:?}");
            };
            rows.extend(page.rows);
            cursor = page.cursor.into();
            if !page.more {
                return rows.len();
            }
        }
    };
    assert_eq!(
        read_pages(&mut rig),
        MEMBERS as usize * (ROW + ACTIVITY_LEN)
    );
    let _links = Vec::from_iter((0..MEMBERS).map(|number| rig.connect(number)));
    assert_eq!(read_pages(&mut rig), MEMBERS as usize * ROW);
}

/// A row of the first member. Its times are ages in seconds.
fn row(state: u8, fact: (bool, u64), offset_ms: i64, (refused, reason): (u64, &str)) -> Vec<u8> {
    let mut row = [&node(0).as_bytes()[..], &[state + WITH_ACTIVITY], &[0; 9]].concat();
    row.push(fact.0.into());
    row.extend((fact.1 * 1000).to_be_bytes());
    row.extend(offset_ms.to_be_bytes());
    row.extend((refused * 1000).to_be_bytes());
    row.push(reason.len() as u8);
    row.extend(reason.as_bytes());
    row
}

#[test]
fn a_view_takes_each_part_from_the_station_with_the_latest_news() {
    let now = at(100_000);
    let ago = |seconds: u64| now.wall.saturating_sub(seconds * 1000);
    for (facts, expected) in [
        ([(true, 9), (true, 5)], (true, ago(5))),
        ([(true, 9), (false, 5)], (true, ago(9))),
        ([(false, 5), (false, 9)], (false, ago(5))),
    ] {
        let config = ClientConfig::new(signer(REALM_KEY))
            .station(None)
            .station(None);
        let mut client = client(config);
        let mut stations = [0, 1].map(|index| {
            let key = signer(2 + u64::from(index));
            Far::answer_as(&mut client, at(0), key, StationRef(index), |link| {
                link.capabilities = PRESENCE | ACTIVITY
            })
        });
        let id = client.open_presence(now, realm()).unwrap();
        let rows = [
            row(LOST, facts[0], 600_000, (2, "not_permitted")),
            row(ONLINE, facts[1], -90_000, (7, "expired")),
        ];
        for (far, row) in stations.iter_mut().zip(rows) {
            let _open = far.frame(&mut client, now, &page(1, &row)).unwrap();
        }
        let found = client.presence(id).unwrap().activity(node(0)).unwrap();
        assert_eq!((found.has_published, found.silent_since), expected);
        assert_eq!(found.clock_offset_ms, Some(-90_000));
        assert_eq!(found.last_refusal, Some((ago(2), "not_permitted".into())));
    }
}

#[test]
fn a_station_lists_64_changes_of_connections_and_counts_the_others() {
    let mut rig = Rig::new(70, 512);
    let links = Vec::from_iter((0..70).map(|number| rig.connect(number)));
    let (_second_link, _stranger) = (rig.connect(0), rig.connect(70));
    links[..3].iter().for_each(|far| rig.lose(far));
    let changes = rig.station.take_member_connections();
    let listed = Vec::from_iter(changes.listed.iter().map(|it| (it.id, it.end)));
    assert_eq!(listed, Vec::from_iter((0..64).map(|it| (node(it), None))));
    assert_eq!(changes.unlisted, [(None, 6), (Some(Absence::Lost), 2)]);
    assert_eq!(rig.station.take_member_connections(), Default::default());
}

#[test]
fn a_refusal_names_the_start_of_its_topic_only_to_a_watcher_with_that_capability() {
    let mut rig = Rig::new(1, 512);
    let (mut far, topic) = (rig.connect(0), format!("a/{}", "€".repeat(60)));
    let fact = Fact {
        topic: &topic,
        ..dated(1, at(10 * MINUTE).wall)
    };
    rig.publish(&mut far, &fact);
    let named = rig.member(at(rig.now)).refused_topic.unwrap();
    assert_eq!(named, topic[..128]);
    for bit in [0, REFUSED_TOPICS] {
        let now = at(rig.now);
        let mut watcher = Far::dial_as(&mut rig.station, now, signer(REALM_KEY), |link| {
            (link.capabilities, link.max_frame) = (PRESENCE | ACTIVITY | bit, 512);
        });
        let _open = watcher.frame(&mut rig.station, now, &find(1, &[])).unwrap();
        let bodies = watcher.read(&mut rig.station, now);
        let Ok(Frame::Presence(page)) = Frame::decode_with(&bodies[0], PRESENCE) else {
            panic!("no page: {bodies:?}");
        };
        assert_eq!(page.rows.ends_with(named.as_bytes()), bit != 0);
        assert!(!page.more && !page.rows.is_empty());
    }
}
