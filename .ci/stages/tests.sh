# Builds and runs the tests of the workspace.

build() {
    cargo test --locked --workspace --no-run
    (source scripts/targets.sh; build_workspace)
}

tests() {
    need faketime nats-server node openssl promtool strace
    local without=()
    has_published_vectors || without=(--skip published_vectors::)
    $test_command -- "${without[@]}"
}

slow_tests() {
    need faketime nats-server node openssl promtool strace
    scripts/slow-tests
}

# `slow_tests` plays the everyday faults against the command and one sealed driver. This stage plays
# them against the other drivers. They mostly wait, so more of them than usual run at once.
faults() {
    cargo test --locked --workspace --no-run -q # the faults run examples
    cargo test --locked --workspace --test cli -- --ignored --test-threads 12 {tokio,mio}_short \
        --skip sealed_tokio_short | tee "$target/faults.log"
    local run
    for run in {tokio,mio,sealed_mio}_short; do
        grep -q "::$run " "$target/faults.log" || { echo "no test is named $run"; return 1; }
    done
}

# The table of promises, with the command in each layout.
layouts() {
    play_cells layouts
}

# The same table, with the relay inside a program: on tokio, on mio and on `StationEndpoint`.
hosts() {
    play_cells hosts
}

# play_cells STAGE: plays the cells that name this stage. A cell mostly waits, so many run at once.
play_cells() {
    need faketime nats-server
    cargo test --locked --workspace --no-run -q # the cells run examples
    local test=(cargo test --locked --workspace --test cli --) listed names
    # With `--bench`, a test program runs none of its tests, and prints why each is ignored.
    listed=$("${test[@]}" --bench)
    mapfile -t names < <(sed -n "s/^test \([^ ]*\) .* ignored, the stage .$1. plays it$/\1/p" <<<"$listed")
    [ ${#names[@]} -gt 0 ] || { echo "no cell names the stage $1"; return 1; }
    "${test[@]}" --ignored --exact --test-threads 16 "${names[@]}"
}

# One short story of accidents for each layout, and those that have found a fault.
stories() {
    need faketime nats-server
    cargo test --locked --workspace --no-run -q # the stories run an example
    cargo test --locked --workspace --test cli -- --ignored --test-threads 6 stories::a_ |
        tee "$target/stories.log"
    grep -q '^test stories::' "$target/stories.log"
}

namespaces() {
    need tc
    cargo test --locked --workspace --test namespaces -- --ignored
}

# The commands share one release build of the workspace, except the last.
soak() {
    need nats-server
    local without=()
    has_published_vectors || without=(--skip published_vectors::)
    cargo build --locked --release --workspace --examples # the faults also run the guide's programs
    local sim=$target/release/examples/sim test=(cargo test --locked --release --workspace --test)
    local cli=("${test[@]}" cli -- --include-ignored)
    "$sim" --count 100000
    "$sim" --mesh --count 100000
    "$sim" --backbone --count 20000
    "$sim" --backbone --batches --count 5000
    "$sim" --batches --count 20000
    "$sim" --batches --mesh --count 20000
    "$sim" --membership --count 1000
    "$sim" --accidents --count 20000
    "$sim" --resending --count 20000
    "$sim" --kept --count 20000
    "$sim" --weeks --count 20000
    "$sim" --outbox --count 20000
    "$sim" --tallies --count 20000
    "$sim" --capacity --count 3000
    "$sim" --issuers --count 20000
    "$sim" --latest --count 20000
    TIDINGS_CHURN_MEMBERS=10000 "${test[@]}" groups -- "${without[@]}"
    TIDINGS_CLUSTER_PUBLICATIONS=200000 "${cli[@]}" backbone:: \
        --skip faults:: --test-threads 2
    "${test[@]}" cli -- --ignored daily_use:: --test-threads 2
    TIDINGS_OUTBOX_KILLS=200 TIDINGS_OUTBOX_RUNS=500 "${cli[@]}" daily_use::outbox::
    TIDINGS_OUTBOX_LOOP_KILLS=10 "${cli[@]}" own_drivers
    TIDINGS_PROOF_FACTS=100000 "${cli[@]}" daily_use::proof::replays::
    TIDINGS_HOST_FAULTS=6 TIDINGS_HOST_SEEDS=20 "${cli[@]}" daily_use::up::hosts::
    TIDINGS_GUESTS=10000 "${cli[@]}" daily_use::many_members::
    TIDINGS_LINES=100000 "${cli[@]}" daily_use::end_to_end
    TIDINGS_OUTAGE_SECONDS=100 TIDINGS_OUTAGE_RATE=500 "${cli[@]}" outages::
    "${test[@]}" cli -- --ignored faults:: --skip={python,tokio_short,mio_short}
    cargo test --locked --release -p tidings-store --features log-store --lib log_store -- --ignored
}

# Stories with fresh seeds. Some begin on the previous release.
many_stories() {
    need faketime nats-server
    python3 scripts/compatibility build
    cargo test --locked --workspace --no-run -q
    local released='from release import RELEASED; print(RELEASED)'
    TIDINGS_STORY_RELEASE=$(PYTHONPATH=scripts/compatibility python3 -c "$released") \
        TIDINGS_STORY_SECONDS=${TIDINGS_STORY_SECONDS:-3600} \
        cargo test --locked --workspace --test cli -- --ignored --nocapture stories::drawn
}

# The standard stages use the installed nats-server, which is the oldest that a backbone supports.
nats() {
    local current
    current=$(scripts/current-nats "$tools/nats")
    export PATH=$current:$PATH
    cargo test --locked --workspace --test cli backbone::
    scripts/slow-tests backbone::
    cargo test --locked --workspace --test cli -- --include-ignored \
        hosts::{interruptions,limits,moves,refusals,restores,saves,uploads}
    cargo test --locked --workspace --test cli -- --include-ignored replicated
}

# Instruction counts can fail this stage, but times cannot.
benches() {
    need valgrind=valgrind
    cargo test --locked -p tidings-benches --bench paths
    cargo run --locked --profile dist -p tidings-benches --example instructions
    cargo clippy --locked --manifest-path benches/peers/Cargo.toml --target-dir "$target" -- -D warnings
    cp Cargo.lock benches/features
    cargo clippy --manifest-path benches/features/Cargo.toml --target-dir "$target" -- -D warnings
}

# built PATH ARGUMENT...: runs a program from the test build, so that nothing is compiled twice.
built() {
    cargo test --locked --workspace --no-run -q
    "$target/debug/$1" "${@:2}"
}

# Macula publishes vectors for its AES-GCM seal and its requests for group keys. They are not ours to
# redistribute, and no stage can install them, so their tests run only if you name their folder.
has_published_vectors() {
    [ -z "${TIDINGS_PUBLISHED_VECTORS:-}" ] || return 0
    echo "!! not run: the tests of Macula's vectors. set TIDINGS_PUBLISHED_VECTORS to their folder"
    return 1
}
