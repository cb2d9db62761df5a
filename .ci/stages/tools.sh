# Installs what the other stages need.

# The programs that the standard stages need, and their Debian packages.
declare -A debian=(
    [cc]="gcc libc6-dev" [c++]=g++ [cbindgen]=cbindgen [jq]=jq [nats-server]=nats-server
    [chromium]=chromium [faketime]=faketime [node]=nodejs [npm]=npm
    [mosquitto]=mosquitto [openssl]=openssl [promtool]=prometheus [qemu-system-arm]=qemu-system-arm
    [strace]=strace [/usr/bin/rustc]="rustc-web rust-web-src" [systemd-analyze]=systemd [tc]=iproute2
)

disk_gb=10

fetch() {
    # On a full disk the linker dies of SIGBUS, which is hard to diagnose.
    local free
    free=$(df -P -k "$target" | awk 'NR == 2 { print int($4 / 1048576) }')
    [ "$free" -ge "$disk_gb" ] ||
        echo "!! $free GB free, $disk_gb needed: free some space or set CARGO_TARGET_DIR"
    cargo clippy --version || rustup component add clippy rustfmt
    need cc c++ jq
    cargo fetch --locked
}

tools() {
    need "${!debian[@]}"
}

# need PROGRAM[=PACKAGE]...: installs the missing programs. `debian` names the default packages.
need() {
    local each missing=()
    for each in "$@"; do
        command -v "${each%=*}" >/dev/null || missing+=(${debian[$each]:-${each#*=}})
    done
    [ ${#missing[@]} -gt 0 ] || return 0
    apt-get update -q
    apt-get install -y --no-install-recommends "${missing[@]}"
}

# cargo_tool NAME VERSION [SUBCOMMAND]: builds exactly this version, once.
cargo_tool() {
    "$tools/bin/$1" "${@:3}" --version 2>/dev/null | grep -qF "$2" && return
    cargo install --locked --debug --root "$tools" "$1@$2"
}

# conda_tool NAME VERSION: puts exactly this version of a Rust program on the PATH. Building one
# takes minutes, so conda-forge's build is preferred.
conda_tool() {
    local root=$tools/$1-$2
    if [ ! -x "$root/bin/$1" ] &&
        ! micromamba create -q -y -p "$root" --override-channels -c conda-forge "$1=$2"; then
        root=$tools
        cargo_tool "$1" "$2"
    fi
    PATH=$root/bin:$PATH
}
