//! What the map needs from the memory that holds its entries.

use core::borrow::Borrow;

/// Entries in the order of their keys. A change may give any other entry a new place.
pub(crate) trait Store<K, V> {
    /// Where an entry is, or where one could be inserted.
    type Place: Copy;
    type Iter<'a>: DoubleEndedIterator<Item = &'a (K, V)> + Clone
    where
        Self: 'a,
        (K, V): 'a;
    type IterMut<'a>: Iterator<Item = &'a mut (K, V)>
    where
        Self: 'a,
        (K, V): 'a;
    type IntoIter: Iterator<Item = (K, V)>;

    const EMPTY: Self;

    fn len(&self) -> usize;

    /// Returns the place of `key`, or else the place at which to insert it.
    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Self::Place, Self::Place>
    where
        K: Borrow<Q>;

    /// The place of the first entry.
    fn start(&self) -> Self::Place;

    /// The place of the last entry.
    fn last(&self) -> Option<Self::Place>;

    /// A place behind all entries.
    fn end(&self) -> Self::Place;

    /// The place behind the entry at `place`.
    fn behind(place: Self::Place) -> Self::Place;

    /// `place` must be that of an entry.
    fn at(&self, place: Self::Place) -> &(K, V);

    /// `place` must be that of an entry.
    fn at_mut(&mut self, place: Self::Place) -> &mut (K, V);

    fn first(&self) -> Option<&(K, V)>;

    /// Moves `place` to the first entry that is not before it, and returns that entry.
    fn seek(&mut self, place: &mut Self::Place) -> Option<&mut (K, V)>;

    fn iter(&self) -> Self::Iter<'_>;

    fn iter_mut(&mut self) -> Self::IterMut<'_>;

    fn into_iter(self) -> Self::IntoIter;

    fn range(&self, from: Self::Place, to: Self::Place) -> Self::Iter<'_>;

    fn range_mut<'a>(
        &'a mut self,
        from: Self::Place,
        to: Self::Place,
    ) -> impl DoubleEndedIterator<Item = &'a mut (K, V)>
    where
        (K, V): 'a;

    fn insert(&mut self, place: Self::Place, key: K, value: V) -> &mut V;

    fn remove(&mut self, place: Self::Place) -> (K, V);

    fn retain(&mut self, keep: impl FnMut(&K, &mut V) -> bool);
}
