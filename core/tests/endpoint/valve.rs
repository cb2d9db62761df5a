//! The example `valve` on the bed. `TIDINGS_VALVE_SEEDS` sets the number of seeds.

#[path = "../../examples/valve/application.rs"]
pub(crate) mod application;

use tidings::call::Call;
use tidings::endpoint::Step;
use tidings::testbed::{Host, Testbed};
use tidings::{Duration, Item, RealmId};

use self::application::{MODE, ORDERS, Valve};

const SECOND: Duration = Duration::from_secs(1);
const DEFAULT_SEEDS: u64 = 3;

struct Site {
    bed: Testbed,
    office: Host,
    device: Host,
    valve: Valve,
    /// The position that the valve's last run has left.
    position: Option<Vec<u8>>,
    /// The orders that the valve has got, in all of its runs.
    orders: Vec<String>,
}

impl Site {
    /// The valve is switched off.
    fn new() -> Self {
        let mut bed = Testbed::private("demo/acme");
        let (office, device) = (bed.invite("office"), bed.invite("valve"));
        bed.stop(device);
        bed.take_steps(device);
        Self {
            office,
            device,
            bed,
            valve: Valve::default(),
            position: None,
            orders: Vec::new(),
        }
    }

    fn cut_power(&mut self) {
        // A commit reaches the disk within a second.
        let mut seen = None;
        while seen.replace(self.orders.len()) != Some(self.orders.len()) {
            self.run_for(SECOND);
        }
        self.bed.stop(self.device);
        if let Some(reader) = std::mem::take(&mut self.valve).orders {
            self.position = self.bed.position(self.device, reader);
        }
    }

    fn boot_in_1970(&mut self) {
        let date = self.bed.now(self.device).wall.as_millis();
        self.bed.step_clock(self.device, -date.cast_signed());
        self.bed.restart(self.device);
    }

    fn publish(&mut self, topic: &str, text: &str) {
        let sent = self
            .bed
            .with(self.office, |node, now| node.submit(now, topic, text));
        sent.unwrap();
    }

    fn run_for(&mut self, time: Duration) {
        self.run_until(time, |_| false);
    }

    fn run_until(&mut self, limit: Duration, mut is_done: impl FnMut(&mut Testbed) -> bool) {
        let (device, valve, position) = (self.device, &mut self.valve, self.position.as_deref());
        self.bed.run_until(limit, |bed| {
            for step in bed.take_steps(device) {
                match &step {
                    Step::Item(_, Item::Fact(order)) => self.orders.push(order.decode().unwrap()),
                    Step::Item(_, Item::Notice(notice)) => assert!(!notice.is_loss(), "{notice}"),
                    _ => {}
                }
                let handled = bed.with(device, |node, now| valve.handle(node, now, step));
                if let Some(behind_ms) = handled.unwrap() {
                    bed.step_clock(device, behind_ms);
                    let started = bed.with(device, |node, now| valve.start(node, now, position));
                    started.unwrap();
                }
            }
            is_done(bed)
        });
    }

    fn ask_status(&mut self) -> String {
        let (office, mut reply) = (self.office, None);
        let call = Call::new(
            RealmId::of_name("demo"),
            self.bed.id(self.device),
            "status",
            "",
        );
        let id = self
            .bed
            .with(office, |node, now| node.call(now, &call))
            .unwrap();
        self.run_until(20 * SECOND, |bed| {
            reply = bed.with(office, |node, _| node.poll_reply(id));
            reply.is_some()
        });
        String::from_utf8(reply.unwrap().unwrap()).unwrap()
    }
}

#[test]
fn a_device_that_boots_in_1970_has_its_setting_and_its_orders_within_seconds() {
    let mut site = Site::new();
    site.publish(MODE, "slow");
    for order in ["open", "close"] {
        site.publish(ORDERS, order);
        site.bed.run_for(1200 * SECOND);
        site.boot_in_1970();
        site.run_for(5 * SECOND);
        assert_eq!(site.ask_status(), format!("slow after {order}"));
        site.cut_power();
    }
    assert_eq!(site.orders, ["open", "close"]);
}

#[test]
fn a_device_gets_each_order_once_through_faults_and_power_cuts() {
    for seed in crate::seeds("TIDINGS_VALVE_SEEDS", DEFAULT_SEEDS) {
        println!("seed {seed}");
        let mut site = Site::new();
        site.bed.start_faults(seed);
        site.boot_in_1970();
        let orders = Vec::from_iter((0..18).map(|number| format!("order {number}")));
        for (number, order) in orders.iter().enumerate() {
            if number % 6 == 3 {
                site.cut_power();
                site.publish(MODE, &format!("mode {number}"));
                site.publish(ORDERS, order);
                site.bed.run_for(10 * SECOND);
                site.boot_in_1970();
            } else {
                site.publish(ORDERS, order);
            }
            site.run_for(7 * SECOND);
        }
        site.bed.stop_faults();
        site.run_until(600 * SECOND, |bed| bed.is_settled());
        site.bed.check().unwrap();
        assert_eq!(site.orders, orders);
        assert_eq!(site.ask_status(), "mode 15 after order 17");
    }
}
