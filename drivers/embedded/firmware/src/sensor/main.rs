//! Example firmware that only publishes: a member like `member/main.rs`, which sends sealed
//! readings and links none of the code for reading.
//!
//! With the feature `logger`, it keeps its readings in an outbox in flash.

#![no_std]
#![no_main]

extern crate alloc;

#[path = "../board.rs"]
mod board;
#[cfg(not(feature = "logger"))]
mod direct;
#[path = "../escape.rs"]
mod escape;
#[path = "../heap.rs"]
mod heap;
#[cfg_attr(
    feature = "logger",
    expect(dead_code, reason = "the outbox writes no files")
)]
#[path = "../host.rs"]
mod host;
#[path = "../member/limits.rs"]
mod limits;
#[path = "../member/line.rs"]
mod line;
#[path = "../member/node.rs"]
mod node;
#[cfg(feature = "logger")]
mod outbox;
#[path = "../member/platform.rs"]
mod platform;
#[cfg(feature = "logger")]
mod ram_flash;
#[path = "../random.rs"]
mod random;

#[cfg(not(feature = "logger"))]
use direct::run;
use host::log;
use line::Line;
#[cfg(feature = "logger")]
use outbox::run;

const HEAP_BYTES: usize = 96 * 1024;
const TOPIC: &str = "demo/acme/readings";
/// The readings count from 1 to this.
const READINGS: u32 = 40;

#[cortex_m_rt::entry]
fn main() -> ! {
    heap::init();
    let (uart, uptime) = board::init();
    run(Line::new(uart), &mut platform::clock(uptime))
}

fn report_end() {
    log!("stack {}", board::stack_used());
    log!("heap {}", heap::peak());
    log!("all readings are sent");
}
