"""Compiles the previous release, which it reads from the git history.

Cargo reuses a compiled dependency only if its features and profile are the same. The released code
therefore joins a mirror of the current workspace, and `--workspace` selects the same features there
as in `cargo test --workspace`. The release compiles only its own crates.
"""

import json
import os
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

import steps

# The previous release. Its version must differ from the workspace's, because one lock file holds
# the crates of both.
VERSION, COMMIT = "0.2.0", "3babb0dc"

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
WORK = TARGET / "releases"
MIRROR = WORK / "workspace"
TREE = WORK / COMMIT
# A copy of that tree, whose examples and manual have had the changelog's upgrade steps.
UPGRADED = WORK / "upgraded"
RELEASED = TARGET / f"debug/examples/tidings-{COMMIT}"
CURRENT = TARGET / "debug/tidings"
# Both orders of the released and the current command, each with the name of the first.
DIRECTIONS = [("released", RELEASED, CURRENT), ("current", CURRENT, RELEASED)]
# The example `logger` of each version, with its own crates.
LOGGER = TARGET / f"debug/examples/logger-{COMMIT}"
CURRENT_LOGGER = TARGET / "debug/examples/logger"
# The release's example `valve`, with the crates of each version.
VALVES = {name: TARGET / f"debug/examples/valve-{COMMIT}-{name}" for name, _, _ in DIRECTIONS}
# The program `calls.rs`, with the crates of each version.
CALL_PROGRAMS = {name: TARGET / f"debug/examples/calls-{name}" for name, _, _ in DIRECTIONS}
# The command that runs a program with the current Python package.
WITH_PACKAGE = ("env", f"PYTHONPATH={TARGET}/python/site")
# Released code runs too briefly to repay an optimised core.
UNOPTIMISED = "--config=profile.test.package.tidings.opt-level=0"
# These examples are tools for the project's own tests and measurements.
TOOLS = {"faulty_loop", "idle_links"}
# Only those tools and the tests use these features.
TOOL_FEATURES = {"__sim"}

# A package, a target or a dependency, as `cargo metadata` describes it.
Metadata = dict[str, Any]


def prepare() -> None:
    """Writes the release's tree, its upgraded copy and the mirror."""
    if not TREE.exists():
        extract()
    shutil.rmtree(UPGRADED, ignore_errors=True)
    shutil.copytree(TREE, UPGRADED, symlinks=True)
    steps.upgrade_examples(UPGRADED)
    write_mirror()


def build_commands() -> None:
    """Builds the current command, the released one unoptimised, and the other programs."""
    # With an example among the targets, cargo selects the features of the test build.
    current = build(ROOT, "--locked", "--bin=tidings", "--example=own_loop", "--example=logger")
    examples = [f"--example={program.name}" for program in (RELEASED, LOGGER)]
    released = build(MIRROR, *examples, UNOPTIMISED)
    versions = [("current", ROOT, UPGRADED, current), ("released", TREE, TREE, released)]
    for name, tree, programs, built in versions:
        valve = programs / "core/examples/valve/main.rs"
        compile_program(valve, VALVES[name], tidings=built[tree / "core"])
        (tokio,) = (file for file in built.values() if file.name.startswith("libtokio-"))
        crates = {"tidings_tokio": built[tree / "drivers/tokio"], "tokio": tokio}
        compile_program(Path(__file__).with_name("calls.rs"), CALL_PROGRAMS[name], **crates)


def build(workspace: Path, *arguments: str) -> dict[Path, Path]:
    """Builds, and returns the compiled library of each crate by the crate's folder."""
    lines = cargo(workspace, "build", *arguments, "--message-format=json-render-diagnostics")
    return {
        Path(message["manifest_path"]).parent: Path(file)
        for message in map(json.loads, lines.splitlines())
        for file in message.get("filenames", [])
        if file.endswith(".rlib")
    }


def compile_program(source: Path, output: Path, **crates: Path) -> None:
    """Calls rustc itself, because cargo would compile the current core again for the mirror."""
    flags = ["--edition=2024", "--cap-lints=allow", f"-Ldependency={TARGET}/debug/deps"]
    flags += [f"--extern={name}={file}" for name, file in crates.items()]
    subprocess.run(["rustc", *flags, str(source), "-o", str(output)], cwd=ROOT, check=True)


def check_examples() -> None:
    """Compiles the release's examples with the current crates and the current C header."""
    cargo(MIRROR, "check", "--keep-going", "--test=released-*")
    in_c = list(UPGRADED.glob("drivers/c/examples/*.c"))
    for source in in_c:
        compiler = ["cc", "-std=c11", "-fsyntax-only", "-Wall", "-Werror"]
        subprocess.run([*compiler, f"-I{ROOT}/drivers/c/include", source], check=True)
    count = len(in_c) + sum(len(examples_of(crate)) for crate in members_of(UPGRADED))
    print(f"{count} examples of {VERSION} compile")


def cargo(workspace: Path, *arguments: str, **environment: str) -> str:
    """Runs cargo, and returns its standard output."""
    places = [f"--manifest-path={workspace}/Cargo.toml", f"--target-dir={TARGET}"]
    command = ["cargo", *arguments, "--profile=test", "--workspace", *places]
    # Cargo reads the compiler flags from the `.cargo` folder of its working directory.
    return subprocess.check_output(command, cwd=ROOT, env=os.environ | environment, text=True)


def write_mirror() -> None:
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
    for crate in members_of(UPGRADED):
        if examples_of(crate):
            write_examples(crate, current)
    write_programs({crate["name"]: crate for crate in members_of(TREE)})


def current_crates() -> dict[str, Path]:
    """Returns the folder of each current crate in the mirror."""
    return {crate["name"]: MIRROR / folder_of(crate, ROOT) for crate in members_of(ROOT)}


def write_examples(crate: Metadata, current: dict[str, Path]) -> None:
    """Writes a package that has a crate's examples as its tests, and uses the current crates."""
    name = f"released-{crate['name']}"
    features = [each for each in crate["features"] if each not in TOOL_FEATURES]
    itself = {"name": crate["name"], "features": features}
    dependencies = [
        each | {"path": current.get(each["name"])} for each in [*crate["dependencies"], itself]
    ]
    targets = [
        table("[test]", name=f"{name}-{each['name']}", path=each["src_path"])
        for each in examples_of(crate)
    ]
    write_package(name, crate, dependencies, targets)


def write_programs(crates: dict[str, Metadata]) -> None:
    """Writes a package that has the command and the logger as examples, with their own crates."""
    command, embedded = crates["tidings-cli"], crates["tidings-embedded"]
    # The devices use the same compiled core, and need its own TLS and its reader of invitations.
    core = {"name": "tidings", "path": TREE / "core", "features": ["invitation", "tls"]}
    dependencies = [core, {"name": "tidings-cli", "path": TREE / "drivers/cli", "features": []}]
    for each in embedded["dependencies"]:
        if each["name"] in ("embassy-futures", "embedded-storage-async", "tidings-embedded"):
            dependencies.append(each | {"kind": None})
    targets = [
        table("[example]", name=RELEASED.name, path=f"{TREE}/drivers/cli/src/main.rs"),
        table(
            "[example]", name=LOGGER.name, path=f"{TREE}/drivers/embedded/examples/logger/main.rs"
        ),
    ]
    write_package(RELEASED.name, command, dependencies, targets)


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


def examples_of(crate: Metadata) -> list[Metadata]:
    """Returns the examples that are for users."""
    if crate["publish"] == []:
        return []
    examples = [each for each in crate["targets"] if each["kind"] == ["example"]]
    return [each for each in examples if each["name"] not in TOOLS]


def extract() -> None:
    archive = subprocess.run(
        ["git", "archive", COMMIT], cwd=ROOT, stdout=subprocess.PIPE, check=False
    )
    if archive.returncode != 0:
        sys.exit(f"commit {COMMIT} is not in this clone: run `git fetch --unshallow`")
    partial = TREE.with_suffix(".partial")
    partial.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x"], cwd=partial, input=archive.stdout, check=True)
    partial.rename(TREE)


def members_of(workspace: Path) -> list[Metadata]:
    command = ["cargo", "metadata", "--no-deps", "--format-version=1"]
    members: list[Metadata] = json.loads(subprocess.check_output(command, cwd=workspace))[
        "packages"
    ]
    return members


def folder_of(crate: Metadata, workspace: Path) -> Path:
    return Path(crate["manifest_path"]).parent.relative_to(workspace)
