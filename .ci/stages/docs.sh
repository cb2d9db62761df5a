# Checks the manual, the rustdoc and their examples.

lychee_version=0.23.0

tidy() {
    python3 scripts/docs/tidy.py
    conda_tool lychee "$lychee_version"
    python3 scripts/docs/links.py
    scripts/mutants --pick 0 # checks that every mutant still matches the source
    grep -qF "$test_command" README.md
}

docs() {
    local doc=(cargo doc --locked --profile test --no-deps --all-features)
    export RUSTDOCFLAGS="-D warnings"
    # With an example among the targets, cargo reuses the dependencies that `lint` has checked.
    "${doc[@]}" --workspace --lib --example own_loop
    "${doc[@]}" -p tidings --document-private-items
}

# Builds the manual as a book, and checks the links of the result.
book() {
    conda_tool mdbook 0.5.2
    conda_tool lychee "$lychee_version"
    mdbook build --dest-dir "$target/book"
    lychee --offline --include-fragments --no-progress --root-dir "$target/book" \
        "$target/book/**/*.html"
}

examples() {
    built examples/hello
    built examples/hello_blocking
    built examples/workers
}

# The shell examples of the manual.
manual() {
    need nats-server tc
    built tidings --version
    python3 scripts/docs/manual.py "$target/debug/tidings"
}
