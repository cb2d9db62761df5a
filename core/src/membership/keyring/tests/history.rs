//! Keys that have ended, for the facts of history.

use super::*;

const LATER: u64 = 3 * MAX_ROTATION_MS;

fn of_period(n: u64) -> Wanted {
    Wanted {
        id: id(n),
        published_at: Some(WallMs::new(START + n * R)),
    }
}

/// A member that has joined three days after the start.
fn late_member(periods: usize) -> Small {
    let mut keyring = keyring(periods, 8);
    keyring.join(at(LATER));
    asks(&mut keyring);
    let from = WallMs::new(START + LATER);
    let current = KeyPeriod::new(*b"current!", [0; 32], from, from.saturating_add(R));
    give(&mut keyring, at(LATER), &[current]);
    keyring
}

fn find(keyring: &mut Small, ms: u64, wanted: Wanted) -> Result<(), Option<UnopenedReason>> {
    match keyring.find(at(ms), wanted, &who(1)) {
        KeyLookup::Held { .. } => Ok(()),
        KeyLookup::Waiting => Err(None),
        KeyLookup::Unopened(reason) => Err(Some(reason)),
    }
}

/// Requests a key, and answers with `period`.
fn answer(keyring: &mut Small, wanted: Wanted, period: KeyPeriod) -> Result<(), KeysFault> {
    let which = KeySelector::One(wanted.id);
    assert_eq!(find(keyring, LATER, wanted), Err(None));
    assert_eq!(asks(keyring), [which]);
    assert_eq!(keyring.published_at(which), wanted.published_at);
    keyring.handle_keys(at(LATER), which, SealPolicy::Preferred, &[period])
}

fn refuse(keyring: &mut Small, wanted: Wanted) {
    assert_eq!(find(keyring, LATER, wanted), Err(None));
    let (which, unknown) = (asks(keyring)[0], UnopenedReason::UnknownPeriod);
    assert_eq!(keyring.handle_refusal(at(LATER), which, unknown), Ok(()));
    assert_eq!(find(keyring, LATER, wanted), Err(Some(unknown)));
}

#[test]
fn a_replay_opens_more_periods_than_the_table_holds() {
    let mut keyring = late_member(3);
    for n in 0..200 {
        assert_eq!(answer(&mut keyring, of_period(n), period(n)), Ok(()));
        assert_eq!(find(&mut keyring, LATER, of_period(n)), Ok(()));
    }
    assert_eq!(seals(&mut keyring, at(LATER)), Ok(*b"current!"));
}

#[test]
fn an_ended_key_opens_no_live_fact() {
    let mut keyring = late_member(3);
    assert_eq!(answer(&mut keyring, of_period(0), period(0)), Ok(()));
    // The second round finds the subkey in the cache.
    for _ in 0..2 {
        let live = opens(&mut keyring, at(LATER), 0);
        assert_eq!(live, Err(Some(UnopenedReason::PeriodExpired)));
        assert_eq!(find(&mut keyring, LATER, of_period(0)), Ok(()));
    }
}

#[test]
fn an_ended_key_is_wiped_after_a_minute_and_requested_again() {
    let mut keyring = late_member(3);
    assert_eq!(answer(&mut keyring, of_period(0), period(0)), Ok(()));
    assert_eq!(keyring.poll_timeout(), Some(at(LATER + 60_000).mono));
    assert_eq!(find(&mut keyring, LATER + 60_000, of_period(0)), Err(None));
    assert!(keyring.len() == 1 && keyring.periods.is_wiped());
}

#[test]
fn the_period_must_have_been_valid_at_the_publication() {
    let wanted = Wanted {
        id: id(0),
        ..of_period(100)
    };
    let answered = answer(&mut late_member(3), wanted, period(0));
    assert_eq!(answered, Err(KeysFault::NotNow));
}

#[test]
fn periods_of_a_lost_secret_do_not_block_later_ones() {
    let mut keyring = late_member(3);
    (0..50).for_each(|n| refuse(&mut keyring, of_period(n)));
    assert_eq!(answer(&mut keyring, of_period(50), period(50)), Ok(()));
}

#[test]
fn a_refusal_for_a_live_fact_does_not_apply_to_history() {
    let mut keyring = late_member(3);
    refuse(&mut keyring, Wanted::now(id(0)));
    assert_eq!(answer(&mut keyring, of_period(0), period(0)), Ok(()));
}

#[test]
fn history_evicts_no_live_key() {
    let mut keyring = late_member(1);
    assert_eq!(answer(&mut keyring, of_period(0), period(0)), Ok(()));
    let found = find(&mut keyring, LATER, of_period(0));
    assert_eq!(found, Err(Some(UnopenedReason::PeriodExpired)));
    assert_eq!(seals(&mut keyring, at(LATER)), Ok(*b"current!"));
}
