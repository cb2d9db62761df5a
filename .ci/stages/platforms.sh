# Tests the bindings and the firmware, and their conformance.

# Does the compiling for the stage `pytest`.
extension() {
    drivers/python/run build
}

# The Python package: ruff, mypy, its stubs and tests, the examples of the manual and the faults.
pytest() {
    need mosquitto
    # How a program exits depends on the interpreter, so `full` also tries an old and a new one.
    local version root
    for version in 3.10 3.13; do
        is_full || break
        root=$tools/python-$version
        if [ -x "$root/bin/python" ] ||
            micromamba create -q -y -p "$root" --override-channels -c conda-forge "python=$version"
        then
            export TIDINGS_PYTHONS=${TIDINGS_PYTHONS:-}:$root/bin/python
        else
            echo "SKIPPED: Python $version needs micromamba"
            [ "$TIDINGS_SKIPS" = allow ]
        fi
    done
    drivers/python/run
}

# Does the compiling for the stage `javascript`, and runs tsc, eslint and prettier.
module() {
    need node npm /usr/bin/rustc
    drivers/js/run build check
}

# The npm package under Node and in Chromium, and the examples of docs/javascript.md.
javascript() {
    need node npm chromium /usr/bin/rustc
    drivers/js/run build peers test browser
}

c() {
    need cbindgen
    drivers/c/run
}

# Each client against the promises that all of them share. It reuses the builds of the stages
# `build`, `extension` and `module`.
clients() {
    need faketime nats-server node npm /usr/bin/rustc
    drivers/js/run build peers
    cargo test --locked --workspace --no-run -q # two of the programs are examples
    # AddressSanitizer does not start under libfaketime.
    source scripts/targets.sh
    compile_c on_c vectors/conformance/programs/on_c.c -fno-sanitize=all
    cargo test --locked --workspace --test cli -- --ignored --test-threads 8 promises::clients:: |
        tee "$target/clients.log"
    grep -q '^test stories::' "$target/clients.log"
}

# The embedded node over its async driver, on the host.
device() {
    if is_full; then drivers/embedded/run; else drivers/embedded/run --short; fi
}

# Does the compiling for the stage `firmware`.
image() {
    need qemu-system-arm /usr/bin/rustc
    drivers/embedded/firmware/run --build-only
}

firmware() {
    need qemu-system-arm /usr/bin/rustc
    drivers/embedded/firmware/run
}

firmware_tls() {
    need faketime qemu-system-arm /usr/bin/rustc
    drivers/embedded/firmware/run --tls
}

wasm() {
    need node /usr/bin/rustc
    vectors/conformance/wasm/run
}

conformance() {
    if is_full; then scripts/conformance; else scripts/conformance --short; fi
}

# The Python and npm packages against the conformance profiles.
profiles() {
    need node npm /usr/bin/rustc
    drivers/js/run build peers
    scripts/conformance --packages
}

# The conformance cases against slow programs. It mostly waits.
delayed() {
    need cc node
    scripts/conformance --delayed
}
