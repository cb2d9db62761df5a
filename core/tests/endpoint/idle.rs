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
fn the_probe_of_an_idle_reader_acknowledges_a_progress() {
    let mut bed = Testbed::private("demo/acme");
    let (_, frames) = idle_reader(&mut bed);
    let (mut rounds, mut lone_probes) = (0, 0);
    // Each step shows the frames of one moment.
    for _ in 0..20 * 60 * 20 {
        bed.run_for(Duration::from_millis(50));
        let mut moment = std::mem::take(&mut *frames.lock().unwrap());
        moment.retain(|frame| ["ping", "pong", "progress"].contains(frame));
        moment.sort_unstable();
        match moment[..] {
            [] | ["progress" | "pong"] => {}
            // The station's hourly probe travels with its `pong`.
            ["ping", "pong", "pong"] => {}
            ["ping", "progress"] => rounds += 1,
            _ => lone_probes += 1,
        }
    }
    assert_eq!((rounds.min(40), lone_probes), (40, 0), "in 20 minutes");
}

#[test]
fn an_idle_reader_gets_a_command_at_once_while_its_distributor_is_away() {
    let mut bed = Testbed::private("demo/acme");
    let (valve, _) = idle_reader(&mut bed);
    let desk = bed.invite("desk");
    bed.stop(bed.distributor());
    bed.with(desk, |node, now| node.submit(now, TOPIC, "close"))
        .unwrap();
    bed.run_for(MINUTE);
    assert_eq!(bed.facts(valve).len(), 1);
    assert!(!bed.notices(valve).iter().any(Notice::is_loss));
}
