//! Jobs between a station and a scripted backbone.

use tidings::StationConfig;
use tidings::backbone::{Event, Request};
use tidings::code::PublishRefusal::{self, Draining, QueueFull, Unconfirmed};
use tidings::wire::JobStep::{Taken, Wanted};
use tidings_sim::{ExternalLog, LogDriver};

use super::site::{NEW, OLD, SENDER, Site, job};
use crate::common::{NOTHING, TOPIC, realm, signer};

struct Backbone {
    site: Site,
    log: ExternalLog,
    driver: LogDriver,
}

impl Backbone {
    fn new() -> Self {
        let config = StationConfig::new(signer(100)).backbone("test", [realm()], 4096);
        let mut backbone = Self {
            site: Site::with(config),
            log: ExternalLog::new(realm(), 0),
            driver: LogDriver::default(),
        };
        backbone.drive();
        backbone
    }

    fn with_worker() -> Self {
        let mut backbone = Self::new();
        backbone.site.connect(1, NEW);
        backbone.site.subscribe(1, TOPIC, true);
        backbone.drive();
        assert_eq!(backbone.site.read(1), ["subscribed 1"]);
        backbone
    }

    fn drive(&mut self) {
        let now = self.site.now();
        for _ in 0..5 {
            self.driver.step(&mut self.log, &mut self.site.station, now);
        }
    }

    /// Takes the id of the only new request to forward.
    fn forwarded(&mut self) -> u64 {
        self.drive();
        assert_eq!(self.driver.forwards.len(), 1);
        self.driver.forwards.remove(0).0
    }

    fn answer(&mut self, id: u64, result: Option<Result<bool, PublishRefusal>>) {
        let (now, event) = (self.site.now(), Event::Forwarded { id, result });
        self.site.station.handle_backbone(now, event);
    }

    fn offer(&mut self, seq: u64) -> Option<Result<bool, PublishRefusal>> {
        let now = self.site.now();
        self.site.station.offer_job(now, &job(seq), "there")
    }

    fn replies(&mut self) -> Vec<Result<bool, PublishRefusal>> {
        self.drive();
        let replies = self.driver.replies.drain(..);
        replies.map(|(_, result)| result).collect()
    }
}

#[test]
fn the_backbones_answer_is_the_senders_answer() {
    for (result, text, dead_letters) in [
        (Some(Ok(true)), "routed", 0),
        (Some(Ok(false)), "no_subscriber", 1),
        (Some(Err(Unconfirmed)), "unconfirmed", 0),
        (None, "unconfirmed", 0),
    ] {
        let mut backbone = Backbone::new();
        backbone.site.submit(1);
        let id = backbone.forwarded();
        backbone.answer(id, result);
        backbone.drive();
        assert_eq!(backbone.site.answers(), [format!("published 1 {text}")]);
        assert_eq!(backbone.site.count("dead_letters"), dead_letters);
        assert_eq!(backbone.driver.unrouted.len() as u64, dead_letters);
    }
}

#[test]
fn a_job_that_has_met_a_busy_worker_is_held_even_if_that_worker_leaves() {
    let mut backbone = Backbone::new();
    backbone.site.submit(1);
    for result in [Err(QueueFull), Ok(false)] {
        let id = backbone.forwarded();
        assert_eq!(backbone.site.answers(), NOTHING);
        backbone.site.wait(1000);
        backbone.answer(id, Some(result));
    }
    assert_eq!(backbone.site.answers(), ["published 1 queue_full"]);
}

#[test]
fn the_driver_learns_whether_the_sender_has_the_capability() {
    for bits in [OLD, NEW] {
        let mut backbone = Backbone::new();
        backbone.site.connect(SENDER, bits);
        backbone.site.submit(1);
        let id = backbone.forwarded();
        assert_eq!(backbone.site.station.forwards_job(id), bits == NEW);
    }
}

#[test]
fn a_job_that_the_backbone_brings_back_to_its_station_is_no_copy() {
    let mut backbone = Backbone::with_worker();
    backbone.site.submit(1);
    backbone.site.wait(50);
    let id = backbone.forwarded();
    assert_eq!(backbone.offer(1), None);
    assert_eq!(backbone.offer(1), Some(Err(Unconfirmed)));
    assert_eq!(backbone.site.step(1, Wanted), ["job 1 ask 1"]);
    backbone.site.step(1, Taken);
    assert_eq!(backbone.replies(), [Ok(true)]);
    backbone.answer(id, Some(Ok(true)));
    assert_eq!(backbone.site.answers(), ["published 1 routed"]);
    let site = &backbone.site;
    assert_eq!((site.count("admitted"), site.used("job_bytes")), (1, 0));
}

#[test]
fn a_returned_job_is_unconfirmed_if_the_backbone_has_brought_a_copy_meanwhile() {
    let mut backbone = Backbone::with_worker();
    backbone.site.submit(1);
    backbone.site.wait(50);
    let id = backbone.forwarded();
    assert_eq!(backbone.offer(1), None);
    backbone.answer(id, Some(Err(QueueFull)));
    assert_eq!(backbone.site.answers(), ["published 1 unconfirmed"]);
    backbone.site.wait(100);
    assert_eq!(backbone.replies(), [Err(QueueFull)]);
}

#[test]
fn a_job_from_the_backbone_is_held_briefly_and_never_forwarded() {
    let mut backbone = Backbone::with_worker();
    assert_eq!(backbone.offer(1), None);
    backbone.site.wait(100);
    assert_eq!(backbone.replies(), [Err(QueueFull)]);
    assert!(backbone.driver.forwards.is_empty());
}

#[test]
fn a_drain_ends_only_when_the_driver_has_sent_every_reply() {
    let mut backbone = Backbone::with_worker();
    backbone.site.step(1, Wanted);
    assert_eq!([1, 2].map(|seq| backbone.offer(seq)), [None; 2]);
    let now = backbone.site.now();
    backbone.site.station.drain(now);
    assert_eq!(backbone.replies(), [Err(Draining)]);
    backbone.site.step(1, Taken);
    assert_eq!(backbone.offer(3), Some(Err(Draining)));
    backbone.site.cut(1);
    backbone.site.cut(SENDER);
    let station = &mut backbone.site.station;
    let requests = Vec::from_iter(std::iter::from_fn(|| station.poll_backbone()));
    let (to, result) = ("there".into(), Ok(true));
    assert!(requests.ends_with(&[Request::Reply { to, result }, Request::Flush]));
    assert!(!station.is_drained());
    station.handle_backbone(now, Event::Flushed);
    assert!(station.is_drained());
}
