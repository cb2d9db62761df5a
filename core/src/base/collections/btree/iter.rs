//! The iterators of the core's compact `BTreeMap` and `BTreeSet`. Each wraps an iterator over
//! entries.
//!
//! They are written out because the standard adapters would generate more code for each type of
//! key.

use core::fmt;

macro_rules! iterator {
    ($name:ident, $entry:ty => $item:ty, |$pattern:pat_param| $value:expr) => {
        #[derive(Clone)]
        pub(crate) struct $name<I>(pub(super) I);

        impl<'a, K: 'a, V: 'a, I: Iterator<Item = $entry>> Iterator for $name<I> {
            type Item = $item;

            fn next(&mut self) -> Option<$item> {
                self.0.next().map(|$pattern| $value)
            }
        }

        impl<'a, K: 'a, V: 'a, I> DoubleEndedIterator for $name<I>
        where
            I: DoubleEndedIterator<Item = $entry>,
        {
            fn next_back(&mut self) -> Option<$item> {
                self.0.next_back().map(|$pattern| $value)
            }
        }
    };
}

iterator!(Iter, &'a (K, V) => (&'a K, &'a V), |(key, value)| (key, value));
iterator!(IterMut, &'a mut (K, V) => (&'a K, &'a mut V), |(key, value)| (&*key, value));
iterator!(Range, &'a (K, V) => &'a K, |(key, _)| key);
iterator!(Values, &'a (K, V) => &'a V, |(_, value)| value);

/// All keys of a map. Unlike a [`Range`] of them, it knows its length.
#[derive(Clone)]
pub(crate) struct Keys<I> {
    pub(super) entries: I,
    pub(super) len: usize,
}

impl<'a, K: 'a, V: 'a, I: Iterator<Item = &'a (K, V)>> Iterator for Keys<I> {
    type Item = &'a K;

    fn next(&mut self) -> Option<&'a K> {
        let (key, _) = self.entries.next()?;
        self.len -= 1;
        Some(key)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.len, Some(self.len))
    }
}

impl<'a, K: 'a, V: 'a, I: DoubleEndedIterator<Item = &'a (K, V)>> DoubleEndedIterator for Keys<I> {
    fn next_back(&mut self) -> Option<Self::Item> {
        let (key, _) = self.entries.next_back()?;
        self.len -= 1;
        Some(key)
    }
}

impl<I> ExactSizeIterator for Keys<I> where Self: Iterator {}

impl<I: Clone> fmt::Debug for Keys<I>
where
    Self: Iterator<Item: fmt::Debug>,
{
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.clone()).finish()
    }
}
