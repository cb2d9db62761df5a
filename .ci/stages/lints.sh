# Checks the source without running it.

format() {
    cargo fmt --all --check
    local crate
    for crate in fuzz benches/peers benches/features drivers/js/bindgen; do
        cargo fmt --manifest-path "$crate/Cargo.toml" --check
    done
}

# ruff checks source and tests, and mypy checks source. ruff.toml lists the exempt files.
python() {
    local bin sources
    bin=$(source scripts/targets.sh; python_tools)
    "$bin/ruff" check --no-cache
    mapfile -t sources < <("$bin/ruff" check --show-files | sed "s|^$PWD/||" | grep '\.py$' |
        grep -vE '(^|/)(tests/|test_)')
    "$bin/mypy" --cache-dir "$target/mypy" --strict --follow-imports=silent \
        --allow-untyped-calls "${sources[@]}"
}

# `features`, `systems`, `lint_fuzz` and `lint_firmware` lint what these commands do not reach.
lint() {
    cargo clippy --locked --workspace --all-targets --all-features -- -D warnings
    # The command alone lacks the features that other crates of the workspace enable. Cargo checks
    # the core and most dependencies again for it.
    ! is_full || cargo clippy --locked -p tidings-cli --no-default-features -- -D warnings
    builds_without '.*sqlite.*' -p tidings-tokio -p tidings-mio
    builds_without 'rustls.*' -p tidings
    # The portable TLS provider and the tour must build without a C compiler.
    local with_c='cc|aws-lc-.*|ring'
    builds_without "$with_c" -p tidings --features tls
    builds_without "$with_c" -p tidings-tour
    if comm -23 <(crates_with_features) <(crates_with_features --workspace) | grep .; then
        echo "cargo test compiles these again: add their features to drivers/tests/features"
        return 1
    fi
}

# crates_with_features ARGUMENT...: lists what the tests of these packages compile.
crates_with_features() {
    cargo tree --locked --prefix none --format '{p} {f}' "$@" | sed 's/ (\*)$//' | sort -u
}

# builds_without PATTERN ARGUMENT...: fails if these packages and features need a matching crate.
builds_without() {
    local crates
    crates=$(cargo tree --locked --edges normal,build --prefix none "${@:2}")
    if grep -E "^($1) v" <<<"$crates"; then
        echo "cargo build ${*:2} must not compile these crates"
        return 1
    fi
}

# This stage and `corpus` share a build folder, so libFuzzer is compiled once. Cargo would make them
# wait for the workspace's folder, which other stages use meanwhile.
lint_fuzz() {
    local features=()
    ! is_full || features=(--all-features) # they compile aws-lc again
    cargo clippy --locked --manifest-path fuzz/Cargo.toml --target-dir "$target/replay" \
        "${features[@]}" -- -D warnings
}

lint_firmware() {
    drivers/embedded/firmware/run --lint
}

# Cargo unifies features across a workspace, which hides one that a library forgets to ask for. This
# stage therefore checks each library without its defaults, and `full` also with each feature alone.
features() {
    local name sets set check
    while read -r name sets; do
        [ "$name" != tidings ] || sets+=" alloc,aes-gcm alloc,tls std,tls"
        is_full || sets=
        for set in "" $sets; do
            echo "-- $name: ${set:-no features}"
            # Only these two sets have much code that `lint` does not reach.
            case $name:$set in tidings: | tidings:alloc) check=clippy ;; *) check=check ;; esac
            RUSTFLAGS="-D warnings" cargo "$check" --locked -q -p "$name" --no-default-features \
                --features "$set" --target-dir "$target/features"
        done
    done < <(libraries)
}

# libraries: prints a line for each published library, with its name and its public features.
libraries() {
    cargo metadata --no-deps --format-version 1 | jq -r '.packages[] |
        select(.publish == null and any(.targets[]; .kind == ["lib"])) |
        select(.name != "tidings-cli") |
        [.name, (.features | keys[] | select(test("^default$|^__") | not))] | join(" ")'
}

systems() {
    need jq
    scripts/other-systems
}

# Like `features`, but for every package with its defaults, and for its tests.
alone() {
    local name
    for name in $(cargo metadata --no-deps --format-version 1 | jq -r '.packages[].name'); do
        echo "-- $name"
        cargo check --locked -q -p "$name"
        cargo check --locked -q -p "$name" --all-targets
    done
}
