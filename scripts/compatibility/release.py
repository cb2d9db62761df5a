"""Compiles the code of each release, which it reads from the git history.

Cargo reuses a compiled dependency only if its features and profile are the same. The released code
therefore joins a mirror of the current workspace, and `--workspace` selects the same features there
as in `cargo test --workspace`. The releases compile only their own crates.
"""

import json
import os
import shutil
import subprocess
import sys
import tomllib
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
WORK = TARGET / "releases"
MIRROR = WORK / "workspace"
CURRENT = TARGET / "debug/tidings"
CURRENT_LOGGER = TARGET / "debug/examples/logger"
# The command that runs a program with the current Python package.
WITH_PACKAGE = ("env", f"PYTHONPATH={TARGET}/python/site")
# Released code runs too briefly to repay an optimised core.
UNOPTIMISED = "--config=profile.test.package.tidings.opt-level=0"

# A package, a target or a dependency, as `cargo metadata` describes it.
Metadata = dict[str, Any]


@dataclass(frozen=True)
class Release:
    version: str
    commit: str

    def is_at_least(self, other: "Release") -> bool:
        return RELEASES.index(self) >= RELEASES.index(other)

    @property
    def tree(self) -> Path:
        return WORK / self.commit

    @property
    def command(self) -> Path:
        return TARGET / f"debug/examples/tidings-{self.commit}"

    def valve(self, crates: str) -> Path:
        """The release's example `valve`, compiled with the `released` or the `current` crates."""
        return TARGET / f"debug/examples/valve-{self.commit}-{crates}"

    @property
    def logger(self) -> Path:
        """The release's example `logger`, compiled with its own crates."""
        return TARGET / f"debug/examples/logger-{self.commit}"

    @property
    def directions(self) -> list[tuple[str, Path, Path]]:
        """Both orders of the released and the current command, each with the name of the first."""
        return [("released", self.command, CURRENT), ("current", CURRENT, self.command)]


FIRST = Release("0.1.0", "8aa17a3")
SECOND = Release("0.1.1", "3855931")
# This release added kept realms, signed exports and `up`.
THIRD = Release("0.1.2", "5ff95525")
# This one added the Python and npm packages, invitations, backups and the second forms of the log
# and of `periods.keys`.
FOURTH = Release("0.1.3", "2f879e0d")
# This one added outboxes, tallies, terms, passes, derived keys and logs that refuse when full.
FIFTH = Release("0.1.4", "97fef204")
# This one added outbox format 2, positions of version 2, log formats 3 and 4, stream layout 2, the
# backups of a backbone, and relays.
SIXTH = Release("0.1.5", "7b137460")
# This one added presence, a station's saved quotas and terms, and the saves of an upload.
SEVENTH = Release("0.1.6", "730b78ff")
# This one added the wrapped position of an `Endpoint`, and keeps the saves of an upload.
EIGHTH = Release("0.1.7", "031c48e8")
# This one added the outbox in flash, and its store.
NINTH = Release("0.1.8", "9d720873")
RELEASES = [FIRST, SECOND, THIRD, FOURTH, FIFTH, SIXTH, SEVENTH, EIGHTH, NINTH]


def build_commands(releases: list[Release]) -> None:
    """Builds the current command, each release's command unoptimised, and the devices."""
    # With an example among the targets, cargo selects the features of the test build.
    current = build(ROOT, "--locked", "--bin=tidings", "--example=own_loop", "--example=logger")
    write_mirror(releases)
    examples = [f"--example={release.command.name}" for release in releases]
    released = build(MIRROR, *examples, UNOPTIMISED)
    for release in releases:
        if release.is_at_least(EIGHTH):
            old_core, new_core = released[release.tree / "core"], current[ROOT / "core"]
            compile_example(release, "valve", release.valve("current"), tidings=new_core)
            compile_example(release, "valve", release.valve("released"), tidings=old_core)
        if release == NINTH:
            names = ["embassy_futures", "embedded_storage_async", "sequential_storage"]
            libraries = {name: library_named(name, current) for name in names}
            compile_example(release, "logger", release.logger, tidings=old_core, **libraries)


def build(workspace: Path, *arguments: str) -> dict[Path, Path]:
    """Builds, and returns the compiled library of each crate by the crate's folder."""
    lines = cargo(workspace, "build", *arguments, "--message-format=json-render-diagnostics")
    return {
        Path(message["manifest_path"]).parent: Path(file)
        for message in map(json.loads, lines.splitlines())
        for file in message.get("filenames", [])
        if file.endswith(".rlib")
    }


def library_named(name: str, libraries: dict[Path, Path]) -> Path:
    return next(file for file in libraries.values() if file.name.startswith(f"lib{name}-"))


def compile_example(release: Release, name: str, output: Path, **libraries: Path) -> None:
    """Calls rustc itself, because cargo would compile the current core again for the mirror."""
    source = release.tree / f"core/examples/{name}/main.rs"
    flags = ["--edition=2024", "--cap-lints=allow", f"-Ldependency={TARGET}/debug/deps"]
    flags += [f"--extern={crate}={file}" for crate, file in libraries.items()]
    subprocess.run(["rustc", *flags, source, "-o", output], cwd=ROOT, check=True)


def check_programs(releases: list[Release]) -> None:
    """Compiles each release's examples, tests and command in the mirror, with the current crates."""
    cargo(MIRROR, "check", "--keep-going", "--test=released-*", CARGO_BIN_EXE_tidings="tidings")
    for release in releases:
        in_c = list(release.tree.glob("drivers/c/examples/*.c"))
        for source in in_c:
            compiler = ["cc", "-std=c11", "-fsyntax-only", "-Wall", "-Werror"]
            subprocess.run([*compiler, f"-I{ROOT}/drivers/c/include", source], check=True)
        count = len(in_c) + sum(len(programs_of(crate)) for crate in crates_of(release))
        print(f"{count} programs of {release.version} compile unchanged")


def cargo(workspace: Path, *arguments: str, **environment: str) -> str:
    """Runs cargo, and returns its standard output."""
    places = [f"--manifest-path={workspace}/Cargo.toml", f"--target-dir={TARGET}"]
    command = ["cargo", *arguments, "--profile=test", "--workspace", *places]
    # Cargo reads the compiler flags from the `.cargo` folder of its working directory.
    return subprocess.check_output(command, cwd=ROOT, env=os.environ | environment, text=True)


def write_mirror(releases: list[Release]) -> None:
    """Writes a workspace of links to the current crates, and of packages for the released code."""
    shutil.rmtree(MIRROR, ignore_errors=True)
    MIRROR.mkdir(parents=True)
    shutil.copy(ROOT / "Cargo.lock", MIRROR)
    manifest = (ROOT / "Cargo.toml").read_text()
    for folder in {Path(path).parts[0] for path in tomllib.loads(manifest)["workspace"]["members"]}:
        (MIRROR / folder).symlink_to(ROOT / folder)
    manifest = manifest.replace("\nmembers = [", '\nmembers = ["released/*", ', 1)
    (MIRROR / "Cargo.toml").write_text(manifest)

    current = current_crates()
    for release in releases:
        for crate in crates_of(release):
            if programs_of(crate):
                write_programs(release, crate, current)
            if crate["name"] == "tidings-cli":
                write_command(release, crate)


def current_crates() -> dict[str, Path]:
    """Returns the folder of each current crate in the mirror."""
    return {crate["name"]: MIRROR / folder_of(crate, ROOT) for crate in members_of(ROOT)}


def write_programs(release: Release, crate: Metadata, current: dict[str, Path]) -> None:
    """Writes a package that has a crate's programs as its tests, and uses the current crates."""
    name = f"released-{release.commit}-{crate['name']}"
    dependencies = list(crate["dependencies"])
    if any(target["kind"] == ["lib"] for target in crate["targets"]):
        dependencies.append({"name": crate["name"], "features": list(crate["features"])})
    dependencies = [each | {"path": current.get(each["name"])} for each in dependencies]
    targets = [
        table("[test]", name=f"{name}-{each['kind'][0]}-{each['name']}", path=each["src_path"])
        for each in programs_of(crate)
    ]
    write_package(name, crate, dependencies, targets)


def write_command(release: Release, crate: Metadata) -> None:
    """Writes a package that has the command as its example, and uses the release's own crates."""
    name = release.command.name
    dependencies = [each for each in crate["dependencies"] if each["kind"] is None]
    if release.is_at_least(EIGHTH):
        # The valve uses the same compiled core, and needs its own TLS.
        next(each for each in dependencies if each["name"] == "tidings")["features"].append("tls")
    main = next(each["src_path"] for each in crate["targets"] if each["kind"] == ["bin"])
    write_package(name, crate, dependencies, [table("[example]", name=name, path=main)])


def write_package(
    name: str, crate: Metadata, dependencies: list[Metadata], targets: list[str]
) -> None:
    # The programs test the crate's features with `cfg`, so the package enables the same names.
    features: dict[str, list[str]] = {each: [] for each in crate["features"] if each != "default"}
    tables = [
        table("package", name=name, version=crate["version"], edition=crate["edition"]),
        table("lints.rust", warnings="allow"),
        table("features", default=list(features), **features),
        *map(dependency_table, dependencies),
        *targets,
    ]
    folder = MIRROR / "released" / name
    folder.mkdir(parents=True)
    (folder / "Cargo.toml").write_text("\n".join(tables))


def dependency_table(dependency: Metadata) -> str:
    platform = f"target.'{dependency['target']}'." if dependency.get("target") else ""
    kind = f"{dependency['kind']}-" if dependency.get("kind") else ""
    path = dependency.get("path")
    keys = {"path": str(path)} if path else {"version": dependency["req"]}
    keys["features"] = dependency["features"]
    keys["default-features"] = dependency.get("uses_default_features", True)
    return table(f"{platform}{kind}dependencies.{dependency['name']}", **keys)


def table(header: str, /, **keys: object) -> str:
    """Formats a TOML table. Strings, booleans and arrays have the same syntax in JSON."""
    lines = (f"{key} = {json.dumps(value, ensure_ascii=False)}\n" for key, value in keys.items())
    return f"[{header}]\n{''.join(lines)}"


def programs_of(crate: Metadata) -> list[Metadata]:
    return [each for each in crate["targets"] if each["kind"][0] in ("bin", "example", "test")]


def crates_of(release: Release) -> list[Metadata]:
    """Returns the core and the drivers of a release."""
    if not release.tree.exists():
        extract(release)
    crates = members_of(release.tree)
    return [crate for crate in crates if folder_of(crate, release.tree).parts[0] != "benches"]


def extract(release: Release) -> None:
    archive = subprocess.run(
        ["git", "archive", release.commit], cwd=ROOT, stdout=subprocess.PIPE, check=False
    )
    if archive.returncode != 0:
        sys.exit(f"commit {release.commit} is not in this clone: run `git fetch --unshallow`")
    partial = release.tree.with_suffix(".partial")
    partial.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x"], cwd=partial, input=archive.stdout, check=True)
    if release == SECOND:
        # Its manifest has the version of the first release, and one lock file cannot hold both.
        manifest = partial / "Cargo.toml"
        manifest.write_text(manifest.read_text().replace('"0.1.0"', f'"{release.version}"'))
    partial.rename(release.tree)


def members_of(workspace: Path) -> list[Metadata]:
    command = ["cargo", "metadata", "--no-deps", "--format-version=1"]
    members: list[Metadata] = json.loads(subprocess.check_output(command, cwd=workspace))[
        "packages"
    ]
    return members


def folder_of(crate: Metadata, workspace: Path) -> Path:
    return Path(crate["manifest_path"]).parent.relative_to(workspace)
