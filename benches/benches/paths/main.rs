//! Criterion benchmarks of single paths through the core, the hub and TLS.
//!
//! Every benchmark checks its output in each iteration.

#![allow(
    unexpected_cfgs,
    reason = "`tree` compiles files of the core, which declares `for_speed`"
)]

extern crate alloc;

mod codec;
mod dedup;
mod fan_out;
mod hub;
mod order;
mod publish;
mod receive;
mod seal;
mod tls;
mod tree;

use std::cell::{LazyCell, RefCell};
use std::time::Duration;

use criterion::measurement::WallTime;
use criterion::{BatchSize, BenchmarkGroup, Criterion, Throughput};

type Group<'a> = BenchmarkGroup<'a, WallTime>;

fn main() {
    let mut criterion = Criterion::default()
        .warm_up_time(Duration::from_secs(1))
        .measurement_time(Duration::from_secs(3))
        .sample_size(30)
        .configure_from_args();
    for benchmarks in [
        receive::benchmarks,
        publish::benchmarks,
        order::benchmarks,
        dedup::benchmarks,
        codec::benchmarks,
        seal::benchmarks,
        fan_out::benchmarks,
        hub::benchmarks,
        tls::benchmarks,
        tree::benchmarks,
    ] {
        benchmarks(&mut criterion);
    }
    criterion.final_summary();
}

/// Starts a group whose iterations each handle `elements` publications or messages.
fn group<'a>(criterion: &'a mut Criterion, name: &str, elements: usize) -> Group<'a> {
    let mut group = criterion.benchmark_group(name);
    group.throughput(Throughput::Elements(elements as u64));
    group
}

/// Times `run` on a state that lasts through all iterations.
///
/// `prepare` makes the input of each iteration, and is not timed. `create` is called only if the
/// benchmark is selected.
fn stateful<State, Input>(
    group: &mut Group<'_>,
    name: &str,
    create: impl FnOnce() -> State,
    prepare: impl Fn(&mut State) -> Input,
    run: impl Fn(&mut State, &mut Input),
) {
    let state = LazyCell::new(|| RefCell::new(create()));
    group.bench_function(name, |bencher| {
        let state = &*state;
        bencher.iter_batched_ref(
            || prepare(&mut state.borrow_mut()),
            |input| run(&mut state.borrow_mut(), input),
            BatchSize::PerIteration,
        );
    });
}
