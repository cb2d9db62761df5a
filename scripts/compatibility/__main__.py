"""Checks this tree against every release.

build      only builds the released and the current commands
programs   compiles each release's programs against the current crates, and checks that no public
           type has lost an automatic trait
files      uses what each release writes with the current command
packages   runs each release's Python and JavaScript programs with the current packages
wire       mixes released and current processes at a low rate
streams    mixes them at full speed
record     adds the automatic traits of the latest release to auto_traits.txt
"""

import argparse
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import auto_traits
import files
import packages
import streams
import wire
from releases import RELEASES, Release, build_commands, check_programs, write_mirror
from scene import Check, Failure

# Each job's checks, and how many of them run at once. Those of `files` and `wire` spend much of
# their time waiting, but a stream needs the whole machine.
SCENES = {
    "files": (files.checks, 6),
    "packages": (packages.checks, 2),
    "wire": (wire.checks, 6),
    "streams": (streams.checks, 1),
}


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python3 scripts/compatibility",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    choices = ["build", "programs", *SCENES, "record"]
    parser.add_argument("jobs", nargs="+", choices=choices, metavar="JOB")
    parser.add_argument("--latest", action="store_true", help="check only the latest release")
    arguments = parser.parse_args()
    jobs = arguments.jobs
    releases = RELEASES[-1:] if arguments.latest else RELEASES
    if "record" in jobs:
        auto_traits.record(RELEASES[-1])
    if set(jobs) - {"programs", "record"}:
        packages.build_python_package()
        build_commands(releases)
    if "packages" in jobs:
        packages.build_module()
    if "programs" in jobs:
        write_mirror(releases)
        auto_traits.write_assertions()
        check_programs(releases)
    passed = [run_scenes(job, releases) for job in jobs if job in SCENES]
    if not all(passed):
        sys.exit("a compatibility check failed: see the lines that start with FAILED")


def run_scenes(job: str, releases: list[Release]) -> bool:
    checks_of, at_once = SCENES[job]
    checks = [
        (f"{release.version} {job}: {description}", function)
        for release in releases
        for description, function in checks_of(release)
    ]
    passed = True
    with ThreadPoolExecutor(at_once) as pool:
        for ok, report in pool.map(attempt, checks):
            print(report, flush=True)
            passed &= ok
    return passed


def attempt(check: Check) -> tuple[bool, str]:
    description, function = check
    began = time.monotonic()
    try:
        function()
    except (Failure, OSError, subprocess.TimeoutExpired) as error:
        return False, f"FAILED    {description}\n{error}"
    return True, f"ok {time.monotonic() - began:4.0f} s {description}"


try:
    main()
except subprocess.CalledProcessError as error:
    sys.exit(str(error))
