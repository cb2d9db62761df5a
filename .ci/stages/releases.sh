# Checks what we ship, and that it works with the previous release.

# Does the compiling for the stage `compatibility`.
releases() {
    against_release build programs
}

compatibility() {
    need faketime mosquitto nats-server node npm chromium /usr/bin/rustc
    local jobs=(programs files wire streams upgrades)
    ! is_full || jobs+=(packages)
    against_release "${jobs[@]}"
}

# against_release JOB...: runs jobs of the compatibility script.
against_release() {
    if [ "$(git rev-parse --is-shallow-repository)" = true ] && ! git fetch --unshallow; then
        echo "!! not run: this shallow clone does not contain the release"
        return
    fi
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
