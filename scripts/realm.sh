# Shared by the tests in which C and embedded nodes join a realm of `tidings up`.
# They source this file from the root of the repository.

source scripts/targets.sh

# start_realm FLAG...: moves into a temporary folder, and runs `up` there over TLS. The exit ends
# all background jobs.
start_realm() {
    scratch=$(mktemp -d)
    trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$scratch"' EXIT
    cd "$scratch"
    "$TIDINGS" up realm --group demo/acme --keep 7d --listen tls://127.0.0.1:0 "$@" >up.log 2>&1 &
    wait_for up.log "is ready"
}

# invite NAME FLAG...: writes NAME.json.
invite() {
    "$TIDINGS" invite realm "$@" --json >"$1.json" 2>invite.log || fail "cannot invite $1"
}

# wait_for FILE PATTERN
wait_for() {
    local until=$((SECONDS + 60))
    until grep -qs -- "$2" "$1"; do
        [ "$SECONDS" -lt "$until" ] || fail "$1 never had $2"
        sleep 0.05
    done
}

# payloads FILE: the payloads in lines of JSON, which are numbers as text.
payloads() {
    sed -n 's/.*"payload":"\([0-9]*\)".*/\1/p' "$1"
}

fail() {
    tail -n 8 -- *.log >&2
    echo "FAILED: $1" >&2
    exit 1
}
