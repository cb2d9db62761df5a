//! What the presence of a large realm costs a station, and how long a watcher takes to load it.

use std::time::Instant;

use allocation_counter::measure;
use tidings::crypto::Signer;
use tidings::presence::Status;
use tidings::pump::Machine;
use tidings::record::{RecordDraft, Statement, Term, key_id};
use tidings::{
    AccessRules, Binding, BytesMut, Client, ClientConfig, LinkEvent, LinkId, Seed, Station,
    StationConfig, StationRef,
};
use tidings_benches::fixtures::{after, realm};
use tidings_sim::{entropy, fake_signer};

const MEMBERS: usize = 50_000;

pub(crate) fn presence() {
    let (now, realm_key) = (after(0), fake_signer(0));
    let statements = (0..MEMBERS as u64).flat_map(|number| {
        let node = fake_signer(100 + number).node_id();
        let mut term = Term::new(node);
        term.name = Some(format!("sensor-{number}"));
        [Statement::Member { node }, Statement::Term(term)]
    });
    let records = statements.map(|statement| {
        let draft = RecordDraft::new(realm(), statement, now.wall);
        draft.sign(&realm_key).expect("a valid record")
    });
    let config = StationConfig::new(fake_signer(1)).stored_records(Vec::from_iter(records));
    let config = config.allow_local(true).build().expect("valid settings");
    let mut station = Station::new(config, Seed::new([1; 32]), entropy(1), now);

    // The station builds its table when it learns the realm's key.
    let rules = AccessRules::default().trust(realm(), key_id(&realm_key));
    let bytes = measure(|| assert_eq!(station.set_rules(now, rules), Ok(0))).bytes_current;
    println!("{} bytes per member at the station", bytes / MEMBERS as i64);

    let config = ClientConfig::new(realm_key).station(None);
    let config = config.allow_local(true).build().expect("valid settings");
    let mut client = Client::new(config, Seed::new([2; 32]), entropy(2), now);
    let up = |dialled| LinkEvent::Up {
        dialled,
        binding: Binding::Local,
    };
    let near = client
        .handle_link(now, up(Some(StationRef(0))))
        .expect("a dialled link");
    let far = station.handle_link(now, up(None)).expect("room for a link");

    let (began, mut round_trips, mut bytes) = (Instant::now(), 0, 0);
    let id = client.open_presence(now, realm()).expect("an open client");
    while carry((&mut client, near), (&mut station, far)) > 0 {
        bytes += carry((&mut station, far), (&mut client, near));
        round_trips += 1;
    }
    let (time, view) = (began.elapsed(), client.presence(id).expect("an open view"));
    assert_eq!(
        (view.status(), view.members().count()),
        (Status::Live, MEMBERS)
    );
    println!(
        "{MEMBERS} members load in {time:.2?}, with {round_trips} round trips and {bytes} bytes"
    );
}

/// Passes all output of one end of a link to the other, and returns its length.
fn carry(from: (&mut dyn Machine, LinkId), to: (&mut dyn Machine, LinkId)) -> usize {
    let mut out = Vec::new();
    while let Some(transmit) = from.0.poll_transmit(from.1, &mut out) {
        out.extend(transmit.body());
    }
    from.0.handle_written(after(0), from.1, out.len());
    let mut input = BytesMut::from(&out[..]);
    let intake = to.0.handle_input(after(0), to.1, &mut input);
    assert!(intake.is_ok() && input.is_empty());
    out.len()
}
