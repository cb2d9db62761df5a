//! Measures what a slow, distant or metered link costs a device, beside Mosquitto.

mod cases;
mod clock;
mod mobile;
mod network;
mod site;

use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use crate::load::System;
use crate::{Result, report, server};
use cases::{Activity, Day};
use mobile::Fault;
use site::{Party, Product};

const TITLE: &str = "Time and data on a link";
const LONG_PROBE: Option<Duration> = Some(Duration::from_secs(600));
const ROWS: [(&str, Case); 17] = [
    (
        "250 kB from the device at 50 kbit/s",
        Case::Photo(Party::Device, Party::Desk),
    ),
    (
        "The same towards the device",
        Case::Photo(Party::Desk, Party::Device),
    ),
    (
        "Round trips until a first reading is accepted",
        Case::FirstReading,
    ),
    (
        "Round trips for eleven last values of a month",
        Case::LastValues,
    ),
    (
        "Connecting, sending one reading and closing",
        Case::SingleRun,
    ),
    ("An idle publisher's day", Case::Day(Activity::Idle, None)),
    (
        "A day of awaiting commands",
        Case::Day(Activity::AwaitsCommands, None),
    ),
    (
        "A day with a reading each minute",
        Case::Day(Activity::Reports, None),
    ),
    (
        "Probe of 10 minutes: an idle publisher's day",
        Case::Day(Activity::Idle, LONG_PROBE),
    ),
    (
        "Probe of 10 minutes: a day of awaiting commands",
        Case::Day(Activity::AwaitsCommands, LONG_PROBE),
    ),
    (
        "Probe of 10 minutes: a day with a reading each minute",
        Case::Day(Activity::Reports, LONG_PROBE),
    ),
    (
        "Fault: a reading after a NAT has forgotten a link with that probe",
        Case::Fault(Fault::ForgetfulNat),
    ),
    (
        "Fault: 60 readings behind 250 kB, on a link that works 20 s a minute",
        Case::Fault(Fault::Flapping),
    ),
    (
        "Fault: 250 kB from the device at 16 kbit/s, with a queue of 64 kB",
        Case::Fault(Fault::DeepBuffer(Party::Device, Party::Desk)),
    ),
    (
        "Fault: the same towards the device",
        Case::Fault(Fault::DeepBuffer(Party::Desk, Party::Device)),
    ),
    (
        "Fault: 4 kB through a tunnel that drops packets above 1,400 bytes",
        Case::Fault(Fault::Tunnel),
    ),
    (
        "Fault: a reading when the first name server is dead",
        Case::Fault(Fault::DeadNameServer),
    ),
];

#[derive(Clone, Copy)]
enum Case {
    /// The publisher and the subscriber.
    Photo(Party, Party),
    FirstReading,
    LastValues,
    SingleRun,
    /// The device's activity, and its probe interval unless that is the default.
    Day(Activity, Option<Duration>),
    Fault(Fault),
}

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Run only the rows whose title contains this text
    #[arg(long, value_name = "TEXT")]
    rows: Option<String>,
    /// How many times faster the clocks run in the rows for a day
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    speed: u32,
    /// How many half hours those rows measure
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..=48))]
    half_hours: u32,
    /// Replace the table in this Markdown page
    #[arg(long, value_name = "FILE", conflicts_with = "rows")]
    write: Option<PathBuf>,
}

/// Runs all cases side by side, because they mostly wait.
pub(crate) fn run(args: &Args, tidings: &Path) -> Result<()> {
    let mosquitto = server::broker(System::Mosquitto)?.expect("Mosquitto is a broker");
    let products = [Product::Tidings(tidings), Product::Mosquitto(&mosquitto)];
    let wanted = args.rows.as_deref().unwrap_or_default();
    let rows = Vec::from_iter(ROWS.into_iter().filter(|(title, _)| title.contains(wanted)));
    if rows.is_empty() {
        return Err("no row has this text in its title. remove --rows".into());
    }
    eprintln!(
        "measuring {} rows, which takes about twelve minutes by default",
        rows.len()
    );
    let mut table = String::from("| | tidings | Mosquitto |\n|---|--:|--:|\n");
    let mut has_failed = false;
    thread::scope(|scope| {
        let start =
            |case| products.map(|product| scope.spawn(move || measure(case, product, args)));
        let running = Vec::from_iter(rows.iter().map(|(title, case)| (title, start(*case))));
        for (title, cases) in running {
            let cells = cases.map(|case| {
                case.join()
                    .expect("no case panics")
                    .unwrap_or_else(|error| {
                        eprintln!("{title}: {error}");
                        has_failed = true;
                        "failed".to_owned()
                    })
            });
            eprintln!("{title}: {}", cells.join(", "));
            table += &format!("| {title} | {} |\n", cells.join(" | "));
        }
    });
    println!("\n## {TITLE}\n\n{table}");
    if has_failed {
        return Err("a case has failed. its cause is above the table".into());
    }
    let mut page = args.write.iter();
    page.try_for_each(|page| report::write(page, TITLE, &table))
}

fn measure(case: Case, product: Product<'_>, args: &Args) -> Result<String> {
    Ok(match case {
        Case::Photo(from, to) => format!("{:.1} s", cases::photo(product, from, to)?.as_secs_f64()),
        Case::FirstReading => format!("{:.1}", cases::first_reading(product)?),
        Case::LastValues => format!("{:.1}", cases::last_values(product)?),
        Case::SingleRun => format!("{:.1} kB", cases::single_run(product)? as f64 / 1e3),
        Case::Fault(fault) => match fault.measure(product)? {
            Some(time) => format!("{:.1} s", time.as_secs_f64()),
            None => format!("over {} s", mobile::LIMIT.as_secs()),
        },
        Case::Day(activity, probe) => {
            let day = Day {
                activity,
                probe,
                speed: args.speed,
                minutes: 30 * args.half_hours,
            };
            format!("{:.2} MB", day.bytes(product)? as f64 / 1e6)
        }
    })
}
