//! A device that only awaits commands uses little data, and still gets each command.

use std::sync::{Arc, Mutex};

use tidings::testbed::{Host, Testbed};
use tidings::{Duration, Notice, Sources};

const TOPIC: &str = "demo/acme/orders";
const MINUTE: Duration = Duration::from_secs(60);

/// The types of the frames in both directions.
type Frames = Arc<Mutex<Vec<&'static str>>>;

/// Starts a reader on a distant link, and lets it wait for an hour.
fn idle_reader(bed: &mut Testbed) -> (Host, Frames) {
    let (valve, frames) = (bed.invite("valve"), Frames::default());
    let log = Arc::clone(&frames);
    bed.delay(valve, Duration::from_millis(300));
    bed.restart_with(valve, |settings| {
        settings
            .configure(|it| it.on_frame(move |frame| log.lock().unwrap().push(frame.frame_type)))
    });
    bed.run_for(Duration::from_secs(7));
    bed.with(valve, |node, now| node.read(now, TOPIC, Sources::Invited))
        .unwrap();
    bed.run_for(60 * MINUTE);
    frames.lock().unwrap().clear();
    (valve, frames)
}

#[test]
fn an_idle_reader_pulls_no_keys_and_both_probes_travel_with_other_frames() {
    let mut bed = Testbed::private("demo/acme");
    let (_, frames) = idle_reader(&mut bed);
    let mut rounds = 0;
    // Each step shows the frames of one moment.
    for _ in 0..20 * 60 * 20 {
        bed.run_for(Duration::from_millis(50));
        let mut moment = std::mem::take(&mut *frames.lock().unwrap());
        moment.retain(|frame| *frame != "received");
        moment.sort_unstable();
        match moment[..] {
            [] | ["progress" | "pong"] => {}
            ["ping", "ping", "pong", "progress"] => rounds += 1,
            _ => panic!("{moment:?}"),
        }
    }
    assert!((40..=41).contains(&rounds), "{rounds} in 20 minutes");
}

#[test]
fn a_command_for_a_resting_reader_waits_for_an_absent_distributor() {
    let mut bed = Testbed::private("demo/acme");
    let (valve, _) = idle_reader(&mut bed);
    let desk = bed.invite("desk");
    bed.cut(bed.distributor());
    bed.with(desk, |node, now| node.submit(now, TOPIC, "close"))
        .unwrap();
    bed.run_for(40 * MINUTE);
    assert!(matches!(bed.results(desk)[..], [(_, Ok(_))]));
    assert!(bed.facts(valve).is_empty());

    bed.restore(bed.distributor());
    bed.run_for(2 * MINUTE);
    assert_eq!(bed.facts(valve).len(), 1);
    assert!(!bed.notices(valve).iter().any(Notice::is_loss));
}
