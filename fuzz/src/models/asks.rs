//! Records the client's questions, and checks their number and their deadlines.

use tidings::keyring::KeySelector;
use tidings::{AskId, GroupId, NodeId, Now, Question, Source};

use crate::input::keys::PREFIXES;

/// The organisation whose nodes are looked up.
pub const ORG: &str = "acme";

#[derive(Debug)]
pub(crate) enum About {
    Keys {
        group: usize,
        which: KeySelector,
        /// Counts how often the group was joined.
        joined: u32,
    },
    Source((String, NodeId)),
}

#[derive(Debug)]
pub(crate) struct Asked {
    pub(crate) ask: AskId,
    pub(crate) about: About,
    deadline_us: u64,
    pub(crate) answered: bool,
}

/// Question limits and verdict lifetimes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Bounds {
    pub lookups: usize,
    pub keys: usize,
    pub cache_ttl_ms: u64,
    pub refusal_ttl_ms: u64,
}

#[derive(Debug)]
pub struct Asks {
    pub(crate) all: Vec<Asked>,
    pub(crate) bounds: Bounds,
    pub(crate) groups: [Option<GroupId>; PREFIXES.len()],
    pub(crate) joins: [u32; PREFIXES.len()],
}

impl Asks {
    pub fn new(bounds: Bounds) -> Self {
        Self {
            all: Vec::new(),
            bounds,
            groups: [None; PREFIXES.len()],
            joins: [0; PREFIXES.len()],
        }
    }

    /// Returns a group's handle, even after the group was left.
    pub fn group(&self, group: usize) -> Option<GroupId> {
        self.groups[group]
    }

    pub(crate) fn is_open(&self, asked: &Asked, now: Now) -> bool {
        let alive = match asked.about {
            About::Keys { group, joined, .. } => self.joins[group] == joined,
            About::Source(_) => true,
        };
        alive && !asked.answered && asked.deadline_us > now.mono.as_micros()
    }

    pub fn asks(&mut self, ask: AskId, question: &Question, deadline_us: u64, now: Now) {
        let about = match question {
            Question::KeyPeriods(question) => {
                let named = PREFIXES
                    .iter()
                    .position(|prefix| *prefix == question.prefix);
                let group = named.expect("one of its groups");
                About::Keys {
                    group,
                    which: question.which,
                    joined: self.joins[group],
                }
            }
            Question::Source(question) => {
                let name = match &question.source {
                    Source::Org(name) => name.clone(),
                    _ => String::new(),
                };
                About::Source((name, question.publisher))
            }
            _ => return,
        };
        assert!(deadline_us > now.mono.as_micros(), "asked too late");
        self.all.push(Asked {
            ask,
            about,
            deadline_us,
            answered: false,
        });
        let of_source = |asked: &&Asked| matches!(asked.about, About::Source(_));
        let open = || self.all.iter().filter(|asked| self.is_open(asked, now));
        let lookups = open().filter(of_source).count();
        assert!(lookups <= self.bounds.lookups, "too many lookups");
        let keys = open().count() - lookups;
        assert!(keys <= self.bounds.keys, "too many questions about keys");
    }
}
