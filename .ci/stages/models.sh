# Compares the core with its models, and measures what those checks can detect.

# The generator runs in a copy, because cargo rebuilds the command after any write to a vector.
vectors() {
    rm -rf "$target/vectors"
    cp -rL vectors "$target/vectors"
    python3 "$target/vectors/generate.py"
    diff -ru vectors "$target/vectors" || { echo "run python3 vectors/generate.py"; return 1; }
    local stray
    stray=$(git ls-files --others --exclude-standard -- vectors)
    [ -z "$stray" ] || { echo "generated but not checked in: $stray"; return 1; }
    python3 vectors/check.py
}

# promise [ENDPOINT_SEEDS STEPS TOKIO_SEEDS]: the random runs and the exhaustive search, beyond the
# few seconds of `cargo test`.
promise() {
    TIDINGS_RANDOM_SEEDS=${1:-100} TIDINGS_SEARCH_STEPS=${2:-4} \
        cargo test --locked --workspace --test endpoint --test client -- random_runs exhaustive::
    TIDINGS_RANDOM_SEEDS=${3:-100} cargo test --locked --workspace --test bed -- random_runs
}

long_promise() {
    promise 5000 6 1000
}

sim() {
    simulate 2000
    simulate 1000 --mesh
    simulate 300 --backbone --allow-absent
    simulate 300 --resending
    simulate 1000 --kept
    simulate 300 --batches --allow-absent
    simulate 300 --accidents
    simulate 2000 --weeks
    simulate 2000 --outbox
    simulate 500 --tallies
    simulate 100 --capacity
    simulate 2000 --issuers
    simulate 1000 --latest
    simulate 200 --batches --mesh --allow-absent
    simulate 50 --real-keys --check-habits --allow-absent
}

# simulate SEEDS FLAG...: the standard level runs a tenth of the seeds, in which a rare fault may
# not occur.
simulate() {
    if is_full; then
        built examples/sim --count "$@"
    else
        built examples/sim --count "$(($1 / 10))" "${@:2}" --allow-absent
    fi
}

# The tests use one fixed seed. This stage runs the modules with property tests on 100 fresh ones.
properties() {
    local modules round
    modules=$(git grep -lE 'proptest!|TestRunner::new' -- '*.rs' |
        sed -E 's,^(.*/src|[^/]+(/[^/]+)?/tests/[^/]+)/,,; s,\.rs$,::,; s,/,::,g')
    for round in $(seq "${TIDINGS_ROUNDS:-100}"); do
        export PROPTEST_RNG_SEED=$SRANDOM
        echo "-- round $round: PROPTEST_RNG_SEED=$PROPTEST_RNG_SEED"
        cargo test --locked --workspace --tests -q -- $modules
    done
}

corpus() {
    CARGO_TARGET_DIR=$target/replay fuzz/run replay
}

fuzz() {
    fuzz/run smoke 60
    fuzz/run dense
}

mutants() {
    python3 vectors/check.py --sabotage
    scripts/mutants
}

coverage() {
    # scripts/coverage runs every test, so the tests of those vectors must skip themselves.
    has_published_vectors || export TIDINGS_SKIPS=allow
    cargo_tool cargo-llvm-cov 0.9.1 llvm-cov
    # The LLVM tools must match the compiler's LLVM version.
    local llvm bin
    llvm=$(rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')
    bin=/usr/lib/llvm-$llvm/bin
    need "$bin/llvm-cov=llvm-$llvm"
    PATH=$tools/bin:$PATH LLVM_COV=$bin/llvm-cov LLVM_PROFDATA=$bin/llvm-profdata \
        scripts/coverage --least 95
}
