//! Sends the sensor's readings from memory, each once the last one has its outcome.

use tidings::endpoint::{Endpoint, Step, Store};
use tidings::{Action, Now};

use crate::board::Uart;
use crate::host::{self, fail, log};
use crate::line::Line;
use crate::node::{self, STATION};
use crate::{READINGS, TOPIC, report_end};

pub(crate) fn run(mut line: Line<Uart>, clock: &mut dyn FnMut() -> Now) -> ! {
    let mut node = node::start(clock(), u64::from_be_bytes(host::load(c"epoch")));
    let mut reading = 0;
    send_next(&mut node, clock(), &mut reading);
    loop {
        let now = clock();
        match node.poll(now) {
            Step::Dial(..) => line.dial(),
            Step::Close(_) => line.close(),
            Step::Write(_, bytes) => {
                let written = line.write(bytes);
                node.wrote(now, STATION, written);
            }
            Step::Wait(wait) => {
                let may_read = wait.may_read.contains(&STATION);
                node::wait(&mut node, now, &mut line, may_read);
            }
            Step::Store(request @ Store::Epoch(block)) => {
                host::store(c"epoch", &block.bound().to_be_bytes());
                node.stored(request);
            }
            Step::Settled(_, outcome) => {
                if let Err(error) = outcome {
                    log!("loss of a reading: {error}");
                }
                send_next(&mut node, now, &mut reading);
            }
            Step::Other(Action::Report(report)) => log!("report {} {}", report.code, report.reason),
            _ => {}
        }
    }
}

fn send_next(node: &mut Endpoint, now: Now, reading: &mut u32) {
    if *reading == READINGS {
        return report_end();
    }
    *reading += 1;
    if let Err(error) = node.submit(now, TOPIC, reading) {
        fail!("{error}");
    }
}
