//! Collects the settings that are only passed on to the core, from flags and from the
//! configuration file.
//!
//! Each is stored as a call of the core's setter, so it needs no field of its own.
//! Two collections can be compared, to find the keys that differ.

use std::collections::BTreeSet;
use std::fmt;

type Change<C> = Box<dyn Fn(C) -> C + Send + Sync>;

/// Calls to the setters of the core's configuration `C`, in the order of their sources.
///
/// Such a setting needs no field of its own. One call of [`set`](Self::set) ties its key or flag
/// to its setter.
pub struct Changes<C>(Vec<(&'static str, Change<C>)>);

impl<C: fmt::Debug + 'static> Changes<C> {
    /// Records a call of `setter` for each value. An absent value keeps the earlier setting.
    pub fn set<T: Copy + Send + Sync + 'static>(
        &mut self,
        key: &'static str,
        values: impl IntoIterator<Item = T>,
        setter: fn(C, T) -> C,
    ) {
        for value in values {
            self.0
                .push((key, Box::new(move |config| setter(config, value))));
        }
    }

    pub(super) fn apply(&self, config: C) -> C {
        self.0
            .iter()
            .fold(config, |config, (_, change)| change(config))
    }

    /// The keys that have another effect on the `default` configuration than they have in `other`.
    pub(super) fn differences(&self, other: &Self, default: fn() -> C) -> BTreeSet<&'static str> {
        let effect = |changes: &Self, key| {
            let own = changes.0.iter().filter(|(other, _)| *other == key);
            let config = own.fold(default(), |config, (_, change)| change(config));
            format!("{config:?}")
        };
        let keys = self.0.iter().chain(&other.0).map(|(key, _)| *key);
        keys.filter(|key| effect(self, *key) != effect(other, *key))
            .collect()
    }
}

impl<C> Default for Changes<C> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<C> fmt::Debug for Changes<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} changes", self.0.len())
    }
}
