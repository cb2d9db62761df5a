# Checks what we ship, and that it works with earlier releases.

# Does the compiling for the stage `compatibility`.
releases() {
    against_releases build programs
}

compatibility() {
    need faketime mosquitto nats-server node npm chromium /usr/bin/rustc
    local jobs=(programs files wire streams)
    ! is_full || jobs+=(packages)
    against_releases "${jobs[@]}"
}

# against_releases JOB...: runs jobs of the compatibility script.
against_releases() {
    if [ "$(git rev-parse --is-shallow-repository)" = true ] && ! git fetch --unshallow; then
        echo "!! not run: this shallow clone does not contain the releases"
        return
    fi
    is_full || set -- --latest "$@"
    python3 scripts/compatibility "$@"
}

# The deep stage `installs` also builds and runs the packages.
packages() {
    need systemd-analyze jq
    built tidings --version
    TIDINGS=$target/debug/tidings packaging/check unit contents
}

installs() {
    need jq dpkg-shlibdeps=dpkg-dev
    cargo_tool cargo-deb 3.8.0
    PATH=$tools/bin:$PATH packaging/check crates git deb
}

wheels() {
    drivers/python/run wheel command sdist git build long-faults
}

tarball() {
    need faketime node npm chromium openssl nginx=nginx-light /usr/bin/rustc
    built tidings --version
    drivers/js/run deep
}
