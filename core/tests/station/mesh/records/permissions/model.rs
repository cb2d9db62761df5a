//! Compares a station with a model that expands every filter into the topics that it matches.

use std::collections::{BTreeMap, BTreeSet};

use tidings::{Rng, Seed, Station};

use super::*;

/// The first node is a gateway.
const NODES: [usize; 3] = [1, 2, 3];
const SEEDS: u8 = 60;
const STEPS: u64 = 60;

type Rule = (String, Admission);

/// Every topic of up to four segments. No filter is that long or names `z`.
fn topics(filter: &str) -> BTreeSet<String> {
    let names = |prefix: &String| ["a", "b", "z"].map(|name| format!("{prefix}/{name}"));
    let mut found = vec![String::new()];
    for (depth, segment) in filter.split('/').enumerate() {
        found = match segment {
            "*" => found.iter().flat_map(names).collect(),
            "**" => {
                let longer = |all: &Vec<String>| Some(all.iter().flat_map(names).collect());
                let levels = std::iter::successors(Some(found), longer);
                levels.skip(1).take(4 - depth).flatten().collect()
            }
            name => found.iter().map(|at| format!("{at}/{name}")).collect(),
        };
    }
    found.iter().map(|topic| topic[1..].to_owned()).collect()
}

fn pick<T: Clone>(rng: &mut Rng, from: &[T]) -> T {
    from[rng.below(from.len() as u64) as usize].clone()
}

fn name(rng: &mut Rng, middle: &[&str], last: &[&str]) -> String {
    let mut segments: Vec<_> = (0..rng.below(3)).map(|_| pick(rng, middle)).collect();
    segments.push(pick(rng, last));
    segments.join("/")
}

fn filter(rng: &mut Rng) -> String {
    name(rng, &["a", "b", "*"], &["a", "*", "**", "**"])
}

#[derive(Clone, Debug, Default)]
struct Rules {
    admit: Admission,
    publish: Vec<Rule>,
    subscribe: Vec<Rule>,
    sealed: Vec<String>,
}

impl Rules {
    fn random(rng: &mut Rng) -> Self {
        let (open, nobody) = (Admission::Open, Admission::Nodes([].into()));
        let all = [
            open.clone(),
            Admission::Members,
            acme(),
            only(1),
            only(2),
            nobody,
        ];
        let mut list = || -> Vec<Rule> {
            let count = rng.below(4);
            (0..count).map(|_| (filter(rng), pick(rng, &all))).collect()
        };
        Self {
            publish: list(),
            subscribe: list(),
            admit: pick(rng, &[open.clone(), open, Admission::Members]),
            sealed: (0..rng.below(2)).map(|_| filter(rng)).collect(),
        }
    }

    fn build(&self) -> AccessRules {
        let mut rules = trust().admit(realm(), self.admit.clone());
        for (filter, who) in &self.publish {
            rules = rules.may_publish(realm(), filter, who.clone());
        }
        for (filter, who) in &self.subscribe {
            rules = rules.may_subscribe(realm(), filter, who.clone());
        }
        let sealed = self.sealed.iter();
        sealed.fold(rules, |rules, filter| rules.sealed(realm(), filter))
    }

    /// Whether one rule overrides the restriction that another seems to make.
    fn is_mistaken(&self) -> bool {
        let nobody = Admission::Nodes([].into());
        let is_all = |who: &Admission| [&Admission::Open, &self.admit].contains(&who);
        let overrides = |(wide, to): &Rule, (narrow, who): &Rule| match *who == nobody {
            true => *to != nobody && !topics(wide).is_disjoint(&topics(narrow)),
            false => is_all(to) && !is_all(who) && topics(narrow).is_subset(&topics(wide)),
        };
        [&self.publish, &self.subscribe]
            .iter()
            .any(|list| list.iter().any(|a| list.iter().any(|b| overrides(a, b))))
    }
}

#[derive(Debug, Default)]
struct Model {
    rules: Rules,
    members: BTreeSet<usize>,
    /// The key that the directory names, and each key's delegates.
    org_key: Option<u64>,
    delegates: BTreeSet<(u64, usize)>,
    /// The node and the filter of each subscription.
    subscriptions: BTreeMap<u64, (usize, String)>,
}

impl Model {
    fn is_among(&self, who: &Admission, node: usize) -> bool {
        match who {
            Admission::Members => self.members.contains(&node),
            Admission::Org(_) => self.delegates.contains(&(self.org_key.unwrap_or(0), node)),
            Admission::Nodes(nodes) => nodes.contains(&id(node)),
            _ => true,
        }
    }

    fn refusal(&self, list: &[Rule], node: usize, name: &str) -> Option<&'static str> {
        let allows = |(filter, who): &Rule| {
            self.is_among(who, node) && topics(name).is_subset(&topics(filter))
        };
        if !self.is_among(&self.rules.admit, node) {
            return Some("not_allowed");
        }
        (!list.is_empty() && !list.iter().any(allows)).then_some("not_permitted")
    }

    fn publish_refusal(
        &self,
        sender: usize,
        publisher: usize,
        topic: &str,
    ) -> Option<&'static str> {
        let mut sealed = self.rules.sealed.iter();
        let needs_seal = sealed.any(|filter| topics(filter).contains(topic));
        self.refusal(&[], sender, topic)
            .or_else(|| self.refusal(&self.rules.publish, publisher, topic))
            .or_else(|| needs_seal.then_some("not_sealed"))
    }
}

struct Run {
    rng: Rng,
    station: Station,
    nodes: BTreeMap<usize, Far>,
    model: Model,
    /// The frames that each node must get in this step.
    expected: Vec<(usize, String)>,
}

impl Run {
    fn new(seed: u8) -> Self {
        let mut station = station(member(0, 1).rules(trust()).gateway(id(NODES[0])));
        let dial = |node| {
            let far = Far::dial_with(
                &mut station,
                at(0),
                signer(node as u64),
                capability::RULES | capability::RECORDS,
            );
            (node, far)
        };
        Self {
            rng: Seed::new([seed; 32]).fork("permissions"),
            nodes: NODES.map(dial).into(),
            station,
            model: Model::default(),
            expected: Vec::new(),
        }
    }

    fn change_rules(&mut self, step: u64) {
        let rules = Rules::random(&mut self.rng);
        let result = self.station.set_rules(at(step), rules.build());
        assert_eq!(result.is_err(), rules.is_mistaken(), "{rules:?}");
        if result.is_ok() {
            self.model.rules = rules;
        }
    }

    fn change_record(&mut self, step: u64) {
        let (rng, model) = (&mut self.rng, &mut self.model);
        let (node, org_key) = (pick(rng, &NODES), pick(rng, &[ORG_KEY, ORG_KEY, OTHER_KEY]));
        let is_granted = rng.below(4) > 0;
        let (key, statement) = match rng.below(4) {
            0 => {
                model.org_key = is_granted.then_some(org_key);
                (REALM_KEY, directory(org_key))
            }
            1 => {
                model.delegates.remove(&(org_key, node));
                model
                    .delegates
                    .extend(is_granted.then_some((org_key, node)));
                (org_key, delegation(id(node), false))
            }
            _ => {
                model.members.remove(&node);
                model.members.extend(is_granted.then_some(node));
                (REALM_KEY, membership(node))
            }
        };
        let statement = match is_granted {
            true => statement,
            false => withdrawn(statement),
        };
        let record = RecordDraft::new(realm(), statement, at(step).wall).sign(&signer(key));
        self.station
            .restore_record(at(step), record.unwrap().as_bytes())
            .unwrap();
    }

    fn subscribe(&mut self, step: u64) {
        let (node, filter) = (pick(&mut self.rng, &NODES), filter(&mut self.rng));
        let far = self.nodes.get_mut(&node).unwrap();
        assert_eq!(
            far.subscribe(&mut self.station, at(step), step, &filter),
            Ok(Intake::Open)
        );
        let model = &mut self.model;
        if model
            .refusal(&model.rules.subscribe, node, &filter)
            .is_none()
        {
            self.expected.push((node, format!("subscribed {step}")));
        }
        model.subscriptions.insert(step, (node, filter));
    }

    fn publish(&mut self, step: u64) {
        let publisher = pick(&mut self.rng, &NODES);
        let sender = pick(&mut self.rng, &[publisher, NODES[0]]);
        let topic = &name(&mut self.rng, &["a", "b"], &["a", "b", "z"]);
        let fact = Fact {
            topic,
            ..Fact::numbered(step)
        };
        let (far, fact) = (
            self.nodes.get_mut(&sender),
            fact.sign(&signer(publisher as u64)),
        );
        assert_eq!(
            far.unwrap()
                .publish(&mut self.station, at(step), step, &fact),
            Ok(Intake::Open)
        );
        let answer = self.model.publish_refusal(sender, publisher, topic);
        let readers = self.model.subscriptions.values();
        let readers =
            readers.filter(|(_, filter)| answer.is_none() && topics(filter).contains(topic));
        self.expected
            .extend(readers.map(|(node, _)| (*node, "event".to_owned())));
        let answer = answer.unwrap_or(match self.expected.is_empty() {
            true => "no_subscriber",
            false => "routed",
        });
        self.expected
            .push((sender, format!("published {step} {answer}")));
    }

    /// Ends the subscriptions that the model refuses, and returns the frames that were sent.
    fn settle(&mut self, step: u64) -> Vec<(usize, String)> {
        let model = &mut self.model;
        for (id, (node, filter)) in model.subscriptions.clone() {
            if let Some(reason) = model.refusal(&model.rules.subscribe, node, &filter) {
                model.subscriptions.remove(&id);
                self.expected.push((node, format!("refused {id} {reason}")));
            }
        }
        let mut sent = Vec::new();
        for (node, far) in &mut self.nodes {
            let frames = far.types(&mut self.station, at(step)).into_iter();
            sent.extend(frames.map(|frame| match frame.starts_with("event") {
                true => (*node, "event".to_owned()),
                false => (*node, frame),
            }));
        }
        sent.retain(|(_, frame)| !["progress", "ping"].contains(&frame.as_str()));
        sent.sort();
        self.expected.sort();
        sent
    }
}

#[test]
fn every_answer_event_and_withdrawal_is_that_of_a_naive_model() {
    let mut seen = BTreeSet::new();
    for seed in 0..SEEDS {
        let mut run = Run::new(seed);
        for step in 1..=STEPS {
            let (cause, act): (_, fn(&mut Run, u64)) = match run.rng.below(10) {
                0 => ("rules", Run::change_rules),
                1..=3 => ("record", Run::change_record),
                4..=6 => ("subscribe", Run::subscribe),
                _ => ("publish", Run::publish),
            };
            act(&mut run, step);
            let sent = run.settle(step);
            assert_eq!(
                sent, run.expected,
                "seed {seed}, step {step}: {:?}",
                run.model
            );
            for (_, frame) in run.expected.drain(..) {
                seen.insert(format!("{cause} {}", frame.rsplit(' ').next().unwrap()));
            }
        }
    }
    for cause in ["rules", "record", "subscribe", "publish"] {
        for reason in ["not_allowed", "not_permitted"] {
            assert!(
                seen.contains(&format!("{cause} {reason}")),
                "{cause} {reason}"
            );
        }
    }
    assert!(seen.contains("publish not_sealed") && seen.contains("publish event"));
}
