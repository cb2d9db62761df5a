//! A program that submits without end, and never flushes.

use crate::common::{example, wait_until};
use crate::daily_use::monitoring::{between, monitored};

#[test]
#[ignore = "slow"]
fn the_log_has_running_totals_of_the_failed_submissions() {
    let (site, _station, _) = monitored("--admit demo=none");
    let (program, at) = (example("send"), &site.station.address);
    let mut program = Some(site.shell(&format!("{} {at}", program.display())));
    let mut totals = Vec::new();
    wait_until(|| {
        program = program.take().map(|program| program.feed("reading\n"));
        let log = program.as_ref().unwrap().err();
        let lines = log
            .split_inclusive('\n')
            .filter(|line| line.contains("so far, "));
        let whole = lines.filter(|line| line.ends_with('\n'));
        totals = Vec::from_iter(whole.map(|line| {
            between(line, "so far, a station refused ", " ")
                .parse::<u64>()
                .unwrap()
        }));
        totals.len() == 2
    });
    assert!(totals[0] < totals[1], "{totals:?}");
}
