//! When `finish` and `pub` stop waiting for a station.

use tidings::internal::{DialStage, Progress, handle_dial_stage, tls_timeout};
use tidings::{Client, Duration, Publish, StationConfig, StationRef};
use tidings_sim::Net;

use crate::common::{TOPIC, at, base_config, client, move_to, ms, realm, secs, signer};

const STALLED: Duration = Duration::from_secs(2);

fn dialling() -> (Client, Progress) {
    let client = client(base_config(signer(1)).station(None));
    let progress = Progress::new(&client, at(0).mono);
    (client, progress)
}

fn net() -> (Net, Progress) {
    let mut net = Net::new(1);
    net.station(StationConfig::new(signer(100)));
    net.client(base_config(signer(1)).resend_for(secs(300)), &[0]);
    let now = net.now().mono;
    let progress = Progress::new(net.at(0), now);
    (net, progress)
}

/// Lets a tenth of a second pass, and returns whether the wait goes on.
fn waits(net: &mut Net, progress: &mut Progress) -> bool {
    net.run_for(ms(100));
    let (now, client) = (net.now().mono, net.at(0));
    progress.update(client, now);
    progress.handle_sending(client, now);
    progress.stalled_for(now) < progress.allowance(client, STALLED) || progress.is_in_transit(now)
}

#[test]
fn an_unanswered_dial_gets_five_seconds_and_a_refused_one_two() {
    let (mut client, progress) = dialling();
    assert_eq!(progress.allowance(&client, STALLED), secs(5));
    client
        .handle_dial_failed(at(10), StationRef(0), "connection_refused")
        .unwrap();
    assert_eq!(progress.allowance(&client, STALLED), secs(2));
}

#[test]
fn each_stage_of_a_dial_restarts_the_wait() {
    let (mut client, mut progress) = dialling();
    for (stage, now, allowed) in [
        (DialStage::Resolved, at(2000), 7),
        (DialStage::Connected, at(4000), 30),
    ] {
        handle_dial_stage(&mut client, StationRef(0), stage);
        progress.update(&client, now.mono);
        assert_eq!(progress.stalled_for(now.mono), Duration::ZERO);
        assert_eq!(progress.allowance(&client, STALLED), secs(allowed));
    }
}

#[test]
fn a_lookup_gets_time_for_two_dead_name_servers() {
    let (mut client, mut progress) = dialling();
    handle_dial_stage(&mut client, StationRef(0), DialStage::Resolving);
    progress.update(&client, at(1).mono);
    assert_eq!(progress.allowance(&client, STALLED), secs(15));
}

#[test]
fn a_host_that_has_answered_keeps_its_time_until_it_refuses() {
    let (mut client, mut progress) = dialling();
    handle_dial_stage(&mut client, StationRef(0), DialStage::Connected);
    progress.update(&client, at(1).mono);
    for (second, failure, allowed, for_tls) in [
        (10, "handshake_timeout", 30, 30),
        (50, "connect_timeout", 30, 30),
        (90, "handshake_timeout", 30, 90),
        (130, "connection_refused", 2, 90),
    ] {
        let now = at(second * 1000);
        move_to(&mut client, now);
        client
            .handle_dial_failed(now, StationRef(0), failure)
            .unwrap();
        progress.update(&client, now.mono);
        assert_eq!(progress.allowance(&client, STALLED), secs(allowed));
        assert_eq!(tls_timeout(&client, StationRef(0)), secs(for_tls));
    }
}

#[test]
fn a_link_that_keeps_failing_restarts_the_wait_only_once() {
    let (mut net, mut progress) = net();
    for tenth in 1..=600 {
        waits(&mut net, &mut progress);
        if tenth % 50 == 0 {
            net.cut(0, 0);
        }
    }
    assert!(net.at(0).status().links[0].links > 2);
    assert!(progress.stalled_for(net.now().mono) > secs(59));
}

#[test]
fn the_wait_lasts_until_a_photo_has_crossed_a_slow_and_distant_link() {
    let (mut net, mut progress) = net();
    net.delay(0, 0, secs(1));
    net.throttle(0, 0, 50_000, 1 << 20);
    while net.at(0).status().links[0].links == 0 {
        assert!(waits(&mut net, &mut progress));
    }
    let (now, photo) = (net.now(), "x".repeat(250_000));
    net.at(0)
        .publish(now, Publish::new(realm(), TOPIC, &photo).unwrap())
        .unwrap();
    while net.settled(0).is_empty() {
        assert!(waits(&mut net, &mut progress));
    }
    assert!(net.now().mono.saturating_since(now.mono) > secs(40));
    assert!(!(0..100).all(|_| waits(&mut net, &mut progress)));
}

#[test]
fn a_host_that_has_answered_before_the_wait_began_gets_a_second_dial() {
    let (mut client, _) = dialling();
    handle_dial_stage(&mut client, StationRef(0), DialStage::Connected);
    let mut progress = Progress::new(&client, at(0).mono);
    // The path drops the long packets of the TLS handshake.
    let now = at(10_000);
    client
        .handle_dial_failed(now, StationRef(0), "handshake_timeout")
        .unwrap();
    progress.update(&client, now.mono);
    assert_eq!(progress.allowance(&client, STALLED), secs(30));
}

/// Uploads a photo at a round trip of 0.6 s, and resets the link at these seconds of the upload.
/// Returns whether the wait lasts until the photo has its outcome.
fn outlasts_resets(seconds: &[u64]) -> bool {
    let (mut net, mut progress) = net();
    net.delay(0, 0, ms(300));
    net.throttle(0, 0, 100_000, 1 << 20);
    while net.at(0).status().links[0].links == 0 {
        assert!(waits(&mut net, &mut progress));
    }
    let (now, photo) = (net.now(), "x".repeat(250_000));
    net.at(0)
        .publish(now, Publish::new(realm(), TOPIC, &photo).unwrap())
        .unwrap();
    for tenth in 0..3000 {
        if seconds.iter().any(|second| second * 10 == tenth) {
            net.cut(0, 0);
        }
        if !waits(&mut net, &mut progress) {
            return false;
        }
        if let [(_, outcome)] = net.settled(0)[..] {
            assert!(outcome.accepted().is_ok() && net.at(0).status().links[0].links > 1);
            return true;
        }
    }
    panic!("the wait has no end");
}

#[test]
fn the_wait_outlasts_a_reset_in_the_middle_of_an_upload() {
    assert_eq!([1, 8, 15].map(|at| outlasts_resets(&[at])), [true; 3]);
}

#[test]
fn resets_that_keep_cutting_an_upload_do_not_prolong_the_wait() {
    assert!(!outlasts_resets(&Vec::from_iter((10..300).step_by(10))));
}
