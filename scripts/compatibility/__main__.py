"""Checks this tree against the previous release.

build      only builds the released and the current commands
programs   compiles the release's examples against the current crates
files      uses what the release writes with the current command
packages   runs the release's Python and JavaScript programs with the current packages
wire       mixes released and current processes at a low rate
streams    mixes them at full speed
upgrades   upgrades running realms one host after the other, and counts their facts

The data of earlier releases is in the fixtures of drivers/cli/tests/compatibility.rs.
"""

import argparse
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import files
import packages
import release
import streams
import upgrades
import wire
from scene import Check, Failure

# Each job's checks, and how many of them run at once. Those of `files` and `wire` spend much of
# their time waiting, but a stream needs the whole machine.
SCENES = {
    "files": (files.checks, 6),
    "packages": (packages.checks, 2),
    "wire": (wire.checks, 6),
    "streams": (streams.checks, 1),
    "upgrades": (upgrades.checks, 4),
}


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python3 scripts/compatibility",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    choices = ["build", "programs", *SCENES]
    parser.add_argument("jobs", nargs="+", choices=choices, metavar="JOB")
    jobs = parser.parse_args().jobs
    release.prepare()
    if set(jobs) - {"programs"}:
        packages.build_python_package()
        release.build_commands()
    if "packages" in jobs:
        packages.build_module()
    if "programs" in jobs:
        release.check_examples()
    passed = [run_scenes(job) for job in jobs if job in SCENES]
    if not all(passed):
        sys.exit("a compatibility check failed: see the lines that start with FAILED")


def run_scenes(job: str) -> bool:
    checks_of, at_once = SCENES[job]
    checks = [(f"{job}: {description}", function) for description, function in checks_of()]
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
except (Failure, subprocess.CalledProcessError) as error:
    sys.exit(str(error))
