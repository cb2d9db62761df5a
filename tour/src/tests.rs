use tidings::Item;

use crate::Tour;
use crate::compare::compare;

#[test]
fn the_tour_passes_and_any_silent_change_fails_it() {
    let Tour { sent, got, .. } = Tour::run().unwrap();
    assert_eq!((sent.len(), compare(&sent, &got)), (1461, Ok(5)));

    let is_fact = |item: &Item, seq| matches!(item, Item::Fact(fact) if fact.seq() == seq);
    for removed in [1, 700, 1461] {
        let without = got.iter().filter(|item| !is_fact(item, removed));
        let error = compare(&sent, without).unwrap_err();
        assert!(error.contains(sent[removed as usize - 1]), "{error}");
    }

    let facts = Vec::from_iter(got.iter().filter(|item| matches!(item, Item::Fact(_))));
    let error = compare(&sent, facts.iter().copied()).unwrap_err();
    assert!(error.contains(sent[6]), "a withheld notice: {error}");

    let repeated = got.iter().chain(facts.last().copied());
    assert!(compare(&sent, repeated).is_err());

    let mut swapped = sent.clone();
    swapped.swap(100, 101);
    assert!(compare(&swapped, &got).is_err());
}
