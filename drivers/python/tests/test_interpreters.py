"""What real programs do to a node: signals, exits, forks, threads and a busy interpreter."""

import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from conftest import history, payloads, take

import tidings

# Prints "blocked" once the main thread has stayed in one wait.
WATCH = """
import sys, threading, time, tidings

def watch():
    before = None
    while True:
        time.sleep(0.2)
        frame = sys._current_frames()[threading.main_thread().ident]
        if frame is before and frame.f_globals["__name__"].endswith(("_thread_wait", "_verify")):
            return print("blocked")
        before = frame

def start_watching():
    threading.Thread(target=watch, daemon=True).start()
"""


@pytest.mark.parametrize(
    "call",
    [
        "tidings.open(sys.argv[1])",
        "node.send('demo/a', 1)",
        "while True: node.submit('demo/a', 1)",
        "node.submit('demo/a', 1); node.flush()",
        "node.submit('demo/a', 1); node.close(3600)",
        "node.read('demo/b', sources='open')",
        "list(reader)",
        "list(reader.facts())",
        "node.call('other', '1' * 64, 'p', timeout=300)",
        "node.serve('other', 'p')",
        "list(service)",
    ],
)
def test_ctrl_c_interrupts_a_blocking_call(server, script, call):
    station = server()
    code = f"""
node = tidings.open(sys.argv[1])
reader, service = node.read("demo/idle", sources="open"), node.serve("demo", "p")
input("ready\\n")
start_watching()
try:
    {call}
except KeyboardInterrupt:
    input("interrupted\\n")
with tidings.open(sys.argv[1]) as other:
    print("sent", other.send("demo/after", 1))
"""
    child = script(WATCH + code, station.address)
    child.expect("ready")
    station.signal(signal.SIGSTOP)
    child.tell()
    child.expect("blocked")
    child.signal(signal.SIGINT)
    child.expect("interrupted")
    station.signal(signal.SIGCONT)
    child.tell()
    assert "sent <Accepted" in child.finish()


def test_ctrl_c_interrupts_verify(script):
    os.mkfifo("export")
    child = script(WATCH + "start_watching(); tidings.verify('export', sources='open')")
    with Path("export").open("w"):
        child.expect("blocked")
        child.signal(signal.SIGINT)
        assert "KeyboardInterrupt" in child.finish(-signal.SIGINT)


# Without the interpreter's own clean-up, only the exit hook can save anything.
@pytest.mark.parametrize("after_hook", ["clean up", "exit"])
def test_a_script_that_ends_without_closing_loses_nothing(station, node, script, after_hook):
    node.send("demo/in", "read once")
    code = """
        import atexit, gc, os, sys, threading
        if sys.argv[2] == "exit":
            atexit.register(os._exit, 0)
        import tidings
        node = tidings.open(sys.argv[1])
        idle = node.read("demo/idle", sources="open")
        threading.Thread(target=list, args=[idle], daemon=True).start()
        reader = node.read("demo/in", sources="open", since="start", resume="positions")
        reader.next_fact()
        for number in range(3000):
            node.submit("demo/out", number)
        reader.commit()
        del node
        gc.collect()
    """
    output = script(code, station.address, after_hook).finish()
    assert [line for line in output.splitlines() if "waiting up to" not in line] == []
    assert payloads(history(node, "demo/out")) == list(range(3000))
    again = node.read("demo/in", sources="open", resume="positions", until_now=True)
    assert list(again.facts()) == []


@pytest.fixture
def abandoned(server, script):
    """Starts a script that submits three facts after its station has died, and then ends."""

    def start(options="", end=""):
        station = server("--data data --keep demo=1d")
        code = f"""
            import sys, tidings
            node = tidings.open(sys.argv[1], {options})
            input("ready\\n")
            for number in range(3):
                node.submit("demo/a", number)
            {end}
        """
        child = script(code, station.address)
        child.expect("ready")
        station.kill()
        child.tell()
        child.address = station.address
        return child

    return start


def test_the_exit_hook_waits_for_a_station_to_return(abandoned, server):
    child = abandoned()
    child.expect("waiting up to")
    server("--data data --keep demo=1d", child.address)
    child.finish()
    with tidings.open(child.address) as node:
        assert payloads(history(node)) == [0, 1, 2]


def test_the_exit_hook_reports_what_no_station_has_taken(abandoned):
    assert "closing a node: 3 publications got no answer" in abandoned("resend_for=8").finish(120)


def test_ctrl_c_ends_the_exit_hook_with_a_report(abandoned):
    child = abandoned()
    child.expect("waiting up to")
    child.signal(signal.SIGINT)
    assert "closing a node: 3 publications got no answer" in child.finish(120)


@pytest.mark.parametrize("end", ["raise KeyboardInterrupt", "with node: raise KeyboardInterrupt"])
def test_a_program_that_ctrl_c_ends_flushes_briefly(abandoned, end):
    # With this, the usual flush would outlast the test.
    longer = "tidings._handles.FINISH = 3600\n            "
    output = abandoned(end=longer + end).finish(-signal.SIGINT)
    assert "closing a node: 3 publications got no answer" in output


def test_a_fork_during_traffic_disturbs_neither_side(station, node, script):
    code = """
        import gc, itertools, os, sys, threading, warnings, tidings
        warnings.simplefilter("ignore", DeprecationWarning)
        node = tidings.open(sys.argv[1])
        reader = node.read("demo/parent", sources="open", resume="positions")
        service = node.serve("demo", "p")
        stop, seen = threading.Event(), []

        def publish():
            for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
                node.submit("demo/parent", number)
                if number % 100 == 0:
                    node.flush()
            node.send("demo/parent", "end")

        def read():
            while (payload := reader.next_fact().payload) != "end":
                seen.append(payload)
                reader.commit()

        threads = [threading.Thread(target=work) for work in (publish, read)]
        for thread in threads:
            thread.start()
        for number in range(10):
            if (child := os.fork()) == 0:
                calls = [node.flush, reader.next, reader.commit, service.next]
                for call in *calls, lambda: node.send("demo/parent", -1):
                    try:
                        sys.exit(f"{call} returned {call()}")
                    except tidings.Closed as error:
                        assert "after the fork" in str(error)
                if number % 2:
                    node.close(), reader.close(), service.close()
                del node, reader, service, calls, call
                gc.collect()
                tidings.open(sys.argv[1]).submit("demo/child", number)
                sys.exit()
            assert os.waitpid(child, 0)[1] == 0
        stop.set()
        for thread in threads:
            thread.join()
        assert seen == list(range(len(seen))) and os.path.exists("positions.lock")
        print("parent saw", len(seen))
    """
    child = script(code, station.address)
    count = int(child.expect("parent saw"))
    child.finish()
    assert count > 0
    last = node.read("demo/parent", sources="open", last=True)
    assert take(last, 1)[0].seq == count + 1
    assert sorted(payloads(history(node, "demo/child"))) == list(range(10))


@pytest.mark.parametrize("method", ["fork", "spawn"])
def test_a_process_of_multiprocessing_flushes_at_its_end(station, node, script, method):
    code = """
        import multiprocessing, sys, tidings

        def work(address):
            node = tidings.open(address)
            for number in range(2000):
                node.submit("demo/a", number)

        if __name__ == "__main__":
            tidings.open(sys.argv[1])
            multiprocessing.get_context(sys.argv[2]).Process(target=work, args=sys.argv[1:2]).start()
    """
    script(code, station.address, method).finish()
    assert payloads(history(node)) == list(range(2000))


def test_a_blocked_event_loop_keeps_its_link(server, script):
    # Two missed probes end a link, so this one would end after 9 s. The realm is in memory.
    station = server("--probe 3s")
    code = """
        import asyncio, ctypes, logging, sys, tidings
        logging.disable(logging.WARNING)

        async def main():
            async with tidings.aio.open(sys.argv[1]) as node:
                reader = await node.read("demo/a", sources="open")
                print("blocking")
                # Unlike time.sleep, this keeps the GIL.
                ctypes.PyDLL(None).sleep(11)
                async for item in reader:
                    if isinstance(item, tidings.Fact):
                        print(item.payload)
                        if item.payload == 499:
                            break
                    elif item.notice != "caught_up":
                        print(repr(item))

        asyncio.run(main())
    """
    child = script(code, station.address)
    child.expect("blocking")
    with tidings.open(station.address) as node:
        for number in range(500):
            node.submit("demo/a", number)
    assert child.finish().split() == ["blocking", *map(str, range(500))]


def test_eight_threads_share_a_node_and_a_reader(node):
    count, start = 400, threading.Barrier(8)
    shared = node.read("demo/*", sources="open", resume="positions")

    def work(thread):
        topic = f"demo/{thread}"
        own = node.read(topic, sources="open")
        start.wait()
        for number in range(count):
            (node.send if number % 40 == thread else node.submit)(topic, number)
        node.flush()
        assert payloads(take(own, count)) == list(range(count))
        share = take(shared, count)
        shared.commit()
        return [(fact.topic, fact.payload) for fact in share]

    with ThreadPoolExecutor(8) as pool:
        seen = sorted(fact for share in pool.map(work, range(8)) for fact in share)
        list(pool.map(lambda _: node.close(), range(8)))
    assert seen == [(f"demo/{thread}", number) for thread in range(8) for number in range(count)]
