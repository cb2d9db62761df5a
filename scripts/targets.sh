# Shared by .ci/run and the `run` scripts for C, Python, JavaScript, firmware and WebAssembly.
# They source this file from the root of the repository.

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
TIDINGS=${TIDINGS:-$target/debug/tidings}

# require PROGRAM PACKAGES: names the Debian packages if the program is missing.
require() {
    command -v "$1" >/dev/null || { echo "$1 is missing: apt-get install $2" >&2; exit 2; }
}

# Shares one build with `cargo test --workspace`. The example makes cargo select the same features.
build_workspace() {
    "${CARGO:-cargo}" build --locked --profile test --workspace --lib --bin tidings \
        --bin tidings-exchange --example own_loop "$@"
}

# cross TRIPLE STD_CRATES CARGO_ARGUMENT...: runs cargo for another target. Without a prebuilt
# standard library for it, Debian's compiler builds STD_CRATES from source. The Cargo profile is
# $cross_profile, by default release.
cross() {
    local command=(cargo "${@:3}" --locked --profile "${cross_profile:-release}" --target "$1"
        --target-dir "$target/cross")
    if [ -d "$(rustc --print target-libdir --target "$1")" ]; then
        "${command[@]}"
        return
    fi
    require /usr/bin/rustc "rustc-web rust-web-src, or rustup target add $1"
    local linker
    linker=$(dirname "$(rustc --print target-libdir)")/bin/rust-lld
    RUSTC=/usr/bin/rustc RUSTC_BOOTSTRAP=1 "${command[@]}" -Zbuild-std="$2" \
        --config "target.$1.linker='$linker'"
}

# compile_c NAME ARGUMENT...: builds $target/c/NAME with the sanitizers.
compile_c() {
    mkdir -p "$target/c"
    cc -std=c11 -g -Wall -Wextra -Wpedantic -Werror -fsanitize=address,undefined \
        -fno-sanitize-recover=all -Idrivers/c/include "${@:2}" "$target/debug/libtidings_c.a" \
        -Wl,--gc-sections -lpthread -ldl -lm -o "$target/c/$1"
}

# python_tools: installs the pinned Python tools, and prints the folder of their programs.
python_tools() {
    local root=$target/ci-tools/python
    [ -x "$root/bin/pip" ] || python3 -m venv "$root" >&2
    "$root/bin/pip" install -q --disable-pip-version-check -r drivers/python/requirements.txt >&2 &&
        echo "$root/bin"
}
