"""Checks that the libraries fit into programs outside this workspace.

Usage: python3 scripts/neighbours.py resolve          only lets Cargo choose the versions
       python3 scripts/neighbours.py oldest beside    builds and runs these programs

Each program's package is generated in the target folder, and starts from the workspace's lock file.
A new release of another crate only gives Cargo one more choice, so it cannot fail `resolve`. A yank
of one of our oldest allowed versions does fail it. Raise that version in Cargo.toml then.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
SOURCES = ROOT / "scripts/neighbours"
WORK = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve() / "neighbours"

TOKIO = 'tokio = { version = "1", features = ["macros", "rt-multi-thread"] }'
GUIDES_RUSTLS = 'rustls = "0.23"'
GUIDES_LINE = "rustls::crypto::aws_lc_rs::default_provider().install_default().ok();"

# The other dependencies of beside.rs.
BESIDE = [
    TOKIO,
    GUIDES_RUSTLS,
    'async-nats = { version = "0.53", default-features = false, features = ["ring"] }',
    'reqwest = { version = "0.13", default-features = false, features = ["rustls"] }',
    'sqlx = { version = "0.9", default-features = false, features = ["runtime-tokio", "sqlite"] }',
]
# Each of these must resolve beside all libraries with all their features.
NEIGHBOURS = [
    'diesel = { version = "2.4", features = ["sqlite"] }',
    'sqlx = { version = "0.9", features = ["postgres", "runtime-tokio", "tls-rustls"] }',
    'rumqttc = "0.25"',
    'tokio = "~1.51"',
    'tokio = "~1.53"',
    'hpke = "0.15.2"',
]

# A package, as `cargo metadata` describes it.
Metadata = dict[str, Any]


def main() -> int:
    jobs = {"resolve": resolve, "oldest": run_oldest, "beside": run_beside}
    names = sys.argv[1:]
    if not names or not jobs.keys() >= set(names):
        print(__doc__)
        return 2
    for name in names:
        jobs[name]()
    return 0


def resolve() -> None:
    oldest_package()
    beside_package()
    for neighbour in NEIGHBOURS:
        package("neighbour", [neighbour, *all_libraries()], title=neighbour)
    check_that_tls_leaves_ring_alone()
    check_that_the_guide_is_followed()


def run_oldest() -> None:
    program = build(oldest_package())
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run([program], cwd=folder, check=True, timeout=600)


def run_beside() -> None:
    manifest = beside_package()
    # A new user gets the newest versions, which may deprecate the guide's line or change a vector.
    cargo(manifest, "update", "--quiet")
    program = build(manifest)
    with tempfile.TemporaryDirectory() as folder, nats_server(Path(folder)) as addresses:
        subprocess.run([program, *addresses], cwd=folder, check=True, timeout=600)


def check_that_tls_leaves_ring_alone() -> None:
    """rustls chooses `ring` by itself, without a panic, unless one of two features is on too."""
    ring = 'rustls = { version = "0.23", default-features = false, features = ["ring", "std"] }'
    manifest = package("portable", [library("tidings", ["tls"]), ring])
    tree = cargo(manifest, "tree", "--quiet", "--package=rustls", "--depth=0", "--format={f}")
    features = set(tree.strip().split(","))
    if features & {"ring", "aws_lc_rs", "custom-provider"} != {"ring"}:
        sys.exit(f"the feature `tls` must enable no provider, but rustls has {sorted(features)}")


def check_that_the_guide_is_followed() -> None:
    guide = ROOT / "docs/guide.md"
    quotes = [(guide, GUIDES_RUSTLS), (guide, GUIDES_LINE), (SOURCES / "beside.rs", GUIDES_LINE)]
    for file, text in quotes:
        # rustfmt breaks the line.
        if "".join(text.split()) not in "".join(file.read_text().split()):
            sys.exit(f"{file.relative_to(ROOT)} must contain: {text}")


def oldest_package() -> Path:
    # No target matches this table, so it selects versions without changing what is compiled.
    pins = ["[target.'cfg(any())'.dependencies]"]
    for name, version in oldest_versions().items():
        pins.append(f'{name} = {{ version = "={version}", default-features = false }}')
    return package("oldest", [TOKIO, *all_libraries(), *pins])


def beside_package() -> Path:
    ours = [library("tidings-tokio", ["outbox"]), library("tidings-conformance", [])]
    return package("beside", [*ours, *BESIDE])


def oldest_versions() -> dict[str, str]:
    """The oldest allowed version of each crate on which a library depends directly."""
    versions: dict[str, str] = {}
    for each in libraries().values():
        for dependency in each["dependencies"]:
            if dependency["kind"] == "dev" or "path" in dependency:
                continue
            name, version = dependency["name"], lower_bound(dependency["req"])
            if versions.setdefault(name, version) != version:
                sys.exit(f"the libraries ask for {name} {versions[name]} and {version}: choose one")
    return versions


def lower_bound(requirement: str) -> str:
    found = re.match(r"(?:\^|~|=|>=)([\d.]+)", requirement)
    if not found:
        sys.exit(f"the requirement {requirement} must begin with its oldest version")
    return ".".join([*found[1].split("."), "0", "0"][:3])


@cache
def libraries() -> dict[str, Metadata]:
    """The published crates that a program can link."""
    metadata = cargo(ROOT / "Cargo.toml", "metadata", "--no-deps", "--format-version=1")
    return {
        each["name"]: each
        for each in json.loads(metadata)["packages"]
        if each["name"] != "tidings-cli"  # its library has no public interface
        if each["publish"] != [] and any("lib" in target["kind"] for target in each["targets"])
    }


def all_libraries() -> list[str]:
    return [library(name, list(each["features"])) for name, each in libraries().items()]


def library(name: str, features: list[str]) -> str:
    """The line with which a manifest depends on one of our crates."""
    folder = str(Path(libraries()[name]["manifest_path"]).parent)
    return f"{name} = {{ path = {json.dumps(folder)}, features = {json.dumps(features)} }}"


def package(name: str, dependencies: list[str], title: str = "") -> Path:
    """Writes and resolves a package, and returns its manifest. Only a build needs NAME.rs."""
    print(f"-- {title or name}", flush=True)
    manifest = WORK / name / "Cargo.toml"
    manifest.parent.mkdir(parents=True, exist_ok=True)
    source = json.dumps(str(SOURCES / f"{name}.rs"))
    lines = [
        f'package = {{ name = "{name}", edition = "2024" }}',
        f'bin = [{{ name = "{name}", path = {source} }}]',
        "profile.dev = { debug = false, incremental = false }",
        "[workspace]",
        "[dependencies]",
        *dependencies,
    ]
    manifest.write_text("\n".join(lines) + "\n")
    shutil.copy(ROOT / "Cargo.lock", manifest.parent)
    cargo(manifest, "update", "--quiet", "--workspace")
    return manifest


def build(manifest: Path) -> Path:
    cargo(manifest, "build", "--locked", "--keep-going", f"--target-dir={WORK / 'target'}")
    return WORK / "target/debug" / manifest.parent.name


def cargo(manifest: Path, *arguments: str) -> str:
    command = ["cargo", *arguments, f"--manifest-path={manifest}"]
    return subprocess.check_output(command, text=True)


@contextmanager
def nats_server(folder: Path) -> Iterator[list[str]]:
    """Runs NATS with TLS and the certificate nats.pem. Yields its client and HTTPS URLs."""
    request = "req -x509 -newkey ed25519 -nodes -subj /CN=nats -addext subjectAltName=IP:127.0.0.1"
    files = "-config /dev/null -out nats.pem -keyout nats.key"
    subprocess.run(["openssl", *request.split(), *files.split()], cwd=folder, check=True)
    listen = "--addr 127.0.0.1 --port -1 --https_port -1 --ports_file_dir ."
    tls = "--tls --tlscert nats.pem --tlskey nats.key"
    with subprocess.Popen(["nats-server", *listen.split(), *tls.split()], cwd=folder) as server:
        try:
            ports = wait_for_json(folder / f"nats-server_{server.pid}.ports")
            yield [ports["nats"][0], ports["monitoring"][0]]
        finally:
            server.terminate()


def wait_for_json(file: Path) -> Any:
    deadline = time.monotonic() + 30
    while time.monotonic() < deadline:
        try:
            return json.loads(file.read_text())
        except (FileNotFoundError, json.JSONDecodeError):
            time.sleep(0.1)
    sys.exit(f"{file.name} was not written within 30 s")


if __name__ == "__main__":
    sys.exit(main())
