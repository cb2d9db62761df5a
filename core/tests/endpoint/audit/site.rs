//! An office that the bed drives, and the story that each audited device goes through.

use tidings::call::Call;
use tidings::testbed::{CheckError, Host, Setup, Testbed};
use tidings::{Duration, Instant, RealmId, Sources};

use super::device::{Device, Flash, Habit, MODE, ORDERS, READINGS};

/// The rounds with faults and traffic.
pub(super) const ROUNDS: u32 = 40;
/// The most rounds in which the bed may then settle.
const CALM_ROUNDS: u32 = 120;
const ROUND: Duration = Duration::from_secs(5);

pub(super) struct Office {
    host: Host,
    device: Host,
    round: u32,
}

impl Office {
    /// Starts a bed with an office, and with a device that has yet to be taken over.
    pub(super) fn open(setup: Setup) -> (Testbed, Self, Host) {
        let mut bed = Testbed::new(setup);
        let (host, device) = (bed.invite("office"), bed.invite("device"));
        let read = bed.with(host, |it, now| {
            it.read(now, "demo/acme/*", Sources::Invited)
        });
        read.unwrap();
        let round = 0;
        (
            bed,
            Self {
                host,
                device,
                round,
            },
            device,
        )
    }

    /// Begins the next round, and returns its end. Returns `None` when the story is over.
    pub(super) fn begin_round(&mut self, bed: &mut Testbed) -> Option<Instant> {
        let round = self.round;
        self.round += 1;
        match round {
            ..ROUNDS => self.send(bed, round),
            ROUNDS => bed.stop_faults(),
            _ if round > ROUNDS + CALM_ROUNDS || bed.is_settled() => return None,
            _ => {}
        }
        Some(bed.now(self.device).mono.saturating_add(ROUND))
    }

    fn send(&self, bed: &mut Testbed, round: u32) {
        let call = Call::new(RealmId::of_name("demo"), bed.id(self.device), "status", "");
        bed.with(self.host, |node, now| {
            node.submit(now, ORDERS, &round.to_string()).unwrap();
            if round.is_multiple_of(3) {
                node.submit(now, MODE, &format!("mode {round}")).unwrap();
                // The office may have no link.
                _ = node.call(now, &call);
            }
        });
    }

    /// How many facts of this topic the office has got.
    pub(super) fn count(&self, bed: &Testbed, topic: &str) -> usize {
        let facts = bed.facts(self.host);
        facts.iter().filter(|fact| fact.topic() == topic).count()
    }
}

/// A device with a habit, on a bed.
pub(super) struct Site {
    pub(super) bed: Testbed,
    pub(super) office: Office,
    pub(super) host: Host,
    pub(super) flash: Flash,
    device: Device,
    habit: Habit,
}

impl Site {
    pub(super) fn new(habit: Habit) -> Self {
        Self::with(Setup::private("demo/acme"), habit, Testbed::audit)
    }

    pub(super) fn with(setup: Setup, habit: Habit, prepare: fn(&mut Testbed, Host)) -> Self {
        let (mut bed, office, host) = Office::open(setup);
        prepare(&mut bed, host);
        let mut flash = Flash::default();
        Self {
            device: Device::boot(&mut bed, host, habit, &mut flash),
            bed,
            office,
            host,
            flash,
            habit,
        }
    }

    /// Plays the whole story, or as much as it takes to find a broken duty.
    pub(super) fn play(&mut self, seed: u64) -> Result<(), CheckError> {
        self.run_for(ROUND);
        self.bed.start_faults(seed);
        while let Some(end) = self.office.begin_round(&mut self.bed) {
            // The last reading follows the faults, because power cuts can lose all earlier ones.
            if self.office.round <= ROUNDS + 1 {
                self.device.send_reading(&self.bed, self.office.round);
            }
            self.run_until(end);
            if (self.bed.check()).is_err_and(|error| error.to_string().contains("duty")) {
                break;
            }
        }
        self.bed.check()
    }

    pub(super) fn readings(&self) -> usize {
        self.office.count(&self.bed, READINGS)
    }

    pub(super) fn send_order(&mut self, number: u32) {
        let (office, order) = (self.office.host, number.to_string());
        let sent = (self.bed).with(office, |node, now| node.submit(now, ORDERS, &order));
        sent.unwrap();
    }

    pub(super) fn boot(&mut self) {
        self.device = Device::boot(&mut self.bed, self.host, self.habit, &mut self.flash);
    }

    pub(super) fn run_for(&mut self, time: Duration) {
        self.run_until(self.bed.now(self.host).mono.saturating_add(time));
    }

    fn run_until(&mut self, end: Instant) {
        let asks_late = self.habit == Habit::AsksAboutPowerAfterWaking;
        loop {
            if asks_late {
                self.boot_if_cut();
            }
            let deadline = self.device.turn(&mut self.bed, &mut self.flash);
            if !asks_late && self.boot_if_cut() {
                continue;
            }
            let now = self.bed.now(self.host).mono;
            let wake_at = match self.habit {
                _ if now >= end => return,
                Habit::IgnoresDeadline => now.saturating_add(2 * ROUND),
                _ => deadline.min(end),
            };
            match self.habit {
                Habit::SleepsInLongTicks => self.bed.run_for(Duration::from_secs(3)),
                _ => self.bed.wait(self.host, wake_at),
            }
        }
    }

    fn boot_if_cut(&mut self) -> bool {
        let is_cut = self.bed.cuts_power(self.host, &mut self.device.node);
        if is_cut {
            self.boot();
        }
        is_cut
    }
}
