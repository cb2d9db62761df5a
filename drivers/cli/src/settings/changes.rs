//! Settings that the command only passes on to the core.

use std::fmt;

/// Calls to the setters of the core's configuration `C`, in the order of their sources.
///
/// Such a setting needs no field of its own. One call of [`set`](Self::set) ties its key or flag
/// to its setter.
pub(crate) struct Changes<C>(Vec<Box<dyn Fn(C) -> C + Send + Sync>>);

impl<C: 'static> Changes<C> {
    /// Records a call of `setter` for each value. An absent value keeps the earlier setting.
    pub(crate) fn set<T: Copy + Send + Sync + 'static>(
        &mut self,
        values: impl IntoIterator<Item = T>,
        setter: fn(C, T) -> C,
    ) {
        for value in values {
            self.0.push(Box::new(move |config| setter(config, value)));
        }
    }

    pub(super) fn apply(&self, config: C) -> C {
        self.0.iter().fold(config, |config, change| change(config))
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
