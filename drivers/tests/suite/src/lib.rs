//! Black-box tests that every tidings driver must pass. A *driver* is the code that runs the
//! library's sans-IO core on real sockets and clocks, for example with tokio or mio.
//!
//! Implement [`Driver`] in a test file and call `tidings_suite::suite!(YourDriver);`. Each case
//! becomes a separate test, and finishes within a minute. The cases start *stations* (servers) and
//! *nodes* (clients that publish and subscribe) through your driver.

mod any_key;
mod cases;
#[doc(hidden)]
pub mod internal;
mod kit;
mod peer;
mod transport;

/// Helpers that a driver's own tests can use.
pub mod help {
    pub use crate::any_key::AnyKey;
    #[doc(hidden)]
    pub use crate::kit::reserve_port;
    pub use crate::kit::{TIMEOUT, id, is_caught_up, key, number, numbered, open, realm, until};
}

use std::fmt::Debug;
use std::time::Duration;

use tidings::crypto::SecretKey;
use tidings::tls::TlsFaults;
use tidings::{Group, GroupId, Item, Outcome, Publish, Refusal, StationStatus, Subscribe};
use tidings_common::{ConnectionCounts, IoCounters, Resolver, StationSettings};

pub use cases::*;

/// A snapshot of a station's status.
#[derive(Clone, Debug)]
pub struct Seen {
    /// The core's status.
    pub status: StationStatus,
    /// Socket counters.
    pub io: IoCounters,
    /// The connection limiter's counts.
    pub doors: ConnectionCounts,
    /// Failed TLS handshakes.
    pub tls_faults: TlsFaults,
}

impl Seen {
    /// Looks up a core counter by name.
    pub(crate) fn counted(&self, name: &str) -> u64 {
        let mut counters = self.status.counters.iter();
        let found = counters.find(|(known, _)| *known == name);
        found.expect("a counter of that name").1
    }
}

/// A blocking adapter for the driver under test. Every method must return in bounded time.
///
/// Dropping a subscription must unsubscribe. Dropping a node or station may close it in the
/// background.
pub trait Driver: Sized + 'static {
    /// A running station.
    type Station;
    /// A running node.
    type Node;
    /// A subscription of a node.
    type Subscription;
    /// A start-up error with a readable message.
    type Error: Debug + ToString;

    /// Whether links use TLS.
    const SECURE: bool;

    /// Creates a driver for one case.
    fn new() -> Self;

    /// Starts a station.
    ///
    /// # Errors
    /// The settings are invalid or the address is unavailable.
    fn start_station(&self, settings: StationSettings) -> Result<Self::Station, Self::Error>;

    /// Returns the station's status.
    fn seen(&self, station: &Self::Station) -> Seen;

    /// Returns the station's address in the form that `start_node` accepts.
    fn station_address(&self, station: &Self::Station) -> String;

    /// Drops the station's sockets without a goodbye, its listener too, before it returns.
    fn kill_station(&self, station: Self::Station);

    /// Closes a station gracefully.
    fn close_station(&self, station: Self::Station);

    /// Starts a node with default settings.
    ///
    /// # Errors
    /// The driver cannot start the node.
    fn start_node(&self, key: SecretKey, stations: &[String]) -> Result<Self::Node, Self::Error>;

    /// Starts a node with a custom probe interval.
    ///
    /// # Errors
    /// The driver cannot start the node.
    fn start_probing_node(
        &self,
        key: SecretKey,
        stations: &[String],
        every: Duration,
    ) -> Result<Self::Node, Self::Error>;

    /// Starts a node with a resolver.
    ///
    /// # Errors
    /// The driver cannot start the node.
    fn start_answered_node(
        &self,
        key: SecretKey,
        stations: &[String],
        resolver: impl Resolver + 'static,
    ) -> Result<Self::Node, Self::Error>;

    /// Joins a sealed group.
    ///
    /// # Errors
    /// Returns the core's refusal.
    fn join_group(&self, node: &Self::Node, group: Group) -> Result<GroupId, Refusal>;

    /// Waits until `stations` links are up. Returns false on timeout.
    fn connected(&self, node: &Self::Node, stations: usize, within: Duration) -> bool;

    /// Returns the reason of the last failed attempt to reach the node's first station.
    fn failure(&self, node: &Self::Node) -> Option<&'static str>;

    /// Closes a node gracefully and ends its subscriptions.
    fn close_node(&self, node: Self::Node);

    /// Subscribes.
    ///
    /// # Errors
    /// Returns the core's refusal.
    fn subscribe(
        &self,
        node: &Self::Node,
        request: Subscribe,
    ) -> Result<Self::Subscription, Refusal>;

    /// Waits until enough stations have accepted the subscription. Returns false on timeout.
    fn carried(
        &self,
        subscription: &mut Self::Subscription,
        stations: usize,
        within: Duration,
    ) -> bool;

    /// Returns the next item, or `None` on timeout or at the end of the stream.
    fn next(&self, subscription: &mut Self::Subscription, within: Duration) -> Option<Item>;

    /// Publishes without waiting.
    ///
    /// # Errors
    /// Returns the core's refusal.
    fn send(&self, node: &Self::Node, request: Publish) -> Result<(), Refusal>;

    /// Waits for room in the publish window, publishes and waits for the outcome.
    ///
    /// # Errors
    /// Returns the core's refusal.
    fn publish(&self, node: &Self::Node, request: Publish) -> Result<Outcome, Refusal>;
}

/// Writes one `#[test]` per case for a [`Driver`].
#[macro_export]
macro_rules! suite {
    ($driver:ty) => {
        $crate::__each_case! { tests $driver }
    };
}

/// Passes the list of cases to the macro arm named by `$then`.
#[doc(hidden)]
#[macro_export]
macro_rules! __each_case {
    ($then:ident $($arguments:tt)*) => {
        $crate::__each_case! { @$then [$($arguments)*]
            a_bad_address_is_refused
            a_blocked_write_does_not_stop_reading
            a_connection_of_garbage_ends_only_its_own_link
            a_fact_of_256_kib_arrives_whole
            a_filter_hears_every_topic_it_matches
            a_frame_too_long_for_a_handshake_is_refused_from_its_length
            a_handshake_passed_on_by_another_station_is_refused
            a_handshake_that_never_ends_is_closed_in_time_and_its_place_is_free
            a_job_that_blocks_the_loop_of_an_endpoint_is_confirmed_first
            a_link_that_is_given_up_is_reset
            a_name_that_means_nothing_yet_is_dialled_again
            a_node_of_which_one_half_is_gone_is_left_by_its_station
            a_node_with_the_key_of_its_station_gets_no_link
            a_proof_for_another_station_is_refused
            a_publisher_outside_the_sources_is_refused
            a_reader_that_never_reads_changes_nothing_for_another
            a_sealed_fact_is_opened_by_members_and_told_to_others
            a_second_key_in_the_handshake_is_refused
            a_station_named_twice_is_refused
            a_station_out_of_file_descriptors_goes_on_accepting_later
            a_station_port_in_use_is_said
            a_station_that_stops_answering_is_left_and_dialled_again
            a_taken_down_station_is_a_notice
            a_worker_that_closes_leaves_its_unread_jobs_to_another
            a_wrong_pin_ends_the_attempt_and_says_so
            an_address_has_no_more_than_its_share_and_others_get_in
            an_address_with_many_keys_has_no_more_links_than_its_share
            as_arrives_delivers_each_once
            closing_ends_every_stream
            dropping_a_subscription_ends_its_delivery
            facts_come_in_order_and_once_over_two_stations
            handshakes_that_never_end_hold_up_neither_others_nor_the_end
            keys_that_come_late_are_waited_for
            killing_one_of_two_stations_loses_nothing
            latest_only_never_goes_back
            nobody_there_is_said
            one_fact_arrives
            outcomes_tell_routed_from_no_subscriber
            publishing_without_a_station_waits_for_its_return
            the_last_station_gone_interrupts_and_its_return_ends_the_interruption
            two_subscriptions_on_one_topic_hear_the_same
            what_speaks_no_tls_is_said_on_both_sides
            who_cannot_be_looked_up_is_not_heard
            whoever_is_slow_to_answer_holds_up_nobody_else
            who_is_looked_up_is_heard_if_its_source_admits_it
            without_keys_nothing_is_published
        }
    };
    (@tests [$driver:ty] $($case:ident)*) => {
        $(
            #[test]
            fn $case() {
                $crate::$case(&<$driver as $crate::Driver>::new());
            }
        )*
    };
    (@list [$driver:ty] $($case:ident)*) => {
        &[$((stringify!($case), $crate::$case::<$driver> as fn(&$driver))),*]
    };
}

/// A case's name and function.
pub type Case<D> = (&'static str, fn(&D));

/// Returns all cases, for test runners that do not use [`suite!`].
pub fn cases<D: Driver>() -> &'static [Case<D>] {
    __each_case! { list D }
}

/// Prints and runs each case with a fresh driver.
pub fn run<D: Driver>() {
    for (name, case) in cases::<D>() {
        println!("{name}");
        case(&D::new());
    }
}
