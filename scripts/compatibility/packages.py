"""Runs the release's Python and JavaScript programs with the current packages.

The programs are its examples and the code blocks of its manual, after the changelog's upgrade
steps. The release's own tests of those programs start them.
"""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from release import CURRENT, RELEASED, ROOT, UPGRADED, WITH_PACKAGE
from scene import LINES, Check, Failure, Scene

MODULE = ROOT / "drivers/js"
PYTHON_TESTS = [
    "test_manual.py",
    "test_audit.py::test_the_recipe_runs_as_it_is_printed",
    "test_latest.py::test_the_recipe_for_settings_runs_as_it_is_printed",
    "test_outbox.py::test_the_recipe_runs_as_it_is_printed",
    "test_outbox.py::test_the_bridge_loses_no_message_through_a_kill_and_an_outage",
    "test_services.py::test_fastapi_takes_orders_in_an_outage_and_killed_workers_lose_none",
    "test_services.py::test_celery_loses_nothing_when_it_recycles_its_pool_in_an_outage",
    "test_stopping.py::test_no_call_fails_while_the_example_service_is_replaced_twenty_times",
]
JAVASCRIPT_TESTS = ["test/manual.test.js", "test/browser/dashboard.test.js"]
SUITE_TIMEOUT = 600
WORKER = """
import sys, tidings
node = tidings.open(sys.argv[1])
jobs = node.read("demo/jobs", sources="open", worker=True)
print("ready", flush=True)
input()
jobs.next_fact()
# The answer follows the jobs on this link.
node.send("demo/other", 1)
try:
    node.close()
except tidings.UnreadJobs as error:
    print(error.count, "unread")
"""


def build_python_package() -> None:
    subprocess.run([ROOT / "drivers/python/run", "build"], check=True)


def build_module() -> None:
    subprocess.run([MODULE / "run", "build"], check=True)


def checks() -> Iterator[Check]:
    yield "the JavaScript manual and dashboard", check_javascript
    yield "the Python manual, recipes and services", check_python
    yield "the Python examples `send` and `read`", check_send_and_read
    yield "a Python worker counts the jobs of a released sender", check_unread_jobs


def check_python() -> None:
    tests = [f"{UPGRADED}/drivers/python/tests/{test}" for test in PYTHON_TESTS]
    run_suite(ROOT, ROOT / "drivers/python/run", "test", "--", *tests)


def check_send_and_read() -> None:
    """`read.py` prints what `send.py` has published."""
    with Scene() as scene:
        shutil.copytree(UPGRADED / "drivers/python/examples", scene.folder, dirs_exist_ok=True)
        python, address = Path(sys.executable), scene.station(CURRENT).address
        reader = scene.start(python, f"read.py {address}", under=WITH_PACKAGE)
        reader.wait_for("reading as")
        sender = scene.start(python, f"send.py {address}", under=WITH_PACKAGE)
        sender.send("".join(LINES))
        sender.end_input()
        reader.wait_for("".join(LINES))


def check_unread_jobs() -> None:
    """The station pushes that sender's jobs, so `close` must report those that are left."""
    with Scene() as scene:
        scene.write("worker.py", WORKER)
        station = scene.station(CURRENT)
        arguments = f"worker.py {station.address}"
        worker = scene.start(Path(sys.executable), arguments, under=WITH_PACKAGE)
        worker.wait_for("ready")
        scene.run(RELEASED, f"pub demo/jobs input --one {station.flag}")
        worker.send("\n")
        worker.expect(stdout=f"ready\n{len(LINES) - 1} unread\n")


def check_javascript() -> None:
    """The examples also pass `tsc` with the current types."""
    with Scene() as scene:
        # The programs import the package whose folder they are in, so they move into a current one.
        package = scene.folder / "drivers/js"
        for name in ("docs", "vectors"):
            (scene.folder / name).symlink_to(UPGRADED / name)
        shutil.copytree(
            UPGRADED / "drivers/js", package, ignore=shutil.ignore_patterns("src", "rust")
        )
        shutil.copytree(MODULE / "dist", package / "dist")
        shutil.copy(MODULE / "package.json", package)
        (package / "node_modules").symlink_to(MODULE / "node_modules")

        run_suite(package, "node_modules/.bin/tsc", "-p", "tsconfig.scripts.json")
        run_suite(package, "node", "--test", "--test-reporter=spec", *JAVASCRIPT_TESTS)


def run_suite(folder: Path, *command: str | Path) -> None:
    result = subprocess.run(
        [*WITH_PACKAGE, *command],
        cwd=folder,
        env=os.environ | {"TIDINGS": str(CURRENT)},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=SUITE_TIMEOUT,
        check=False,
    )
    if result.returncode != 0:
        raise Failure(f"{command[0]} exited with {result.returncode}:\n{result.stdout[-8000:]}")
