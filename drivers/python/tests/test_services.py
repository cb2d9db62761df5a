"""The recipes of docs/python-services.md, and blocking calls under gevent."""

import contextlib
import http.client
import json
import os
import re
import shutil
import signal
import sys
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from conftest import PATIENCE, payloads, take, until

import tidings

EXAMPLES = Path(__file__).parents[1] / "examples"


@pytest.fixture
def program(spawn):
    """Runs a module in a process group of its own, so that no worker outlives the test."""
    started = []

    def start(line):
        started.append(spawn(sys.executable, "-u", "-m", *line.split(), start_new_session=True))
        return started[-1]

    yield start
    for process in started:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.popen.pid, signal.SIGKILL)


@pytest.fixture
def gunicorn(program):
    def start(arguments):
        # A busy host must not look like a frozen worker.
        server = program(f"gunicorn -b 127.0.0.1:0 --timeout 0 --no-control-socket {arguments}")
        server.host = server.expect("Listening at: http://").split()[0]
        return server

    return start


def ask(server, path, body=None):
    with contextlib.closing(http.client.HTTPConnection(server.host, timeout=PATIENCE)) as link:
        method, text = ("POST", json.dumps(body)) if body else ("GET", None)
        link.request(method, path, text, {"Content-Type": "application/json"})
        response = link.getresponse()
        return response.status, json.load(response)


@pytest.fixture
def shop(team, command):
    """The station of the recipes, which is stopped."""
    command("invite team shop").finish()
    for name in "web.py", "tasks.py":
        shutil.copy(EXAMPLES / name, ".")
    team.signal(signal.SIGSTOP)
    return team


def received(topic, count):
    """The payloads of a topic, which must have exactly `count` facts without a hole."""
    with tidings.open("bob/node.toml") as node:
        facts = take(node.read(topic, sources="members", since="start"), count)
        (last,) = take(node.read(topic, sources="members", last=True), 1)
    assert last.seq == count
    return payloads(facts)


def test_fastapi_takes_orders_in_an_outage_and_killed_workers_lose_none(shop, gunicorn):
    server = gunicorn("web:app --workers 2 --worker-class uvicorn_worker.UvicornWorker")
    for _ in range(2):
        server.expect("Application startup complete")
    first, second = map(int, re.findall(r"Booting worker with pid: (\d+)", server.output))
    orders = [{"id": str(uuid.UUID(int=number)), "price": "1.50"} for number in range(40)]
    with ThreadPoolExecutor(8) as clients:
        answers = clients.map(lambda order: ask(server, "/orders", order)[0], orders)
        assert list(answers) == [202] * len(orders)
    assert ask(server, "/health") == (200, {"connected": False})

    for worker in first, second:
        os.kill(worker, signal.SIGKILL)
    shop.signal(signal.SIGCONT)
    arrived = [fact["order"] for fact in received("demo/acme/orders", len(orders))]
    assert sorted(arrived, key=lambda order: order["id"]) == orders
    until(lambda: ask(server, "/health") == (200, {"connected": True}))
    server.signal(signal.SIGTERM)
    assert "Traceback" not in server.finish()


def test_celery_loses_nothing_when_it_recycles_its_pool_in_an_outage(shop, program, script):
    Path("queue").mkdir()
    folders = {"data_folder_in": "queue", "data_folder_out": "queue"}
    Path("settings.py").write_text(
        f"broker_url = 'filesystem://'\nbroker_transport_options = {folders}\n"
        "worker_prefetch_multiplier = 0\nworker_enable_remote_control = False\n"
    )
    orders = [f"order {number}" for number in range(4)]
    code = """
        import sys, tasks
        tasks.app.config_from_object("settings")
        for order in sys.argv[1:]:
            tasks.ship.delay(order)
    """
    script(code, *orders).finish()
    worker = program(
        "celery --app tasks --config settings worker --concurrency 2 --max-tasks-per-child 1 -l info"
    )
    for _ in orders:
        worker.expect("succeeded in")
    shop.signal(signal.SIGCONT)
    assert sorted(fact["order"] for fact in received("demo/acme/shipped", len(orders))) == orders


WSGI = """
import json, os, tidings

node, waiting = tidings.open(os.environ["STATION"]), []

def app(request, respond):
    respond("200 OK", [])
    if request["PATH_INFO"] == "/health":
        return [json.dumps({"waiting": len(waiting)}).encode()]
    waiting.append(request)
    node.send("demo/a", "from a greenlet")
    return [b'"sent"']
"""


def test_under_gevent_health_answers_while_sends_wait_for_a_station(server, gunicorn):
    station = server("--data data --keep demo=1d")
    Path("wsgi.py").write_text(WSGI)
    web = gunicorn(f"wsgi:app --worker-class gevent --env STATION={station.address}")
    assert ask(web, "/health") == (200, {"waiting": 0})
    station.signal(signal.SIGSTOP)
    with ThreadPoolExecutor(10) as clients:
        try:
            sends = [clients.submit(ask, web, "/send") for _ in range(10)]
            until(lambda: ask(web, "/health") == (200, {"waiting": 10}))
            assert not any(send.done() for send in sends)
        finally:
            station.signal(signal.SIGCONT)
        assert [send.result() for send in sends] == [(200, "sent")] * 10
    web.signal(signal.SIGTERM)
    assert "Traceback" not in web.finish()


@pytest.mark.parametrize("patch", ["", "from gevent import monkey; monkey.patch_all()"])
def test_the_nodes_thread_wakes_a_waiting_greenlet(station, script, patch):
    code = f"""
        {patch}
        import os, sys, gevent, tidings
        # Without wake-ups, a few rounds would then outlast the test.
        tidings._thread_wait.SLICE = {PATIENCE}

        def echo(topic):
            reader = node.read(topic, sources="open")
            for number in range(10):
                reading = gevent.spawn(reader.next_fact)
                gevent.sleep(0)
                node.send(topic, number)
                assert reading.get().payload == number

        with tidings.open(sys.argv[1]) as node:
            before = len(os.listdir("/proc/self/fd"))
            gevent.joinall([gevent.spawn(echo, f"live/{{n}}") for n in range(20)], raise_error=True)
            assert len(os.listdir("/proc/self/fd")) < before + 10
            idle = node.read("live/idle", sources="open")
            with gevent.Timeout(0.01, False):
                sys.exit(f"read {{idle.next_fact()}}")
            # The hub cannot yield, and a thread of its pool has no hub.
            gevent.get_hub().loop.run_callback(node.send, "live/idle", "from the hub")
            assert idle.next_fact().payload == "from the hub"
            gevent.get_hub().threadpool.apply(node.send, ("live/idle", "from a thread"))
    """
    assert "Traceback" not in script(code, station.address).finish()
