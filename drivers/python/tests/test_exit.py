"""The exit code and the files of a program that leaves its node to the package.

`TIDINGS_PYTHONS` lists further interpreters for these tests, in the format of PATH.
"""

import gzip
import os
import sys
import textwrap
import zipfile
from pathlib import Path

import pytest

REPORT = "10 facts were refused or unanswered at exit"
# Python's exit code after it has failed to flush a standard stream.
LOST = 120
OTHER_PYTHONS = filter(None, os.environ.get("TIDINGS_PYTHONS", "").split(os.pathsep))

SUBMIT_TEN = """
import contextlib, sys, tidings
node = tidings.open(sys.argv[1])
for number in range(10):
    node.submit(sys.argv[2], number)
"""


@pytest.fixture(params=[pytest.param(sys.executable, id="own"), *OTHER_PYTHONS])
def python(request, spawn):
    """Starts an interpreter with the given pieces of code as its main module."""

    def start(*pieces, arguments=()):
        Path("program.py").write_text("\n".join(map(textwrap.dedent, pieces)))
        return spawn(request.param, "program.py", *arguments)

    return start


@pytest.fixture
def submit_ten(server, python):
    station = server("--may-publish demo/allowed=open")

    def start(topic, end="", begin=""):
        return python(begin, SUBMIT_TEN, end, arguments=[station.address, topic])

    return start


def test_the_import_leaves_sys_and_every_frame_alone(python):
    code = """
        import sys

        def load():
            frames = [sys._getframe(), sys._getframe(1)]
            before = dict(vars(sys)), [sys.getrefcount(frame) for frame in frames]
            import tidings
            after = dict(vars(sys)), [sys.getrefcount(frame) for frame in frames]
            assert after == before, [name for name in after[0] if after[0][name] != before[0][name]]

        load()
    """
    python(code).finish()


FILES = {
    "gzip": "import gzip; file = gzip.open('out', 'wt'); file.write('whole')",
    "zipfile": "import zipfile; file = zipfile.ZipFile('out', 'w'); file.writestr('a', 'whole')",
    "shelve": "import shelve; file = shelve.open('out', writeback=True); file['a'] = []\n"
    "file['a'].append('whole')",
    "text": "file = open('out', 'w'); file.write('whole')",
}


def read_back(kind, python):
    match kind:
        case "gzip":
            return gzip.decompress(Path("out").read_bytes()).decode()
        case "zipfile":
            with zipfile.ZipFile("out") as file:
                return file.read("a").decode()
        case "shelve":
            # Each interpreter may have another database.
            return python("import shelve; print(*shelve.open('out')['a'], end='')").finish()
        case "text":
            return Path("out").read_text()


@pytest.mark.parametrize("kind", FILES)
def test_the_import_leaves_an_unclosed_file_whole(python, kind):
    assert python("import tidings", FILES[kind]).finish() == ""
    assert read_back(kind, python) == "whole"


@pytest.mark.parametrize("kind", FILES)
@pytest.mark.parametrize(("topic", "code"), [("demo/allowed", 0), ("demo/refused", LOST)])
def test_the_exit_hook_leaves_an_unclosed_file_whole(submit_ten, python, kind, topic, code):
    submit_ten(topic, FILES[kind]).finish(code)
    assert read_back(kind, python) == "whole"


def test_close_keeps_no_frame_that_would_spoil_an_unclosed_file(submit_ten, python):
    end = FILES["gzip"] + "\nnode.close()"
    submit_ten("demo/allowed", end, begin="import gc; gc.disable()").finish()
    assert read_back("gzip", python) == "whole"


@pytest.mark.parametrize(
    "end",
    [
        "",
        "sys.exit()",
        "sys.exit(0)",
        "exit()",
        "quit(0)",
        "early_exit()",
        "raise SystemExit",
        "sys.exit(7)",
        "raise ValueError",
    ],
)
def test_refused_facts_fail_each_form_of_exit(submit_ten, end):
    program = submit_ten("demo/refused", end, begin="from sys import exit as early_exit")
    output = program.finish(LOST)
    assert REPORT in output
    assert "Exception ignored" not in output


@pytest.mark.parametrize(("end", "code"), [("", 0), ("exit()", 0), ("sys.exit(7)", 7)])
def test_accepted_facts_change_nothing(submit_ten, end, code):
    hook = "import atexit; atexit.register(lambda: print('same', sys.stderr is sys.__stderr__))"
    output = submit_ten("demo/allowed", end, begin=hook).finish(code)
    assert "same True" in output
    assert "at exit" not in output


def test_a_failure_that_the_program_has_handled_changes_nothing(submit_ten):
    end = "with contextlib.suppress(tidings.NotAccepted): node.flush()"
    assert "at exit" not in submit_ten("demo/refused", end).finish()


# The hooks that precede the import run after the package's own.
LATER_HOOKS = """
    import atexit, logging, sys

    class Late:
        def __del__(self, stream=sys.__stdout__):
            print("finalised", file=stream, flush=True)

    @atexit.register
    def flushes():
        print("to stderr", file=sys.stderr, flush=True)
        sys.stderr.flush()
        sys.stderr.buffer.write(b"as bytes\\n")
        logging.basicConfig()
        logging.error("logged on %d", sys.stderr.fileno())
        print("hook ended")

    # The interpreter reports this failure, and then flushes without a frame.
    atexit.register(int, "no number")
    late = Late()
"""


def test_later_hooks_run_to_their_end_also_if_they_flush(submit_ten):
    output = submit_ten("demo/refused", begin=LATER_HOOKS).finish(LOST)
    for text in REPORT, "to stderr", "as bytes", "logged on 2", "hook ended", "finalised":
        assert text in output
    assert output.count("Exception ignored") == 1


@pytest.mark.parametrize("end", ["sys.stderr.close()", "sys.stderr = None"])
def test_the_exit_code_needs_no_standard_error(submit_ten, end):
    hook = """
        import atexit, logging

        # An early refusal would be logged while the program still has its standard error.
        logging.disable()

        @atexit.register
        def writes_if_it_can():
            if sys.stderr and not sys.stderr.closed:
                print("unseen", file=sys.stderr, flush=True)
            print("hook ended")
    """
    end = f"logging.disable(logging.NOTSET); {end}"
    assert submit_ten("demo/refused", end, begin=hook).finish(LOST) == "hook ended\n"


def test_a_redirected_standard_error_gets_the_count(submit_ten):
    submit_ten("demo/refused", "sys.stderr = open('errors', 'w')").finish(LOST)
    assert REPORT in Path("errors").read_text()


def test_a_forked_child_of_multiprocessing_prints_the_count_and_ends_as_usual(server, python):
    code = f"""
        import multiprocessing
        child = multiprocessing.get_context("fork").Process(target=exec, args=[{SUBMIT_TEN!r}, {{}}])
        child.start()
        child.join()
        print("child ended with", child.exitcode)
    """
    station = server("--may-publish demo/allowed=open")
    output = python(code, arguments=[station.address, "demo/refused"]).finish()
    assert REPORT in output
    assert "child ended with 0" in output
    assert "Traceback" not in output
