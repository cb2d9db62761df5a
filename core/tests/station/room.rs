//! A full log of the default size, for weeks, on the station's disk and on a backbone.

use tidings::code::PublishRefusal;
use tidings::internal::backbone::{LogState, handle_log_state};
use tidings::store::{Event, MemoryStore, Request, Retention};
use tidings::{Duration, Outcome, Publish, StationConfig};
use tidings_sim::{ExternalLog, LogDriver, Net};

use crate::common::{TOPIC, base_config, ms, realm, secs, signer};

const DAY: u64 = 86_400;
const CAMERA: usize = 0;
const SHOP: usize = 1;
/// What NATS counts for an entry besides its bytes.
const OVERHEAD: u64 = 114;

enum Log {
    Disk(MemoryStore),
    Backbone(ExternalLog, LogDriver),
}

/// One station whose log counts the bytes of its entries, but does not hold them.
struct Site {
    net: Net,
    log: Log,
    state: LogState,
}

impl Site {
    /// The log has 8 MiB left before it is full.
    fn new(is_backbone: bool, age: Duration) -> Self {
        Self::of_size(is_backbone, age, Retention::default().bytes)
    }

    fn of_size(is_backbone: bool, age: Duration, bytes: u64) -> Self {
        let (mut net, mut state) = (Net::new(1), LogState::default());
        (state.retention.age, state.retention.bytes) = (age, bytes);
        state.extent.bytes = bytes / 8 * 7 - (8 << 20);
        state.extent.oldest_at = Some(net.now().wall);
        let config = StationConfig::new(signer(100));
        let log = if is_backbone {
            let config = config.backbone("test", [realm()], 1 << 20);
            net.station(config.keep_on_backbone(realm(), age));
            Log::Backbone(ExternalLog::new(realm(), 1), LogDriver::default())
        } else {
            let store = MemoryStore::new(1);
            net.station(config.keep(realm(), state.retention, store.contents()));
            Log::Disk(store)
        };
        for client in [CAMERA, SHOP] {
            net.client(base_config(signer(client as u64)), &[0]);
        }
        Self { net, log, state }
    }

    /// Does the driver's work, and runs the station's timers.
    fn serve(&mut self) {
        let (now, extent) = (self.net.now(), &mut self.state.extent);
        let station = self.net.at_station(0);
        match &mut self.log {
            Log::Disk(store) => {
                while let Some(Request::Commit(mut commit)) = station.poll_store(realm()) {
                    for (entry, _) in &mut commit.entries {
                        extent.bytes += std::mem::take(&mut entry.bytes).len() as u64;
                    }
                    let mut event = store.serve(Request::Commit(commit));
                    if let Event::Committed { extent: stored, .. } = &mut event {
                        stored.bytes = extent.bytes;
                    }
                    station.handle_store(now, realm(), event);
                }
            }
            Log::Backbone(log, driver) => {
                driver.serve(log, station, now);
                driver.follow(log, station, now);
                for (_, entry) in log.entries.range(extent.last + 1..) {
                    extent.bytes += entry.bytes.len() as u64 + OVERHEAD;
                    (extent.last, extent.last_at) = (entry.sequence, entry.stored_at);
                }
                log.age_out(1);
                handle_log_state(station, now, realm(), self.state);
            }
        }
        _ = station.handle_timeout(now);
    }

    fn run(&mut self, steps: u32, step: Duration) {
        for _ in 0..steps {
            self.net.run_for(step);
            self.serve();
        }
    }

    /// Lets a day pass in which only the station runs, and then lets the clients reconnect.
    fn next_day(&mut self) {
        for _ in 0..(DAY - 60) / 60 {
            let now = self.net.now();
            self.net.skip_to(now.mono.saturating_add(secs(60)));
            self.serve();
            self.serve();
        }
        self.run(30, secs(2));
    }

    /// Returns whether the station has stored a fact of this length.
    fn send(&mut self, client: usize, length: usize) -> bool {
        let fact = Publish::new(realm(), TOPIC, &"x".repeat(length)).unwrap();
        let now = self.net.now();
        self.net.at(client).publish(now, fact).unwrap();
        self.run(3, ms(1));
        match self.net.settled(client)[..] {
            [(_, Outcome::Routed { .. })] => true,
            [(_, Outcome::Refused(PublishRefusal::NotStored))] => false,
            ref other => panic!("{other:?}"),
        }
    }

    /// Each day, the camera sends all that it can, and the shop then sends one order.
    fn assert_that_the_shop_outlasts_the_camera(&mut self, days: u64) {
        self.run(30, secs(2));
        for day in 1..=days {
            for length in [1_000_000, 100_000] {
                while self.send(CAMERA, length) {}
            }
            assert!(self.net.at_station(0).status().kept[0].is_full);
            assert!(self.send(SHOP, 200), "the shop is refused on day {day}");
            self.next_day();
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_light_publisher_outlasts_a_heavy_one_for_the_age_of_a_log_on_disk() {
    Site::new(false, secs(30 * DAY)).assert_that_the_shop_outlasts_the_camera(30);
}

#[test]
#[ignore = "slow"]
fn a_light_publisher_outlasts_a_heavy_one_for_the_age_of_a_log_on_a_backbone() {
    Site::new(true, secs(30 * DAY)).assert_that_the_shop_outlasts_the_camera(30);
}

#[test]
#[ignore = "slow"]
fn a_light_publisher_outlasts_a_heavy_one_for_months_if_a_disk_keeps_everything() {
    Site::new(false, Duration::MAX).assert_that_the_shop_outlasts_the_camera(90);
}

#[test]
#[ignore = "slow"]
fn a_light_publisher_outlasts_a_heavy_one_for_months_if_a_backbone_keeps_everything() {
    Site::new(true, Duration::MAX).assert_that_the_shop_outlasts_the_camera(90);
}

#[test]
fn a_full_backbone_gets_few_heartbeats_until_its_oldest_entry_is_about_to_expire() {
    let mut site = Site::new(true, secs(3 * DAY));
    site.state.extent.bytes += 8 << 20;
    site.run(30, secs(2));
    let heartbeats = [(); 4].map(|()| {
        let before = site.state.extent.last;
        site.next_day();
        site.state.extent.last - before
    });
    assert!(
        matches!(heartbeats, [0..=2, 0..=2, 5..=20, 1400..=1500]),
        "{heartbeats:?}"
    );
}

#[test]
fn the_ration_is_an_eighth_of_the_room_that_is_left_and_counts_the_fact_itself() {
    for is_backbone in [false, true] {
        let mut site = Site::of_size(is_backbone, Duration::MAX, 64 << 20);
        site.state.extent.bytes = site.state.retention.bytes - 4_000_000;
        site.run(30, secs(2));
        assert!(site.send(SHOP, 200));
        assert!(!site.send(CAMERA, 500_000));
        assert!(site.send(CAMERA, 400_000));
        // The room has shrunk, and the ration with it.
        assert!(!site.send(CAMERA, 60_000));
        assert!(site.send(SHOP, 60_000));
    }
}
