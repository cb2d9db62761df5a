//! What a device on a metered link pays for, counted as the benchmark `links` counts it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tidings::diagnostic::FrameReport;
use tidings::latest::Status;
use tidings::testbed::{Host, Setup, Testbed};
use tidings::{Duration, Sources};

use crate::flash::site::{HOUR, MINUTE, SECOND, Site};

const TOPIC: &str = "demo/acme/pump";
const DAY: Duration = Duration::from_secs(86_400);
const LONG_PROBE: Duration = Duration::from_secs(600);
/// The headers of IPv4 and TCP, which are all of a bare acknowledgement.
const SEGMENT_HEADER: usize = 52;
const SEGMENT_PAYLOAD: usize = 1448;
const TLS_RECORD: usize = 22;
const ACK_DELAY: Duration = Duration::from_millis(40);

/// The bytes to and from a host since the last call. What one side writes at one time travels
/// together. Every second segment is acknowledged, unless a prompt answer carries that.
fn bytes_of(bed: &mut Testbed, host: Host) -> usize {
    let writes = bed.meter(host);
    let mut bursts = (writes.chunk_by(|a, b| (a.0, a.1) == (b.0, b.1))).peekable();
    let mut bytes = 0;
    while let Some(burst @ [(time, writer, _), ..]) = bursts.next() {
        let length = TLS_RECORD + burst.iter().map(|it| it.2).sum::<usize>();
        let segments = length.div_ceil(SEGMENT_PAYLOAD);
        let is_answered = bursts.peek().is_some_and(|next| {
            next[0].1 != *writer && next[0].0.saturating_since(*time) < ACK_DELAY
        });
        let acks = (segments + usize::from(!is_answered)) / 2;
        bytes += length + (segments + acks) * SEGMENT_HEADER;
    }
    bytes
}

struct Device {
    bed: Testbed,
    host: Host,
    lookups: Arc<AtomicUsize>,
}

impl Device {
    fn new(probe: Option<Duration>) -> Self {
        let mut bed = Testbed::private("demo/acme");
        let (host, lookups) = (bed.invite("pump"), Arc::new(AtomicUsize::new(0)));
        let counter = Arc::clone(&lookups);
        let count = move |frame: FrameReport| {
            let is_lookup = frame.frame_type == "find_records";
            counter.fetch_add(is_lookup.into(), Ordering::Relaxed);
        };
        bed.restart_with(host, |settings| {
            settings.configure(|config| {
                let config = config.on_frame(count);
                probe.into_iter().fold(config, |it, at| it.probe_every(at))
            })
        });
        Self { bed, host, lookups }
    }

    /// Submits a reading of 36 bytes, and waits.
    fn report(&mut self, pause: Duration) {
        let reading = &"0".repeat(34);
        let submitted = (self.bed).with(self.host, |node, now| node.submit(now, TOPIC, reading));
        submitted.unwrap();
        self.bed.run_for(pause);
        let results = self.bed.results(self.host);
        assert!(matches!(results[..], [(_, Ok(_))]), "{results:?}");
        self.bed.take_steps(self.host);
    }

    fn rest(&mut self, time: Duration) {
        self.bed.run_for(time);
    }

    /// Repeats `pass_minute` for a day, after the costs that occur only once.
    #[track_caller]
    fn assert_day(mut self, pass_minute: fn(&mut Self, Duration), most_bytes: usize) {
        (0..30).for_each(|_| pass_minute(&mut self, MINUTE));
        self.bed.meter(self.host);
        (0..24 * 60).for_each(|_| pass_minute(&mut self, MINUTE));
        let bytes = bytes_of(&mut self.bed, self.host);
        println!("{bytes} bytes in a day");
        assert!(bytes <= most_bytes, "{bytes} bytes");
        // A link that has died in silence would be the cheapest of all.
        self.bed.take_steps(self.host);
        self.report(SECOND);
    }

    /// The station's probes on the device's link, while it has one.
    fn probes(&mut self) -> Option<u64> {
        let (id, station) = (self.bed.id(self.host), self.bed.station(0));
        let status = self.bed.with_station(station, |it, _| it.status());
        let link = status.links.iter().find(|link| link.peer == Some(id))?;
        Some(link.probes.sent)
    }
}

#[test]
fn an_idle_publisher_uses_under_a_megabyte_a_day() {
    let mut device = Device::new(None);
    device.report(SECOND);
    device.assert_day(Device::rest, 920_000);
}

#[test]
fn awaiting_commands_uses_about_three_megabytes_a_day() {
    let mut device = Device::new(None);
    let reader = device.bed.with(device.host, |node, now| {
        node.read(now, "demo/acme/orders", Sources::Invited)
    });
    reader.unwrap();
    device.assert_day(Device::rest, 3_100_000);
}

#[test]
fn a_reading_each_minute_uses_under_three_megabytes_a_day() {
    Device::new(None).assert_day(Device::report, 2_700_000);
}

#[test]
fn a_reading_each_minute_with_rare_probes_uses_under_two_megabytes_a_day() {
    Device::new(Some(LONG_PROBE)).assert_day(Device::report, 1_830_000);
}

#[test]
fn a_revoked_device_with_an_outbox_uses_less_than_a_working_one() {
    let mut site = Site::new();
    site.produce(1);
    site.run_for(MINUTE);
    site.bed.revoke(site.device);
    site.produce(1);
    site.run_for(HOUR);
    site.bed.meter(site.device);
    site.run_for(2 * HOUR);
    let bytes = 12 * bytes_of(&mut site.bed, site.device);
    println!("{bytes} bytes in a day");
    assert!(bytes <= 2_700_000, "{bytes} bytes");
}

/// The bed has neither TCP's handshake nor that of TLS, which take one round trip each.
#[test]
fn a_first_reading_is_accepted_six_round_trips_after_the_transport_is_up() {
    let Device { mut bed, host, .. } = Device::new(None);
    bed.delay(host, SECOND / 2);
    bed.restart(host);
    let submitted = bed.with(host, |node, now| node.submit(now, TOPIC, &1));
    submitted.unwrap();
    bed.run_for(6 * SECOND + SECOND / 10);
    assert!(matches!(bed.results(host)[..], [(_, Ok(_))]));
}

#[test]
fn eleven_last_values_cost_one_key_each() {
    let mut bed = Testbed::new(Setup::private("demo/acme").keep("demo", 40 * DAY));
    let (office, distributor) = (bed.invite("office"), bed.distributor());
    for number in 0..11 {
        let topic = &format!("demo/acme/setting{number}");
        let submitted = bed.with(office, |node, now| node.submit(now, topic, &number));
        submitted.unwrap();
        bed.run_for(MINUTE);
        // Stopped hosts let the days pass quickly.
        bed.stop(office);
        bed.stop(distributor);
        bed.run_for(if number < 10 { 3 * DAY } else { 2 * HOUR });
        bed.restart(distributor);
        bed.run_for(SECOND);
        bed.restart(office);
    }
    let valve = bed.invite("valve");
    bed.meter(valve);
    bed.restart(valve);
    let view = bed.with(valve, |node, now| {
        node.latest(now, "demo/acme/*", Sources::Invited).unwrap()
    });
    bed.run_for(SECOND);
    let loaded = bed.with(valve, |node, _| {
        let view = node.client().view(view).unwrap();
        (view.status(), view.values().count())
    });
    assert_eq!(loaded, (Status::Live, 11));
    let bytes = bytes_of(&mut bed, valve);
    println!("{bytes} bytes");
    assert!(bytes <= 56_000, "{bytes} bytes");
}

#[test]
fn a_publisher_that_has_not_heard_its_station_for_over_a_minute_looks_its_distributor_up() {
    for (pause, lookups) in [(64 * SECOND, 0), (66 * SECOND, 4)] {
        let mut device = Device::new(Some(LONG_PROBE));
        device.report(MINUTE);
        device.report(pause);
        device.lookups.store(0, Ordering::Relaxed);
        (0..4).for_each(|_| device.report(pause));
        assert_eq!(device.lookups.load(Ordering::Relaxed), lookups);
    }
}

#[test]
fn a_station_probes_a_probing_node_once_an_hour() {
    let mut device = Device::new(None);
    device.bed.delay(device.host, SECOND / 3);
    device.rest(10 * MINUTE);
    let before = device.probes().unwrap();
    device.rest(3 * HOUR);
    assert_eq!(device.probes(), Some(before + 3));
}

#[test]
fn a_node_that_stops_probing_loses_its_link_within_three_intervals() {
    for seconds in [0, 1, 15, 29, 3600] {
        let mut device = Device::new(None);
        device.rest(5 * MINUTE + seconds * SECOND);
        device.bed.suspend(device.host);
        device.rest(59 * SECOND);
        assert!(device.probes().is_some(), "{seconds} s");
        device.rest(31 * SECOND);
        assert_eq!(device.probes(), None, "{seconds} s");
    }
}
