//! A service that stops, or whose station restarts, under the load of many callers.

use std::pin::pin;

use tidings::call::{Call, CallError};
use tidings::{RealmId, Seed};
use tidings_tokio::Node;
use tidings_tokio::testbed::{Bed, Setup, Testbed};
use tokio::task::JoinSet;
use tokio::time::{Duration, Instant, sleep};

use crate::random::seeds;
use crate::{open, sleep_ms};

const PROCEDURE: &str = "echo";
/// The default of a station. The bed would announce each change at once.
const INTEREST_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug)]
enum Load {
    /// Twenty callers, each of which calls again at once.
    Busy,
    /// A thousand calls just before the stop.
    Burst,
    /// 500 calls a second, at random times.
    Random,
}

struct Site {
    bed: Bed,
    service: Node,
    caller: Node,
}

fn realm() -> RealmId {
    RealmId::of_name("demo")
}

impl Site {
    /// On a mesh, the two nodes use different stations.
    async fn open(stations: usize, round_trip: Duration, seed: u64) -> Self {
        let setup = Setup::open().stations(stations);
        let bed = Bed::new(
            setup.configure(|it| it.interest_interval(INTEREST_INTERVAL)),
            seed,
        );
        let [host, callers_host] = [0, stations - 1].map(|station| {
            let host = bed.with(Testbed::add_node);
            bed.with(|bed| bed.dial_only(host, bed.station(station)));
            host
        });
        bed.with(|bed| bed.delay(host, round_trip / 2));
        Self {
            service: open(&bed, host).await,
            caller: open(&bed, callers_host).await,
            bed,
        }
    }

    /// Each call needs its own `number`, so that the checker judges each.
    fn call(&self, number: u64) -> impl Future<Output = Result<(), CallError>> + use<> {
        let call = Call::new(realm(), self.service.id(), PROCEDURE, number.to_string());
        let (caller, call) = (self.caller.clone(), call.timeout(Duration::from_secs(30)));
        async move { caller.call(&call).await.map(drop) }
    }

    /// Serves until `stop`, and finishes. Returns how long that last part has taken.
    async fn serve_until(&self, stop: Instant) -> Duration {
        let within = Duration::from_secs(10);
        let service = self.service.serve(realm(), PROCEDURE, within).await;
        let (service, mut timer) = (service.unwrap(), pin!(tokio::time::sleep_until(stop)));
        loop {
            tokio::select! {
                biased;
                () = &mut timer => break,
                request = service.next() => request.unwrap().reply("").unwrap(),
            }
        }
        self.service.finish().await.unwrap();
        stop.elapsed()
    }

    /// Calls from a second before `stop` until two seconds after it, and returns the results.
    async fn apply(&self, load: Load, stop: Instant, seed: u64) -> Vec<Result<(), CallError>> {
        tokio::time::sleep_until(stop - Duration::from_secs(1)).await;
        let (end, mut calls) = (stop + Duration::from_secs(2), JoinSet::new());
        let (mut numbers, mut results) = (0.., Vec::new());
        let mut call = || self.call(numbers.next().unwrap());
        match load {
            Load::Busy => {
                calls.extend((0..20).map(|_| call()));
                while Instant::now() < end {
                    let result = calls.join_next().await.unwrap().unwrap();
                    // A station refuses in no time here, so those callers would never let it pass.
                    let (pause, next) = (u64::from(result.is_err()) * 50, call());
                    results.push(result);
                    calls.spawn(async move {
                        sleep_ms(pause).await;
                        next.await
                    });
                }
            }
            Load::Burst => {
                results.push(call().await);
                tokio::time::sleep_until(stop - Duration::from_millis(1)).await;
                calls.extend((0..1000).map(|_| call()));
            }
            Load::Random => {
                let mut dice = Seed::new([seed as u8; 32]).fork("calls");
                while Instant::now() < end {
                    sleep_ms(dice.below(5)).await;
                    calls.spawn(call());
                }
            }
        }
        results.extend(calls.join_all().await);
        results
    }
}

/// Asserts that each call has a reply or has surely not run, and that the stop has kept its limit.
async fn stop_under(load: Load, stations: usize, round_trip_ms: u64, seed: u64) {
    let round_trip = Duration::from_millis(round_trip_ms);
    let site = Site::open(stations, round_trip, seed).await;
    let stop = Instant::now() + Duration::from_millis(3000 + 7 * seed);
    let (took, results) = tokio::join!(site.serve_until(stop), site.apply(load, stop, seed));
    let case = format!("{load:?}, {stations} stations, {round_trip:?}, seed {seed}");
    let count = |wanted| results.iter().filter(|it| **it == wanted).count();
    let (replies, refused) = (count(Ok(())), count(Err(CallError::NoResponder)));
    assert!(replies > 0 && refused > 0, "{case}");
    assert_eq!(count(Err(CallError::TimedOut)), 0, "{case}");
    // A distant service falls behind, until the caller has all the open calls that it may have.
    let busy = count(Err(CallError::Busy));
    assert_eq!(replies + refused + busy, results.len(), "{case}");

    // The station refuses the later calls itself, and the service at most one of each busy caller.
    let refusals = if let Load::Busy = load { 20 } else { refused };
    let round_trips = 5 + refusals.div_ceil(32) as u32;
    let limit = round_trip * round_trips + INTEREST_INTERVAL * (stations as u32 - 1);
    assert!(took <= limit, "{case}: {took:?}");
    assert!(
        round_trip_ms > 20 || took.as_secs() == 0,
        "{case}: {took:?}"
    );
    site.bed.check().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_stop_times_out_none_of_twenty_busy_callers() {
    stop_under(Load::Busy, 1, 20, 0).await;
    stop_under(Load::Busy, 2, 300, 0).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn a_stop_times_out_no_caller_under_any_load() {
    for seed in seeds("TIDINGS_STOP_SEEDS", 1) {
        for load in [Load::Busy, Load::Burst, Load::Random] {
            for (stations, round_trip_ms) in [(1, 20), (1, 300), (2, 20), (2, 300)] {
                stop_under(load, stations, round_trip_ms, seed).await;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn every_reply_outlasts_a_restart_of_the_only_station() {
    for seed in 0..20 {
        let site = Site::open(1, Duration::from_millis(20), seed).await;
        let service = site.service.serve(realm(), PROCEDURE, Duration::MAX).await;
        let (service, call) = (service.unwrap(), tokio::spawn(site.call(0)));
        let request = service.next().await.unwrap();
        site.bed.with(|bed| bed.stop(bed.station(0)));
        request.reply("").unwrap();
        sleep_ms(1500).await;
        site.bed.with(|bed| bed.restart(bed.station(0)));
        assert_eq!(call.await.unwrap(), Ok(()), "seed {seed}");
    }
}

/// A service remembers a request for up to ten minutes, and a station for its time to live and the
/// tolerated error of a clock.
#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn the_memory_of_a_service_and_its_station_levels_off_under_steady_calls() {
    let site = Site::open(1, Duration::ZERO, 0).await;
    let service = site.service.serve(realm(), PROCEDURE, Duration::MAX).await;
    let (service, mut numbers) = (service.unwrap(), 0..);
    // The peaks in each of four spans of twenty minutes, with a call a second.
    let mut peaks = [[0; 2]; 4];
    for peak in &mut peaks {
        for number in numbers.by_ref().take(1200) {
            let answer = async { service.next().await.unwrap().reply("") };
            assert_eq!(tokio::join!(site.call(number), answer), (Ok(()), Ok(())));
            let station = |bed: &mut Testbed| bed.with_station(bed.station(0), |it, _| it.memory());
            let used = [site.service.memory(), site.bed.with(station)];
            *peak = [0, 1].map(|host| peak[host].max(used[host].bytes()));
            sleep(Duration::from_secs(1)).await;
        }
    }
    for host in [0, 1] {
        assert!(peaks[3][host] <= peaks[1][host] * 101 / 100, "{peaks:?}");
    }
}
