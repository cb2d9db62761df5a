"""Runs the manual's shell examples of the command, as they are written.

Each page gets an empty folder and a network namespace, so its examples can use the default ports.
A command must exit with 0, or report that it is ready and later stop cleanly. If an example
subscribes and then publishes, the subscriber must print something. `manual.toml` has what the
examples take for granted, and lists those that other tests cover.

Usage: python3 scripts/docs/manual.py TIDINGS [PAGE...]
"""

import os
import re
import signal
import subprocess
import sys
import tempfile
import textwrap
import time
import tomllib
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
NOTES = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
BLOCK = re.compile(
    r"^```(\w*)[^\n]*\n(.*?)^```$|(?<=\n\n)((?: {4}[^\n]*\n)+)", re.MULTILINE | re.DOTALL
)
USES_TIDINGS = re.compile(r"(?:^|[|;] )tidings [a-z]", re.MULTILINE)
# One command, with its continuation lines or its here-document.
COMMAND = re.compile(r"^[^\n]*<<END\n.*?^END$|^(?:[^\n]*\\\n)*[^\n]+", re.MULTILINE | re.DOTALL)
READY = re.compile(r"Ctrl-C stops it|carried by|Server is ready")
NAMESPACE = ["unshare", "--map-root-user", "--net", "--pid", "--kill-child"]
TIMEOUT = 120


class ExampleError(Exception):
    """An example does not work."""


class Command:
    """One running command, with its standard output and error in files."""

    def __init__(self, line: str, files: Path) -> None:
        self.line = line
        self.files = [files.with_suffix(".out"), files.with_suffix(".err")]
        with self.files[0].open("w") as out, self.files[1].open("w") as err:
            self.process = subprocess.Popen(
                ["bash", "-o", "pipefail", "-c", line],
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=err,
                process_group=0,
            )

    def output(self) -> str:
        return "".join(file.read_text() for file in self.files)

    def is_running(self) -> bool:
        return self.process.poll() is None

    def settle(self) -> None:
        """Waits until the command has succeeded, or is ready to serve."""
        self.wait(lambda: not self.is_running() or bool(READY.search(self.output())), "is stuck")
        self.check()

    def stop(self) -> None:
        if self.is_running():
            os.killpg(self.process.pid, signal.SIGINT)
        self.wait(lambda: not self.is_running(), "does not stop")
        self.check()

    def wait(self, condition: Callable[[], bool], otherwise: str) -> None:
        deadline = time.monotonic() + TIMEOUT
        while not condition():
            if time.monotonic() > deadline:
                raise ExampleError(f"`{self.line}` {otherwise}:\n{self.output()}")
            time.sleep(0.02)

    def check(self) -> None:
        if code := self.process.poll():
            raise ExampleError(f"`{self.line}` exits with {code}:\n{self.output()}")


def main(program: str, *pages: str) -> int:
    os.environ["PATH"] = f"{Path(program).resolve().parent}:{os.environ['PATH']}"
    if os.environ.get("TIDINGS_MANUAL_IS_ISOLATED"):
        return follow(pages[0])
    if subprocess.call([*NAMESPACE, "true"]):
        print("SKIPPED: the manual's examples need user namespaces")
        return int(os.environ.get("TIDINGS_SKIPS") == "fail")

    def isolated(page: str) -> int:
        command = [*NAMESPACE, sys.executable, __file__, program, page]
        return subprocess.call(command, env=os.environ | {"TIDINGS_MANUAL_IS_ISOLATED": "1"})

    files = [ROOT / "README.md", *sorted(ROOT.glob("docs/*.md"))]
    chosen = pages or [str(file.relative_to(ROOT)) for file in files]
    with ThreadPoolExecutor(4) as pool:
        return int(any(list(pool.map(isolated, chosen))))


def follow(page: str) -> int:
    """Runs the examples of one page in order, in one folder."""
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    blocks, notes = examples(page), NOTES.get(page, {})
    with tempfile.TemporaryDirectory(prefix="manual-") as folder:
        os.chdir(folder)
        os.environ["HOME"] = folder
        try:
            for part in notes:
                if sum(part in block for block in blocks) != 1:
                    raise ExampleError(f"manual.toml names `{part}`, which is not in one example")
                if not (test := ROOT / notes[part].get("elsewhere", "")).exists():
                    raise ExampleError(f"manual.toml names {test}, which does not exist")
            for block in blocks:
                note = next((notes[part] for part in notes if part in block), None) or {}
                if "elsewhere" not in note:
                    run(note.get("before", "") + "\n" + block, note.get("replace", {}))
                    print(f"{page}: ok: {block.splitlines()[0][:70]}", flush=True)
        except ExampleError as error:
            print(f"{page}: FAILED: {error}")
            return 1
    return 0


def examples(page: str) -> list[str]:
    """The blocks that call the command. The command's own tests run those marked `console`."""
    found = BLOCK.findall((ROOT / page).read_text())
    blocks = [fenced if tag == "sh" else textwrap.dedent(plain) for tag, fenced, plain in found]
    return [block for block in blocks if USES_TIDINGS.search(block)]


def run(script: str, replacements: dict[str, str]) -> None:
    """Runs each command as if in a terminal of its own, and stops the rest at the end."""
    for old, new in replacements.items():
        if old not in script:
            raise ExampleError(f"manual.toml replaces `{old}`, which the example lacks")
        script = script.replace(old, new)
    commands: list[Command] = []
    with tempfile.TemporaryDirectory(prefix="output-") as logs:
        for line in COMMAND.findall(script):
            commands.append(Command(line.removesuffix(" &"), Path(logs, str(len(commands)))))
            commands[-1].settle()
            os.environ["LAST_PID"] = str(commands[-1].process.pid)
            if "tidings pub " in line:
                for reader in commands:
                    if reader.line.startswith("tidings sub "):
                        await_fact(reader)
        for command in reversed(commands):
            command.stop()


def await_fact(reader: Command) -> None:
    reader.wait(lambda: bool(reader.files[0].read_text()), "prints nothing")


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
