"""Runs a release's Python and JavaScript programs, unchanged, with the current packages.

The programs are its examples and its tests, which also run the code blocks of its manual.
"""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from releases import CURRENT, FOURTH, ROOT, WITH_PACKAGE, Release
from scene import LINES, Check, Failure, Scene

MODULE = ROOT / "drivers/js"
# These tests use private names of the Python package, or read the source of their release.
PRIVATE_TESTS = [
    "test_interpreters.py",
    "test_the_nodes_thread_wakes_a_waiting_call",
    "test_the_nodes_thread_wakes_a_waiting_greenlet",
    "test_a_dropped_node_stays_open_for_a_request_and_its_reply",
    "test_a_failure_of_closing_is_reported_although_the_handler_cannot_publish_it",
    "test_notice_declares_every_field_of_the_json_form",
]
# These tests expect a refusal that a later release has lifted. The current suite has the rest of
# each.
OUTDATED_TESTS = {
    # It counts a `bytearray` among the invalid payloads.
    FOURTH: ["test_an_invalid_payload_names_its_path_and_uses_no_number"],
}
OUTDATED_JAVASCRIPT_TESTS = {
    # It counts a `Date`, and `undefined` in an array, among the invalid payloads.
    FOURTH: [("payloads.test.js", "any other value is refused with its path, and uses no number")],
}
SUITE_TIMEOUT = 600


def build_python_package() -> None:
    subprocess.run([ROOT / "drivers/python/run", "build"], check=True)


def build_module() -> None:
    subprocess.run([MODULE / "run", "build"], check=True)


def checks(release: Release) -> Iterator[Check]:
    if release.is_at_least(FOURTH):
        yield "the JavaScript tests, manual and dashboard", partial(check_javascript, release)
        yield "the Python tests and manual", partial(check_python_tests, release)
        yield "the Python examples", partial(check_python_examples, release.tree)


def check_python_tests(release: Release) -> None:
    left_out = PRIVATE_TESTS + OUTDATED_TESTS.get(release, [])
    selection = " and ".join(f"not {name}" for name in left_out)
    tests = release.tree / "drivers/python/tests"
    run_suite(ROOT, ROOT / "drivers/python/run", "test", "--", tests, "-k", selection)


def check_python_examples(tree: Path) -> None:
    """`read.py` prints what `send.py` has published."""
    with Scene() as scene:
        shutil.copytree(tree / "drivers/python/examples", scene.folder, dirs_exist_ok=True)
        python, address = Path(sys.executable), scene.station(CURRENT).address
        reader = scene.start(python, f"read.py {address}", under=WITH_PACKAGE)
        reader.wait_for("reading as")
        sender = scene.start(python, f"send.py {address}", under=WITH_PACKAGE)
        sender.send("".join(LINES))
        sender.end_input()
        reader.wait_for("".join(LINES))


def check_javascript(release: Release) -> None:
    """The examples also pass `tsc` with the current types."""
    tree = release.tree
    with Scene() as scene:
        # The programs import the package whose folder they are in, so they move into a current one.
        package = scene.folder / "drivers/js"
        for name in ("docs", "vectors"):
            (scene.folder / name).symlink_to(tree / name)
        shutil.copytree(tree / "drivers/js", package, ignore=shutil.ignore_patterns("src", "rust"))
        shutil.copytree(MODULE / "dist", package / "dist")
        shutil.copy(MODULE / "package.json", package)
        (package / "node_modules").symlink_to(MODULE / "node_modules")
        # Node 20 has no flag that skips a test by its name.
        for name, title in OUTDATED_JAVASCRIPT_TESTS.get(release, []):
            file = package / "test" / name
            file.write_text(file.read_text().replace(f'it("{title}"', f'it.skip("{title}"'))

        run_suite(package, "node_modules/.bin/tsc", "-p", "tsconfig.scripts.json")
        tests = [*package.glob("test/*.test.js"), package / "test/browser/dashboard.test.js"]
        run_suite(package, "node", "--test", "--test-concurrency=4", "--test-reporter=spec", *tests)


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
