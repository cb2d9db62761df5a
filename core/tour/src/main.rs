//! A tour of the core: `cargo tour`.
//!
//! A sensor sends four years of weather to a desk through two stations, while the network fails in
//! several ways. Everything runs in memory on `tidings::testbed`. The tour prints what the desk
//! gets. The bed's checker fails it unless each day has arrived once and in order, or has a notice.

use std::error::Error;

use tidings::code::ObjectFault;
use tidings::endpoint::Step;
use tidings::testbed::{Host, Setup, Testbed};
use tidings::{Duration, Item, Notice, Sources, SubscriptionId};

type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

/// The data of `tidings demo`: a heading, and then one line for each day. The README beside the
/// file names its source.
const WEATHER: &str = include_str!("../../../drivers/cli/data/seattle-weather.csv");
const TOPIC: &str = "demo/acme/weather";
const SECOND: Duration = Duration::from_secs(1);
/// How long the stations keep each fact.
const HISTORY: Duration = Duration::from_secs(120);

fn main() -> Result {
    let tour = Tour::run()?;
    let (sent, arrived) = (tour.sent, tour.arrived());
    let missing = sent - arrived;
    println!("\nThe sensor sent {sent} days. {arrived} arrived once, in order and unchanged.");
    println!("The desk was told of the other {missing}. The source is in core/tour/src/main.rs.");
    Ok(())
}

struct Tour {
    bed: Testbed,
    sensor: Host,
    desk: Host,
    reader: SubscriptionId,
    sent: usize,
    got: Vec<Item>,
}

impl Tour {
    fn run() -> Result<Self> {
        println!("A sensor sends Seattle's weather to a desk, through two stations in memory.");
        let setup = Setup::private("demo/acme").stations(2);
        let mut bed = Testbed::new(setup.keep("demo", HISTORY));
        let (sensor, desk) = (bed.invite("sensor"), bed.invite("desk"));
        let reader = bed.with(desk, |node, now| node.read(now, TOPIC, Sources::Members))?;
        let mut tour = Self {
            bed,
            sensor,
            desk,
            reader,
            sent: 0,
            got: Vec::new(),
        };
        tour.a_fact_is_sealed()?;
        tour.a_copy_is_dropped()?;
        tour.the_order_is_restored()?;
        tour.a_gap_is_reported()?;
        tour.a_source_is_refused()?;
        tour.the_reader_resumes()?;
        tour.bed.run_until(600 * SECOND, |bed| bed.is_settled());
        tour.bed.check()?;
        Ok(tour)
    }

    fn a_fact_is_sealed(&mut self) -> Result {
        println!("\n1. Facts are signed and sealed. Only the members have the keys.");
        self.send(1)?;
        let [Item::Notice(_), Item::Fact(fact)] = self.show() else {
            return Err("the first fact has not arrived".into());
        };
        let is_hidden = !String::from_utf8_lossy(fact.bytes()).contains(fact.decode::<&str>()?);
        let size = fact.bytes().len();
        let claim = format!("The stations saw {size} bytes, which do not contain that text.");
        confirm(fact.sealed() && is_hidden, &claim)
    }

    fn a_copy_is_dropped(&mut self) -> Result {
        println!("\n2. Both stations deliver each fact.");
        let before = self.copies();
        self.send(3)?;
        self.show();
        let copies = self.copies() - before;
        confirm(copies > 0, &format!("The desk dropped {copies} copies."))
    }

    fn the_order_is_restored(&mut self) -> Result {
        println!("\n3. One fact takes a slow path, and the next overtakes it.");
        let (slow, fast) = (self.bed.station(0), self.bed.station(1));
        self.bed.delay((slow, self.desk), SECOND);
        self.bed.delay((slow, fast), SECOND);
        // The first fact is lost on its way to the fast station, and the sensor dials that again.
        self.bed.cut((self.sensor, fast));
        self.send(1)?;
        self.bed.restore((self.sensor, fast));
        self.bed.run_for(SECOND / 2);
        self.send(1)?;
        let status = (self.bed).with(self.desk, |node, _| node.client().subscription(self.reader));
        let held = status.map_or(0, |status| status.held);
        self.bed.run_for(2 * SECOND);
        self.bed.restore(slow);
        self.show();
        confirm(held == 1, "The desk held the second until the first came.")
    }

    fn a_gap_is_reported(&mut self) -> Result {
        println!("\n4. The desk is away for longer than the stations keep their history.");
        self.bed.cut(self.desk);
        self.send(5)?;
        self.bed.run_for(2 * HISTORY);
        self.reconnect();
        self.send(1)?;
        self.bed.run_for(5 * SECOND);
        let is_told = has(self.show(), |it| matches!(it, Notice::Gap { .. }));
        confirm(is_told, "Facts were lost, and the desk knows which.")
    }

    fn a_source_is_refused(&mut self) -> Result {
        println!("\n5. While the desk is away, a member sends a false reading, and is revoked.");
        let rogue = self.bed.invite("rogue");
        self.bed.cut(self.desk);
        (self.bed).with(rogue, |node, now| node.submit(now, TOPIC, "snow in July"))?;
        self.bed.revoke(rogue);
        self.reconnect();
        let is_told = has(self.show(), |it| matches!(it, Notice::SourceRefused { .. }));
        confirm(is_told, "The desk reads only members, so it refused that.")
    }

    fn the_reader_resumes(&mut self) -> Result {
        println!("\n6. The desk loses its links, and the sensor sends all the other days.");
        self.bed.cut(self.desk);
        self.send(usize::MAX)?;
        self.reconnect();
        let is_told = has(self.show(), |it| matches!(it, Notice::Resumed { .. }));
        confirm(is_told, "The desk resumed where it had stopped.")
    }

    /// Submits the next days, in bursts that fit into the sensor's queue.
    fn send(&mut self, count: usize) -> Result {
        let days = Vec::from_iter(WEATHER.lines().skip(1 + self.sent).take(count));
        for burst in days.chunks(256) {
            self.bed.with(self.sensor, |node, now| {
                let mut days = burst.iter();
                days.try_for_each(|day| node.submit(now, TOPIC, day).map(drop))
            })?;
        }
        self.sent += days.len();
        Ok(())
    }

    /// Restores the desk's links, and gives it time to dial again.
    fn reconnect(&mut self) {
        self.bed.restore(self.desk);
        self.bed.run_for(10 * SECOND);
    }

    /// Prints and returns what the desk has got since the last call.
    fn show(&mut self) -> &[Item] {
        let start = self.got.len();
        for step in self.bed.take_steps(self.desk) {
            if let Step::Item(_, item) = step {
                self.got.push(item);
            }
        }
        let items = &self.got[start..];
        // Of a long list, only the start and the end are printed.
        let hidden = 6..items.len().saturating_sub(3);
        for (index, item) in items.iter().enumerate() {
            match item {
                Item::Fact(_) if hidden.contains(&index) && index == hidden.start => {
                    println!("   ...");
                }
                Item::Fact(_) if hidden.contains(&index) => {}
                Item::Fact(fact) => {
                    let day = fact.decode::<&str>().unwrap_or("(no text)");
                    println!("   fact {:<4} {day}", fact.seq());
                }
                Item::Notice(notice) => println!("   notice    {notice}"),
                other => println!("   {other:?}"),
            }
        }
        items
    }

    /// How many facts the desk has got so far.
    fn arrived(&self) -> usize {
        let is_fact = |item: &&Item| matches!(item, Item::Fact(_));
        self.got.iter().filter(is_fact).count()
    }

    /// How many copies of facts the desk has dropped so far.
    fn copies(&mut self) -> u64 {
        let status = self.bed.with(self.desk, |node, _| node.client().status());
        status.faults.of(ObjectFault::Duplicate)
    }
}

fn has(items: &[Item], is_wanted: fn(&Notice) -> bool) -> bool {
    (items.iter()).any(|item| matches!(item, Item::Notice(notice) if is_wanted(notice)))
}

/// Prints a claim if it is true, and otherwise fails the tour.
fn confirm(is_true: bool, claim: &str) -> Result {
    if !is_true {
        return Err(format!("this has not happened: {claim}").into());
    }
    println!("   {claim}");
    Ok(())
}

#[cfg(test)]
mod tests;
