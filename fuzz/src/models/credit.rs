//! Checks credit in both directions (WIRE.md section 9.10).

use std::collections::BTreeMap;

use tidings::wire::{CreditLimits, Frame, Pace};

use crate::harness::peer::LINKS;

/// One subscription on one link.
#[derive(Debug, Default)]
struct Account {
    /// `None` if it needs no credit.
    pace: Option<Pace>,
    limits: CreditLimits,
    used: CreditLimits,
    is_caught_up: bool,
    has_ended: bool,
}

impl Account {
    fn has_credit(&self) -> bool {
        let is_limited = match self.pace {
            Some(Pace::Replay) => !self.is_caught_up,
            pace => pace.is_some(),
        };
        !is_limited || self.used.items < self.limits.items && self.used.bytes < self.limits.bytes
    }
}

/// The subscriptions in one direction of every link.
#[derive(Debug, Default)]
struct Accounts([BTreeMap<u64, Account>; LINKS]);

impl Accounts {
    /// Records a frame of the subscriber.
    fn record_request(&mut self, at: usize, frame: &Frame<'_>) {
        let accounts = &mut self.0[at];
        match frame {
            Frame::Subscribe(request) => {
                accounts.entry(request.id).or_default();
            }
            Frame::SubscribePaced(request) => {
                accounts.entry(request.subscribe.id).or_insert(Account {
                    pace: Some(request.paced),
                    limits: request.limits,
                    ..Account::default()
                });
            }
            Frame::Credit(credit) => {
                if let Some(Account { limits, .. }) = accounts.get_mut(&credit.id) {
                    limits.items = limits.items.max(credit.limits.items);
                    limits.bytes = limits.bytes.max(credit.limits.bytes);
                }
            }
            Frame::Unsubscribe(id) => {
                if let Some(account) = accounts.get_mut(id) {
                    account.has_ended = true;
                }
            }
            _ => {}
        }
    }

    /// Records a frame of the station.
    fn record_answer(&mut self, at: usize, frame: &Frame<'_>) -> Option<()> {
        let accounts = &mut self.0[at];
        match frame {
            Frame::Refused(answer) => accounts.get_mut(&answer.id)?.has_ended = true,
            Frame::CaughtUp(id) => accounts.get_mut(id)?.is_caught_up = true,
            Frame::Event(event) => {
                let used = &mut accounts.get_mut(&event.id)?.used;
                used.items += 1;
                used.bytes += event.publication.len() as u64;
            }
            _ => {}
        }
        Some(())
    }

    /// Picks one of the open subscriptions of a link, counted from the newest.
    fn pick(&self, at: usize, choice: u8) -> Option<(u64, &Account)> {
        let mut open = self.0[at].iter().filter(|(_, account)| !account.has_ended);
        let back = usize::from(choice).checked_rem(open.clone().count())?;
        open.nth_back(back).map(|(id, account)| (*id, account))
    }
}

#[derive(Debug, Default)]
pub struct Credits {
    /// The subscriptions of the peers. Their credit counts from its arrival, even if the machine
    /// reads it later.
    granted: Accounts,
    /// The subscriptions of the machine.
    stated: Accounts,
    /// The most events that the machine may let one subscription have outstanding.
    pub window: Option<u64>,
}

impl Credits {
    /// Records a frame from a peer.
    pub fn arrived(&mut self, at: usize, frame: &Frame<'_>) {
        self.granted.record_request(at, frame);
        self.stated.record_answer(at, frame);
    }

    /// Checks a frame that the machine wrote.
    pub fn wrote(&mut self, at: usize, frame: &Frame<'_>) {
        self.check_answer(at, frame);
        self.check_request(at, frame);
        self.granted.record_answer(at, frame);
        self.stated.record_request(at, frame);
    }

    fn check_answer(&self, at: usize, frame: &Frame<'_>) {
        let accounts = &self.granted.0[at];
        match frame {
            Frame::Event(event) => {
                let Some(account) = accounts.get(&event.id) else {
                    return; // a peer's feed
                };
                assert!(account.has_credit(), "an event without credit: {account:?}");
            }
            Frame::CaughtUp(id) => assert!(
                accounts[id].pace.is_some() && !accounts[id].is_caught_up,
                "`caught_up` was not owed"
            ),
            Frame::Unknown(name) => panic!("the link has no capability for `{name}`"),
            _ => {}
        }
    }

    fn check_request(&self, at: usize, frame: &Frame<'_>) {
        let (limits, used) = match frame {
            Frame::SubscribePaced(request) => (request.limits, 0),
            Frame::Credit(credit) => {
                let (account, new) = (&self.stated.0[at][&credit.id], credit.limits);
                assert!(account.pace.is_some(), "credit without pacing");
                assert!(
                    new.items >= account.limits.items && new.bytes >= account.limits.bytes,
                    "the credit falls to {new:?}: {account:?}"
                );
                (new, account.used.items)
            }
            _ => return,
        };
        assert!(
            self.window.is_none_or(|most| limits.items <= used + most),
            "{limits:?} after {used} events exceeds the reader's queue"
        );
    }

    /// A link ended, and its subscriptions with it.
    pub fn ended(&mut self, at: usize) {
        self.granted.0[at].clear();
        self.stated.0[at].clear();
    }

    /// Picks a subscription of a peer. Returns its id and the credit that it has used.
    pub fn pick_granted(&self, at: usize, choice: u8) -> Option<(u64, CreditLimits)> {
        let (id, account) = self.granted.pick(at, choice)?;
        Some((id, account.used))
    }

    /// Picks a subscription of the machine. Returns its id and the number of its events.
    pub fn pick_stated(&self, at: usize, choice: u8) -> Option<(u64, u64)> {
        let (id, account) = self.stated.pick(at, choice)?;
        Some((id, account.used.items))
    }

    /// The link and the id of each open paced subscription of a peer.
    pub fn paced(&self) -> Vec<(usize, u64)> {
        let links = self.granted.0.iter().enumerate();
        let all = links.flat_map(|(at, accounts)| accounts.iter().map(move |one| (at, one)));
        all.filter(|(_, (_, account))| account.pace.is_some() && !account.has_ended)
            .map(|(at, (id, _))| (at, *id))
            .collect()
    }

    /// Whether a live subscription of a peer has used up its credit. A station may then delay its
    /// answers to publishers (WIRE.md section 9.10).
    pub fn holds_publishers(&self) -> bool {
        let mut accounts = self.granted.0.iter().flat_map(BTreeMap::values);
        accounts.any(|it| it.is_caught_up && !it.has_ended && !it.has_credit())
    }

    /// Checks that unlimited credit has let every paced subscription catch up.
    pub fn balance(&self) {
        for (at, id) in self.paced() {
            let account = &self.granted.0[at][&id];
            assert!(account.is_caught_up, "it never catches up: {account:?}");
        }
    }
}
