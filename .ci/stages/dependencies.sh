# Checks the crates that we depend on, and that we fit beside others.

# The peers take minutes to build, so only their lock file is checked.
peers() {
    cargo metadata --locked --format-version 1 --manifest-path benches/peers/Cargo.toml >/dev/null
}

# Cargo must find versions for the programs of `neighbours`, and for us beside other common crates.
resolution() {
    rustfmt --check --edition 2024 scripts/neighbours/*.rs
    python3 scripts/neighbours.py resolve
}

deny() {
    conda_tool cargo-deny 0.19.0
    cargo-deny --offline --all-features check licenses bans sources
}

# Known vulnerabilities in the locked dependencies. Not every machine can reach their database.
advisories() {
    conda_tool cargo-deny 0.19.0
    if cargo-deny fetch db; then
        cargo-deny --all-features check --disable-fetch advisories
    else
        echo "!! not run: no advisories were checked, because their database could not be fetched"
    fi
}

# Outside programs: with the oldest allowed dependencies, and beside sqlx, reqwest and async-nats.
neighbours() {
    need nats-server openssl
    python3 scripts/neighbours.py oldest beside
}
