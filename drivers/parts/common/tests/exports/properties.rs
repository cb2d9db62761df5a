//! Honest lives pass in any order, and no part of an export proves more than it holds.

use std::collections::BTreeSet;

use proptest::prelude::*;
use tidings::record::Record;
use tidings::tally::{Checker, Demand, Fate, Proof, Range, Received};
use tidings::{NodeId, WallMs, topic};
use tidings_json::{Verifier, VerifyError};

use crate::life::*;

#[derive(Clone, Copy, Debug)]
enum Event {
    Send,
    Tally,
    Restart,
    Redeploy { is_clean: bool },
    Replica,
    ReplaceKey { is_clean: bool },
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => Just(Event::Send),
        1 => Just(Event::Tally),
        1 => Just(Event::Restart),
        1 => any::<bool>().prop_map(|is_clean| Event::Redeploy { is_clean }),
        1 => Just(Event::Replica),
        1 => any::<bool>().prop_map(|is_clean| Event::ReplaceKey { is_clean }),
    ]
}

/// One application, and what its operator tells the auditor.
struct Application {
    life: Life,
    /// The first one has the events. The others are its replicas.
    outboxes: Vec<Outbox>,
    terms: Vec<Record>,
    /// The times at which a key gave up an outbox, or had several.
    changes: Vec<(u8, WallMs)>,
}

impl Application {
    fn new() -> Self {
        let mut new = Self {
            life: Life::new(),
            outboxes: Vec::new(),
            terms: Vec::new(),
            changes: Vec::new(),
        };
        new.start(1);
        new
    }

    fn start(&mut self, seed: u8) {
        let mut outbox = self.life.outbox(seed);
        self.life.open(&mut outbox, "demo/a");
        self.outboxes.push(outbox);
    }

    fn stop(&mut self, is_clean: bool) {
        for mut outbox in self.outboxes.drain(..).filter(|_| is_clean) {
            self.life.close(&mut outbox);
        }
    }

    fn seed(&self) -> u8 {
        1 + self.terms.len() as u8
    }

    fn apply(&mut self, event: Event) {
        let (seed, mut is_change) = (self.seed(), self.outboxes.len() > 1);
        match event {
            Event::Send => self
                .outboxes
                .iter_mut()
                .for_each(|it| self.life.send(it, 1)),
            Event::Tally => self.outboxes.iter_mut().for_each(|it| self.life.tally(it)),
            Event::Restart => {
                self.life.close(&mut self.outboxes[0]);
                self.life.wait(DAY);
                self.life.open(&mut self.outboxes[0], "demo/b");
                self.outboxes[1..]
                    .iter_mut()
                    .for_each(|it| self.life.tally(it));
            }
            Event::Redeploy { is_clean } => {
                self.stop(is_clean);
                self.start(seed);
                is_change = true;
            }
            Event::Replica => {
                self.start(seed);
                is_change = true;
            }
            Event::ReplaceKey { is_clean } => {
                self.stop(is_clean);
                let left = self.life.wait(MINUTE);
                self.terms.push(term(seed, &[START, left], left));
                self.start(seed + 1);
                is_change |= !is_clean;
            }
        }
        self.changes
            .extend(is_change.then_some((seed, self.life.now)));
    }

    /// The flags that `docs/audit.md` gives for the time from `from` on.
    fn flags(&self, from: Option<WallMs>, until: WallMs) -> Verifier {
        let verifier = demanding(
            "**",
            Demand {
                from,
                until: Some(until),
            },
        );
        let verifier = (1..=self.seed()).map(id).fold(verifier, Verifier::require);
        let changes = self.changes.iter().filter(|(_, at)| Some(*at) > from);
        changes
            .map(|(seed, _)| id(*seed))
            .fold(verifier, Verifier::new_outbox)
    }
}

fn demanding(filter: &str, demand: Demand) -> Verifier {
    let verifier = demand
        .from
        .into_iter()
        .fold(complete().complete(filter), Verifier::complete_from);
    demand
        .until
        .into_iter()
        .fold(verifier, Verifier::complete_until)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(ProptestConfig::default().cases / 4))]

    /// A month without events is a quiet one.
    #[test]
    fn each_month_of_an_honest_life_passes_with_the_one_before_in_any_order(
        months in prop::collection::vec(prop::collection::vec(event(), 0..6), 1..5),
        order in prop::collection::vec(any::<u32>(), 64),
    ) {
        let (mut app, mut from, mut starts) = (Application::new(), None, [0, 0]);
        for events in months {
            events.into_iter().for_each(|event| app.apply(event));
            app.apply(Event::Tally);
            let until = app.life.wait(30 * DAY);
            app.apply(Event::Tally);
            // The file ends with facts that the next one will list.
            app.apply(Event::Send);
            for (start, from) in [(0, None), (starts[0], from)] {
                let check = |text: String| {
                    let report = verify_online(app.flags(from, until), &text, &app.terms);
                    report.map(|it| (it.proofs, it.facts, it.remarks))
                };
                let lines = &app.life.lines[start..];
                let mut shuffled = Vec::from_iter(order.iter().cycle().zip(lines));
                shuffled.sort_by_key(|(place, _)| **place);
                let shuffled = text(shuffled.into_iter().map(|(_, line)| line));
                prop_assert_eq!(check(shuffled)?, check(text(lines))?);
            }
            (from, starts) = (Some(until), [starts[1], app.life.lines.len()]);
        }
    }
}

/// The lines that remain of an export.
pub(crate) struct Part<'a>(pub(crate) Vec<&'a Line>);

impl Part<'_> {
    fn facts(&self) -> impl Iterator<Item = (&Line, &Range)> {
        self.0.iter().filter_map(|line| match &line.content {
            Content::Fact(range) => Some((*line, range)),
            Content::Tally(_) => None,
        })
    }

    /// A live reader refuses every hole, and gives all tallies to one checker in their order.
    pub(crate) fn passes_live(&self, filter: &str, demand: Demand) -> bool {
        let mut checker = Checker::new(filter, 100);
        for line in &self.0 {
            if let Content::Tally(signed) = &line.content {
                checker.handle_tally(signed, self);
            }
        }
        checker.review(true, None);
        let mut notices = Vec::from_iter(std::iter::from_fn(|| checker.poll(self)));
        checker.judge(&demand, &[], self);
        notices.extend(checker.poll(self));
        let has_hole = self.facts().any(|(line, low)| {
            let same = self.facts().filter(|(_, it)| it.epoch == low.epoch);
            let last = same.map(|(_, it)| it.last).max().unwrap();
            self.lacking(
                line.publisher,
                &Range {
                    last,
                    ..low.clone()
                },
            )
            .is_some()
        });
        !self.0.is_empty() && !has_hole && !notices.iter().any(|it| it.is_loss())
    }

    /// The outbox whose tally ends a proof.
    fn outbox_of(&self, proof: &Proof) -> WallMs {
        self.0
            .iter()
            .find(|line| line.date == proof.until)
            .unwrap()
            .outbox
    }
}

impl Received for Part<'_> {
    fn lacking(&self, _: NodeId, range: &Range) -> Option<(u64, u64)> {
        let has = |seq| {
            self.facts()
                .any(|(_, it)| (it.epoch, it.first) == (range.epoch, seq))
        };
        (range.first..=range.last)
            .find(|seq| !has(*seq))
            .map(|seq| (seq, seq))
    }

    fn fate(&self, _: NodeId, _: &Range) -> Fate {
        Fate::Missing
    }

    fn publishers(&self) -> Vec<NodeId> {
        self.facts().map(|(line, _)| line.publisher).collect()
    }
}

/// Tries every subset of a life's lines. `from` is the index of the line at whose date some demands
/// start. Returns the outboxes of which a newly passing subset lacks a demanded fact.
fn try_subsets(events: &[Event], from: usize) -> BTreeSet<WallMs> {
    let mut app = Application::new();
    events.iter().for_each(|event| app.apply(*event));
    let until = Some(app.life.wait(1));
    app.stop(true);
    let (lines, mut newly_hidden, mut proved) = (&app.life.lines, BTreeSet::new(), 0);
    let from = Some(lines[from].date);
    for subset in 0..1_u32 << lines.len() {
        let [kept, removed] = [1, 0].map(|bit| {
            let chosen = (0..lines.len()).filter(|at| subset >> at & 1 == bit);
            Part(chosen.map(|at| &lines[at]).collect())
        });
        for (filter, from) in [("demo/a", None), ("**", from)] {
            let (demand, file) = (Demand { from, until }, text(kept.0.iter().copied()));
            let keys = (1..=app.seed()).map(id);
            let verifier = keys.fold(demanding(filter, demand), Verifier::require);
            let (passes, proofs) = match verify_online(verifier, &file, &app.terms) {
                Ok(report) => (true, report.proofs),
                Err(VerifyError::Incomplete { proofs, .. }) => (false, proofs),
                Err(_) => continue,
            };
            let is_proved = |line: &Line| {
                let mut own = proofs.iter().filter(|it| kept.outbox_of(it) == line.outbox);
                own.any(|proof| proof.from < Some(line.date) && line.date < proof.until)
            };
            proved += kept.facts().filter(|(line, _)| is_proved(line)).count();
            for (line, _) in removed
                .facts()
                .filter(|(_, it)| topic::matches(filter, &it.topic))
            {
                assert!(!is_proved(line), "{subset:b} on {filter}: {proofs:?}");
                let is_demanded = Some(line.date) > from;
                if passes && is_demanded && !kept.passes_live(filter, demand) {
                    newly_hidden.insert(line.outbox);
                }
            }
        }
    }
    assert!(proved > 50, "the subsets prove only {proved} facts");
    newly_hidden
}

#[test]
fn no_subset_is_proved_or_newly_passes_without_a_demanded_fact() {
    use Event::*;
    for (events, from) in [
        (&[Send, Send, Send, Restart, Send][..], 4),
        (&[Send, Tally, Send, Redeploy { is_clean: true }, Send], 2),
        (&[Send, Redeploy { is_clean: false }, Send, Tally, Send], 2),
        (
            &[Send, Restart, Send, ReplaceKey { is_clean: true }, Send],
            2,
        ),
        (&[Send, Replica, Send, Tally], 0),
    ] {
        assert_eq!(try_subsets(events, from), BTreeSet::new(), "{events:?}");
    }
}

/// Such a file equals the export of an honest redeploy, which must pass.
#[test]
fn a_replica_can_be_cut_back_to_before_the_demanded_time_but_is_never_called_complete() {
    assert_eq!(
        try_subsets(&[Event::Replica, Event::Tally, Event::Send], 3).len(),
        2
    );
}
