//! The deploy of docs/calls.md, with processes of the example `service` and twenty busy callers.
//!
//! Unless all of `cargo test --workspace` runs, build that example first with
//! `cargo build --profile test --workspace --examples`.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{scope, sleep};
use std::time::Duration;

use tidings::call::{Call, CallError};
use tidings::{NodeId, RealmId};
use tidings_mio::Node;

use crate::common::{TIMEOUT, example, wait_until};
use crate::daily_use::site::{Process, Site};

const CALLERS: u64 = 20;

/// The caller's part of the recipe.
fn order(node: &Node, targets: &[NodeId], body: &'static str) -> Result<Vec<u8>, CallError> {
    for _ in 0..TIMEOUT.as_millis() / 100 {
        for target in targets {
            let call = Call::new(RealmId::of_name("demo"), *target, "order", body);
            match node.call(&call.timeout(TIMEOUT / 2)) {
                Err(CallError::NoResponder) => {}
                result => return result,
            }
        }
        sleep(Duration::from_millis(100));
    }
    Err(CallError::NoResponder)
}

fn start(site: &Site, member: &str) -> Process {
    let line = format!("'{}' {member}/node.toml", example("service").display());
    site.shell(&line).awaits("serving as ")
}

fn id_of(service: &Process) -> NodeId {
    // The service writes its line in several parts.
    wait_until(|| service.err().ends_with('\n'));
    let log = service.err();
    let (_, rest) = log.split_once("serving as ").unwrap();
    rest.lines().next().unwrap().parse().unwrap()
}

/// Stops the callers, also if the test fails.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Replaces the process of each of these `members` in turn, `count` times in all.
fn deploy(members: &[&str], count: usize) {
    let site = Site::new();
    let up = site.start("up team --group demo/acme --keep 7d --listen tcp://127.0.0.1:PORT");
    let _up = up.awaits("invite team");
    for name in members.iter().chain(&["desk"]) {
        site.start(&format!("invite team {name}")).exits(0);
    }
    let mut services = Vec::from_iter(members.iter().map(|member| start(&site, member)));
    let targets = Vec::from_iter(services.iter().map(id_of));
    let node = Node::open(site.folder.join("desk/node.toml")).unwrap();

    let (is_over, placed) = (AtomicBool::new(false), AtomicU64::new(0));
    let keep_calling = || {
        let _stop = Stop(&is_over);
        while !is_over.load(Ordering::Relaxed) {
            assert_eq!(order(&node, &targets, "a kettle"), Ok(b"placed".to_vec()));
            placed.fetch_add(1, Ordering::Relaxed);
        }
    };
    let await_orders = || {
        let wanted = placed.load(Ordering::Relaxed) + 2 * CALLERS;
        wait_until(|| placed.load(Ordering::Relaxed) >= wanted || is_over.load(Ordering::Relaxed));
    };
    scope(|scope| {
        let _stop = Stop(&is_over);
        for _ in 0..CALLERS {
            scope.spawn(keep_calling);
        }
        for member in members.iter().cycle().take(count) {
            await_orders();
            services.remove(0).stops("-TERM", 0);
            services.push(start(&site, member));
        }
        await_orders();
    });
}

#[test]
fn no_call_fails_while_two_members_are_replaced_in_turn() {
    deploy(&["blue", "green"], 2);
}

#[test]
#[ignore = "slow"]
fn no_call_fails_while_the_only_process_is_replaced_twenty_times() {
    deploy(&["blue"], 20);
}
