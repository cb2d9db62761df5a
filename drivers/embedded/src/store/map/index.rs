//! Knows which page has the present value of each key, and how much room those values take.

use alloc::vec::Vec;

#[derive(Clone, Copy)]
pub(super) struct Place {
    pub(super) key: u8,
    pub(super) page: u32,
    /// The bytes that its item takes in the page.
    pub(super) size: usize,
}

#[derive(Default)]
pub(super) struct Index {
    places: Vec<Place>,
}

impl Index {
    pub(super) fn set(&mut self, place: Place) {
        self.places.retain(|it| it.key != place.key);
        self.places.push(place);
    }

    pub(super) fn get(&self, key: u8) -> Option<Place> {
        self.places.iter().copied().find(|it| it.key == key)
    }

    pub(super) fn largest_in(&self, page: u32) -> Option<Place> {
        self.in_page(page).max_by_key(|it| it.size)
    }

    /// The room that the present values take in a page.
    pub(super) fn size_in(&self, page: u32) -> usize {
        self.in_page(page).map(|it| it.size).sum()
    }

    pub(super) fn in_page(&self, page: u32) -> impl Iterator<Item = Place> {
        (self.places.iter().copied()).filter(move |it| it.page == page)
    }
}
