//! Publisher admission by lookup.

mod accounting;
mod flood;
mod holds;
mod known_failures;
mod lookup_node;
mod naming;
mod patience;
mod races;
mod rules;
mod strangers;
