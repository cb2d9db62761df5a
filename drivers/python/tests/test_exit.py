"""The exit code of a program that leaves its node to the package."""

import pytest

REPORT = "10 facts were refused or unanswered at exit"


@pytest.fixture
def submit_ten(server, script):
    station = server("--may-publish demo/allowed=open")

    def start(topic, end):
        code = f"""
            import contextlib, sys, tidings
            node = tidings.open(sys.argv[1])
            for number in range(10):
                node.submit("{topic}", number)
            {end}
        """
        return script(code, station.address)

    return start


@pytest.mark.parametrize("end", ["", "sys.exit()", "sys.exit(0)"])
def test_refused_facts_turn_a_success_into_a_failure(submit_ten, end):
    assert REPORT in submit_ten("demo/refused", end).finish(1)


@pytest.mark.parametrize("end", ["sys.exit(7)", "raise SystemExit(7)"])
def test_another_failure_keeps_its_code(submit_ten, end):
    assert REPORT in submit_ten("demo/refused", end).finish(7)


def test_accepted_facts_change_nothing(submit_ten):
    assert "at exit" not in submit_ten("demo/allowed", "").finish()


def test_a_failure_that_the_program_has_handled_changes_nothing(submit_ten):
    end = "with contextlib.suppress(tidings.NotAccepted): node.flush()"
    assert "at exit" not in submit_ten("demo/refused", end).finish()
