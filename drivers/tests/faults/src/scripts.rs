//! The fixed scenarios of the fault tests, such as a server that is killed, a connection that
//! freezes, or a subscriber that is away for a while.
//!
//! Each `Fault` publishes numbered lines and disturbs the processes or their connections on a
//! schedule. The steps work with any pub/sub system, and the caller judges what has arrived.

use std::thread::sleep;
use std::time::Duration;

use crate::party::Signal;
use crate::pipeline::{Layout, Pipeline};
use crate::relay::Frozen;

pub struct Fault {
    pub title: &'static str,
    pub layout: Layout,
    steps: fn(&mut Play<'_>),
}

impl Fault {
    const fn lone(title: &'static str, steps: fn(&mut Play<'_>)) -> Self {
        Self {
            title,
            layout: Layout::Lone,
            steps,
        }
    }

    /// Plays the fault. Its durations and its number of lines are divided by `divisor`.
    pub fn play(&self, pipeline: &mut Pipeline, divisor: u32) {
        (self.steps)(&mut Play { pipeline, divisor });
    }
}

pub const SERVER_KILLED: Fault = Fault::lone("The server gets SIGKILL 8 times", |play| {
    play.restart_server(Signal::KILL)
});

pub const SERVER_STOPPED: Fault = Fault::lone("The server gets SIGTERM 8 times", |play| {
    play.restart_server(Signal::TERM)
});

pub const SERVER_LATE: Fault = Fault::lone("The publisher starts 10 s before the server", |play| {
    play.pipeline.servers[0].stop(Signal::TERM);
    play.publish(4000, Some(200)).wait(10).start_server(0);
});

pub const PUBLISHER_RESET: Fault = Fault::lone(
    "The publisher's link freezes for 12 s and is reset",
    |play| {
        play.publish(4000, Some(200)).wait(4);
        play.pipeline.publisher_link.freeze(Frozen::Both);
        play.wait(12).publisher_link.reset();
    },
);

pub const PUBLISHER_FROZEN: Fault = Fault::lone("The publisher's link freezes for 45 s", |play| {
    play.publish(11_000, Some(200)).wait(5);
    play.pipeline.publisher_link.freeze(Frozen::Both);
    play.wait(45).publisher_link.freeze(Frozen::Neither);
});

pub const SUBSCRIBER_RESET: Fault = Fault::lone(
    "The subscriber's link freezes for 45 s and is reset",
    |play| {
        play.publish(11_000, Some(200)).wait(5);
        play.pipeline.subscriber_link.freeze(Frozen::Both);
        play.wait(45).subscriber_link.reset();
    },
);

pub const SUBSCRIBER_KILLED: Fault = Fault::lone("The subscriber gets SIGKILL 4 times", |play| {
    play.publish(10_000, Some(200));
    for _ in 0..4 {
        play.wait(8).stop_subscriber(Signal::KILL);
        play.wait(2).start_subscriber();
    }
});

pub const LONG_ABSENCE: Fault = Fault::lone("The subscriber is away for 150 s", |play| {
    play.publish(3200, Some(20));
    play.wait(5).stop_subscriber(Signal::TERM);
    play.wait(150).start_subscriber();
});

pub const BUSY_ABSENCE: Fault = Fault::lone("The subscriber is away for 30,000 lines", |play| {
    play.pipeline.stop_subscriber(Signal::TERM);
    play.publish(30_000, Some(2000)).pipeline.end_publisher();
    play.pipeline.start_subscriber();
});

pub const SLOW_READER: Fault =
    Fault::lone("The reader is slow for 6 s, under 200,000 lines", |play| {
        play.pipeline.output.set_slow(true);
        play.publish(200_000, None).pipeline.output.wait_for(0);
        // A server tolerates a shorter time anyway, so this one is never divided.
        sleep(Duration::from_secs(6));
        play.pipeline.output.set_slow(false);
    });

pub const MESH: Fault = Fault {
    title: "Faults overlap in a mesh of two",
    layout: Layout::Across,
    steps: overlap,
};

pub const MESH_WITH_FAILOVER: Fault = Fault {
    title: "The same, and both clients know both servers",
    layout: Layout::Failover,
    steps: overlap,
};

/// Restarts, frozen links and absences, with two or three of them at most times.
fn overlap(play: &mut Play<'_>) {
    play.publish(24_000, Some(200));
    play.wait(5).peer_link.freeze(Frozen::Both);
    play.wait(5).servers[0].stop(Signal::KILL);
    play.wait(5).stop_subscriber(Signal::TERM);
    play.wait(5).start_server(0);
    play.wait(5).servers[1].stop(Signal::KILL);
    play.wait(5).start_subscriber();
    play.wait(5).start_server(1);
    play.wait(5).publisher_link.freeze(Frozen::Answers);
    play.wait(10).peer_link.reset();
    play.wait(2).publisher_link.reset();
    play.wait(8).subscriber_link.freeze(Frozen::Both);
    play.wait(5).servers[1].stop(Signal::TERM);
    play.wait(5).servers[0].stop(Signal::KILL);
    play.wait(5).start_server(1);
    play.wait(5).subscriber_link.reset();
    play.wait(5).start_server(0);
    play.wait(10).peer_link.freeze(Frozen::Both);
    play.wait(15).peer_link.freeze(Frozen::Neither);
}

/// A pipeline under a fault.
struct Play<'a> {
    pipeline: &'a mut Pipeline,
    divisor: u32,
}

impl Play<'_> {
    fn publish(&mut self, lines: u64, rate: Option<u32>) -> &mut Self {
        self.pipeline.start_publisher(rate);
        self.pipeline.feed(0..lines / u64::from(self.divisor));
        self
    }

    /// Returns the pipeline for the next step.
    fn wait(&mut self, seconds: u64) -> &mut Pipeline {
        sleep(Duration::from_secs(seconds) / self.divisor);
        self.pipeline
    }

    fn restart_server(&mut self, signal: Signal) {
        self.publish(20_000, Some(200));
        // Many restarts in quick succession would only make the clients back off.
        for _ in 0..(8 / self.divisor).max(2) {
            self.wait(9).servers[0].stop(signal);
            self.wait(2).start_server(0);
        }
    }
}
