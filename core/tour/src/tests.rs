use tidings::Item;

use crate::Tour;

#[test]
fn the_tour_passes_and_a_repeated_fact_fails_its_check() {
    let mut tour = Tour::run().unwrap();
    assert_eq!((tour.sent, tour.arrived()), (1461, 1456));

    let fact = tour.got.iter().find(|item| matches!(item, Item::Fact(_)));
    tour.bed.consume(tour.desk, tour.reader, fact.unwrap());
    let message = tour.bed.check().unwrap_err().to_string();
    assert!(message.contains("got number 1 of sensor"), "{message}");
}
