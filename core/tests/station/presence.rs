//! A station's table of members, its pages and its limits, and a client beside a scripted station.

mod activity;

use std::collections::BTreeMap;

use proptest::prelude::*;
use tidings::code::{CloseReason, SubscribeRefusal};
use tidings::presence::{Absence, Obstacle, Status};
use tidings::record::{RecordDraft, Statement, Subject, Term, key_id};
use tidings::wire::capability::{PRESENCE, RULES, SLOW_LINKS};
use tidings::wire::{FindPresence, Frame, Phase, PresencePage};
use tidings::{
    AccessRules, Admission, ClientConfig, ClientLimits, LinkError, LinkEvent, NodeId, Now, Station,
    StationConfig, StationRef,
};

use crate::common::{
    Fact, Far, at, client, id_of, move_to, probing_station, realm, signer, station,
};

const REALM_KEY: u64 = 1;
/// The length of a row without a name, and the values of its `state`.
const ROW: usize = 42;
const ONLINE: u8 = 1;
const NOT_SEEN: u8 = 2;
const LOST: u8 = 4;

fn node(number: u64) -> NodeId {
    id_of(&signer(100 + number))
}

fn rules() -> AccessRules {
    let rules = AccessRules::default().trust(realm(), key_id(&signer(REALM_KEY)));
    rules.admit(realm(), Admission::Members)
}

fn find(id: u64, cursor: &[u8]) -> Frame<'_> {
    Frame::FindPresence(FindPresence {
        id,
        realm: realm(),
        cursor,
    })
}

fn page(id: u64, rows: &[u8]) -> Frame<'_> {
    Frame::Presence(PresencePage {
        id,
        more: false,
        rows,
        reset: true,
        cursor: b"x",
    })
}

/// A station, and its operator as a watcher that reads the rows itself.
struct Rig {
    station: Station,
    now: u64,
    watcher: Far,
    last_id: u64,
    /// Present while no request is open.
    cursor: Option<Vec<u8>>,
    states: BTreeMap<NodeId, u8>,
    resets: usize,
}

impl Rig {
    fn new(members: u64, max_frame: u32) -> Self {
        let station = station(StationConfig::new(signer(2)).rules(rules()));
        Self::of(station, members, max_frame)
    }

    /// A station that probes at the default interval, and has one member.
    fn probing() -> Self {
        let config = StationConfig::new(signer(2)).rules(rules());
        Self::of(probing_station(config), 1, 512)
    }

    fn of(mut station: Station, members: u64, max_frame: u32) -> Self {
        let watcher = Far::dial_as(&mut station, at(0), signer(REALM_KEY), |link| {
            (link.capabilities, link.max_frame) = (PRESENCE, max_frame);
        });
        let (cursor, states) = (Some(Vec::new()), BTreeMap::new());
        let mut rig = Self {
            station,
            now: 0,
            watcher,
            last_id: 0,
            cursor,
            states,
            resets: 0,
        };
        (0..members).for_each(|number| rig.admit(number, 3_600_000));
        rig
    }

    fn admit(&mut self, number: u64, life_ms: u64) {
        self.state(Statement::Member { node: node(number) }, life_ms);
    }

    fn revoke(&mut self, number: u64) {
        self.state(Statement::Tombstone(Subject::Member(node(number))), 0);
    }

    fn state(&mut self, statement: Statement, life_ms: u64) {
        self.state_ahead(0, statement, life_ms);
    }

    /// Signs and stores a record while the wall clock is this far ahead.
    fn state_ahead(&mut self, ahead_ms: u64, statement: Statement, life_ms: u64) {
        self.wait(1);
        let now = Now::new(at(self.now).mono, at(self.now + ahead_ms).wall);
        let mut draft = RecordDraft::new(realm(), statement, now.wall);
        draft.expires_at = now.wall.saturating_add(life_ms);
        let record = draft.sign(&signer(REALM_KEY)).unwrap();
        self.station.restore_record(now, record.as_bytes()).unwrap();
    }

    fn connect(&mut self, number: u64) -> Far {
        Far::dial_with(
            &mut self.station,
            at(self.now),
            signer(100 + number),
            PRESENCE | RULES,
        )
    }

    fn lose(&mut self, far: &Far) {
        let down = LinkEvent::Down {
            link: far.id,
            reason: CloseReason::Io,
        };
        self.station.handle_link(at(self.now), down).unwrap();
    }

    fn wait(&mut self, millis: u64) {
        self.now += millis;
        move_to(&mut self.station, at(self.now));
    }

    /// Why each member is absent, as the operator sees it.
    fn absences(&self) -> Vec<Option<Absence>> {
        Vec::from_iter(self.station.members(at(self.now), 0).map(|it| it.reason))
    }

    fn ask(&mut self, cursor: &[u8]) {
        self.last_id += 1;
        let request = find(self.last_id, cursor);
        let _open = self
            .watcher
            .frame(&mut self.station, at(self.now), &request)
            .unwrap();
    }

    /// Asks unless a request is open, and returns whether a page has come.
    fn read_page(&mut self) -> bool {
        if let Some(cursor) = self.cursor.take() {
            self.ask(&cursor);
        }
        for body in self.watcher.read(&mut self.station, at(self.now)) {
            let Ok(Frame::Presence(page)) = Frame::decode_with(&body, PRESENCE) else {
                panic!("no page: {body:?}");
            };
            if page.reset {
                self.resets += 1;
                self.states.clear();
            }
            for row in page.rows.chunks(ROW) {
                let node = NodeId::new(row[..32].try_into().unwrap());
                match row[32] {
                    0 => self.states.remove(&node),
                    state => self.states.insert(node, state),
                };
            }
            assert_eq!(self.cursor.replace(page.cursor.into()), None);
        }
        self.cursor.is_some()
    }

    fn catch_up(&mut self) {
        while self.read_page() {}
        self.wait(1000);
        while self.read_page() {}
    }

    fn refusals(&mut self) -> Vec<SubscribeRefusal> {
        let bodies = self.watcher.read(&mut self.station, at(self.now));
        let reasons = bodies
            .iter()
            .filter_map(|body| match Frame::decode_with(body, PRESENCE) {
                Ok(Frame::Refused(refused)) => Some(refused.reason),
                _ => None,
            });
        reasons.collect()
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn small_pages_add_up_to_the_members_whatever_changes_between_them(
        steps in prop::collection::vec((0..6, 0..30_u64), 0..120),
    ) {
        let mut rig = Rig::new(25, 512);
        let mut model = BTreeMap::from_iter((0..25).map(|number| (node(number), NOT_SEEN)));
        let mut links = BTreeMap::<u64, Vec<Far>>::new();
        for (kind, number) in steps {
            let (member, links) = (node(number), links.entry(number).or_default());
            match kind {
                0 => {
                    rig.admit(number, 3_600_000);
                    model.entry(member).or_insert(NOT_SEEN);
                }
                1 => {
                    rig.revoke(number);
                    model.remove(&member);
                }
                2 => links.push(rig.connect(number)),
                3 => links.pop().iter().for_each(|far| rig.lose(far)),
                4 => rig.wait(number * 20),
                _ => _ = rig.read_page(),
            }
            match model.get_mut(&member) {
                Some(state) if !links.is_empty() => *state = ONLINE,
                Some(state) if *state == ONLINE => *state = LOST,
                _ => {}
            }
        }
        rig.catch_up();
        prop_assert_eq!((rig.states, rig.resets), (model, 1));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn an_own_topic_belongs_to_the_only_present_holder_of_its_name(
        steps in prop::collection::vec((0..6, 0..3_usize), 0..40),
    ) {
        let mut rig = Rig::new(0, 512);
        let own = rules().may_subscribe(realm(), "*", Admission::Own);
        rig.station.set_rules(at(rig.now), own).unwrap();
        let mut links = [0, 1, 2].map(|number| rig.connect(number));
        let (mut names, mut ends) = ([None; 3], [0; 3]);
        for (id, (kind, index)) in (1..).zip(steps) {
            let number = index as u64;
            match kind {
                0 | 1 => {
                    let life_ms = [5000, 3_600_000][kind as usize];
                    rig.admit(number, life_ms);
                    ends[index] = rig.now + life_ms;
                }
                2 => {
                    rig.revoke(number);
                    ends[index] = 0;
                }
                3 | 4 => {
                    names[index] = Some(if kind == 3 { "pump" } else { "valve" });
                    let mut term = Term::new(node(number));
                    term.name = names[index].map(String::from);
                    rig.state(Statement::Term(term), 3_600_000);
                }
                _ => rig.wait(5000),
            }
            let holds = |index: &usize| names[*index] == Some("pump") && rig.now < ends[*index];
            let holders = Vec::from_iter((0..3).filter(holds));
            for (index, far) in links.iter_mut().enumerate() {
                let now = at(rig.now);
                let _open = far.subscribe(&mut rig.station, now, id, "pump").unwrap();
                let is_accepted = far.read(&mut rig.station, now).iter().any(|body| {
                    matches!(Frame::decode(body, Phase::Established), Ok(Frame::Subscribed(_)))
                });
                prop_assert_eq!(is_accepted, holders == [index]);
                let _open = far.frame(&mut rig.station, now, &Frame::Unsubscribe(id)).unwrap();
            }
        }
    }
}

#[test]
fn changes_come_at_most_once_a_second() {
    let mut rig = Rig::new(50, 65_536);
    rig.catch_up();
    let mut pages = 0;
    for number in 0..50 {
        rig.connect(number);
        rig.wait(99);
        pages += usize::from(rig.read_page());
    }
    assert_eq!(pages, 5);
}

#[test]
fn a_renewal_is_no_change_but_an_expiry_is() {
    let mut rig = Rig::new(0, 512);
    rig.admit(0, 5000);
    rig.catch_up();
    rig.admit(0, 10_000);
    rig.wait(9999);
    assert!(!rig.read_page());
    assert_eq!(rig.states.len(), 1);
    rig.catch_up();
    assert_eq!(rig.states.len(), 0);
}

#[test]
fn a_membership_from_a_clock_that_was_ahead_is_listed_once_it_is_valid() {
    let mut rig = Rig::new(0, 512);
    rig.state_ahead(600_000, Statement::Member { node: node(0) }, 3_600_000);
    let _guest = rig.connect(0);
    // A record may be dated five minutes ahead.
    rig.wait(299_999);
    assert_eq!(rig.absences(), []);
    rig.wait(1);
    assert_eq!(rig.absences(), [None]);
}

/// The bounds are those of `presence.md`. A node states 90 s after a transfer has stalled.
#[test]
fn a_dead_member_times_out_within_the_documented_time() {
    // The node's interval, how long the network still takes output, and the longest time.
    for (interval_s, takes_output_s, bound_s) in [
        (30, 999, 90),
        (30, 0, 120),
        (30, 45, 150),
        (90, 999, 270),
        (90, 135, 270),
    ] {
        let mut rig = Rig::probing();
        let mut far = Far::dial_with(&mut rig.station, at(rig.now), signer(100), SLOW_LINKS);
        let keepalive = Frame::Keepalive {
            interval_ms: 1000 * interval_s,
            wall: at(rig.now).wall,
        };
        let _open = far
            .frame(&mut rig.station, at(rig.now), &keepalive)
            .unwrap();
        // The node answers the first probe, and dies.
        rig.wait(30_000);
        far.read(&mut rig.station, at(rig.now));
        far.answers = false;
        for second in 0..bound_s {
            assert_eq!(rig.absences(), [None], "{interval_s} {takes_output_s}");
            if second < takes_output_s {
                far.read(&mut rig.station, at(rig.now));
            }
            rig.wait(1000);
        }
        assert_eq!(rig.absences(), [Some(Absence::TimedOut)]);
    }
}

#[test]
fn a_member_that_writes_without_reading_is_dropped() {
    let mut rig = Rig::probing();
    let mut far = rig.connect(0);
    while rig.absences() == [None] {
        let _open = (far.frame(&mut rig.station, at(rig.now), &Frame::Ping(&[0; 16]))).unwrap();
        rig.wait(20_000);
    }
    assert_eq!(rig.absences(), [Some(Absence::Dropped)]);
}

#[test]
fn a_stalled_watcher_gets_nothing_and_later_a_new_list() {
    let mut rig = Rig::new(4100, 65_536);
    rig.catch_up();
    rig.revoke(0);
    rig.wait(1000);
    assert!(rig.read_page());
    (1..4099).for_each(|number| rig.revoke(number));
    assert!(rig.watcher.read(&mut rig.station, at(rig.now)).is_empty());
    rig.catch_up();
    assert_eq!(
        (rig.states, rig.resets),
        ([(node(4099), NOT_SEEN)].into(), 2)
    );
}

#[test]
fn a_watcher_that_asks_without_reading_gets_few_pages() {
    let mut rig = Rig::new(1000, 65_536);
    (0..20).for_each(|_| rig.ask(&[]));
    // Two pages fill the link's queue, and the station holds the next 16 requests.
    assert_eq!(rig.refusals(), [SubscribeRefusal::TooManySubscriptions; 2]);
}

#[test]
fn a_cursor_that_the_station_never_gave_begins_a_new_list() {
    for cursor in [vec![7], vec![0xff; 17], vec![0xff; 32]] {
        let mut rig = Rig::new(3, 512);
        rig.cursor = Some(cursor);
        rig.catch_up();
        assert_eq!((rig.states.len(), rig.resets), (3, 1));
    }
}

#[test]
fn removing_the_rule_refuses_a_held_request() {
    let mut rig = Rig::new(1, 512);
    rig.station
        .set_rules(at(rig.now), rules().presence(realm(), Admission::Members))
        .unwrap();
    rig.watcher = rig.connect(0);
    rig.catch_up();
    rig.station.set_rules(at(rig.now), rules()).unwrap();
    assert_eq!(rig.refusals(), [SubscribeRefusal::NotPermitted]);
}

#[test]
fn the_operator_sees_the_last_address_and_refusal_of_an_absent_member() {
    let mut rig = Rig::new(3, 512);
    let (mut far, address) = (rig.connect(1), "192.0.2.7:4000".parse().unwrap());
    let now = at(rig.now);
    rig.station.set_link_address(far.id, address);
    let _open = far.frame(&mut rig.station, now, &find(1, &[])).unwrap();
    rig.lose(&far);
    let all = Vec::from_iter(rig.station.members(at(5000), 0));
    let member = &all[1];
    assert_eq!(
        (member.id, member.links, member.since),
        (node(1), 0, now.wall)
    );
    assert_eq!(
        (member.reason, member.address),
        (Some(Absence::Lost), Some(address))
    );
    assert_eq!(member.last_refusal, Some((now.wall, "not_permitted")));
    assert_eq!(
        Vec::from_iter(rig.station.members(at(5000), member.place)),
        all[1..]
    );
}

#[test]
fn the_operator_sees_the_lag_of_a_member() {
    let mut rig = Rig::new(2, 512);
    let (mut reader, mut writer, now) = (rig.connect(0), rig.connect(1), at(rig.now));
    let _open = reader.subscribe(&mut rig.station, now, 1, "**").unwrap();
    reader.read(&mut rig.station, now);
    for seq in 1..=3 {
        let fact = Fact::numbered(seq).sign(&signer(101));
        let _open = writer.publish(&mut rig.station, now, seq, &fact).unwrap();
    }
    let lags = |station: &Station| Vec::from_iter(station.members(now, 0).map(|it| it.lag));
    assert_eq!(lags(&rig.station), [3, 0]);
    reader.read(&mut rig.station, now);
    assert_eq!(lags(&rig.station), [0, 0]);
}

#[test]
fn own_is_valid_only_in_a_permission_with_a_wildcard() {
    for (rules, setting) in [
        (rules().admit(realm(), Admission::Own), "admit"),
        (rules().presence(realm(), Admission::Own), "presence"),
        (rules().admit(realm(), Admission::Name("a".into())), "admit"),
        (
            rules().may_publish(realm(), "a/*", Admission::Name("a/b".into())),
            "may_publish",
        ),
        (
            AccessRules::default().may_publish(realm(), "a/*", Admission::Name("a".into())),
            "trust",
        ),
        (
            rules().may_publish(realm(), "a/**", Admission::Own),
            "may_publish",
        ),
        (
            AccessRules::default().may_publish(realm(), "a/*", Admission::Own),
            "trust",
        ),
    ] {
        assert_eq!(rules.check().unwrap_err().setting, setting);
    }
}

#[test]
fn a_frame_from_the_wrong_side_or_with_a_wrong_id_ends_the_link() {
    let mut rig = Rig::new(1, 512);
    rig.ask(&[]);
    let again = rig.watcher.frame(&mut rig.station, at(1), &find(1, &[]));
    assert_eq!(again, Err(LinkError::IdReused));
    let from_node = rig.connect(0).frame(&mut rig.station, at(1), &page(1, &[]));
    assert_eq!(from_node, Err(LinkError::UnknownId));
    for (frame, error) in [
        (find(1, &[]), LinkError::UnexpectedFrame),
        (page(1, &[]), LinkError::UnknownId),
    ] {
        let mut client = client(ClientConfig::new(signer(3)).station(None));
        let mut far = Far::answer_as(&mut client, at(0), signer(2), StationRef(0), |link| {
            link.capabilities = PRESENCE
        });
        assert_eq!(far.frame(&mut client, at(0), &frame), Err(error));
    }
}

#[test]
fn a_view_names_an_old_station_and_a_list_beyond_its_limit() {
    let rows =
        (0..65).flat_map(|number| [&node(number).as_bytes()[..], &[ONLINE], &[0; 9]].concat());
    let rows = Vec::from_iter(rows);
    for (bits, obstacle) in [
        (0, Obstacle::NotSupported),
        (PRESENCE, Obstacle::TooManyMembers),
    ] {
        let mut limits = ClientLimits::default();
        limits.lanes = 64;
        let mut client = client(ClientConfig::new(signer(3)).station(None).limits(limits));
        let mut far = Far::answer_as(&mut client, at(0), signer(2), StationRef(0), |link| {
            link.capabilities = bits
        });
        let id = client.open_presence(at(0), realm()).unwrap();
        assert_eq!(far.read(&mut client, at(0)).is_empty(), bits == 0);
        let _open = far.frame(&mut client, at(0), &page(1, &rows)).unwrap();
        let view = client.presence(id).unwrap();
        assert_eq!(
            (view.status(), view.obstacle()),
            (Status::Refused, Some(obstacle))
        );
    }
}
