"""Which requests `close` waits for. It skips those that only its own thread could answer."""

import signal
import textwrap

import pytest
from conftest import PATIENCE

# `close` would wait this long for a handler.
HELD = 5

HEAD = """
import functools, signal, sys, threading, time, tidings
node = tidings.open(sys.argv[1])
service = node.serve("demo", "p")
print("serving", node.id)

def close(*_):
    began = time.monotonic()
    node.close()
    print("closed after", time.monotonic() - began)

def start_thread(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()

def answer_late(request, sleep=time.sleep):
    while not is_stopping:
        sleep(0.01)
    sleep(0.5)
    request.reply(b"done")

def stop(*_):
    global is_stopping
    is_stopping = True
    close()

is_stopping = False
"""


@pytest.fixture
def service(station, script, ask):
    """Starts a service, calls it, and sends it SIGTERM once it has printed "holding"."""

    def start(code, *, signals=True):
        child = script(HEAD + textwrap.dedent(code), station.address)
        call = ask(target=child.expect("serving"))
        if signals:
            child.expect("holding")
            child.signal(signal.SIGTERM)
        return child, call

    return start


def assert_fails_without_a_wait(child, call):
    assert float(child.expect("closed after")) < HELD
    assert "closed before its handler replied" in str(call.exception(PATIENCE))


@pytest.mark.parametrize("other", ["", "start_thread(time.sleep, 3600)"], ids=["alone", "threads"])
@pytest.mark.parametrize("handler", ["stop", "lambda *_: stop()", "functools.partial(stop, 1)"])
def test_a_signal_handler_does_not_wait_for_the_request_that_it_interrupts(service, other, handler):
    child, call = service(f"""
        {other}
        signal.signal(signal.SIGTERM, {handler})
        for request in service:
            print("holding", request.body)
            while not is_stopping:
                time.sleep(0.01)
            print("replied", request.reply(b"late"))
    """)
    assert_fails_without_a_wait(child, call)
    assert "replied False" in child.finish()


def test_a_block_that_a_signal_handler_leaves_does_not_wait_for_its_request(service):
    child, call = service("""
        start_thread(time.sleep, 3600)
        signal.signal(signal.SIGTERM, lambda *_: sys.exit())
        try:
            with node:
                request, began = service.next(), time.monotonic()
                print("holding")
                while True:
                    began = time.monotonic()
                    time.sleep(0.01)
        finally:
            print("closed after", time.monotonic() - began)
    """)
    assert_fails_without_a_wait(child, call)


def test_the_only_thread_does_not_wait_for_itself(service):
    assert_fails_without_a_wait(*service("request = service.next(); close()", signals=False))


@pytest.mark.parametrize(
    "work",
    [
        # The signal interrupts the greenlet that holds the request.
        "while not is_stopping: pass",
        # It interrupts the hub, in which `close` blocks every greenlet.
        "gevent.sleep(3600)",
    ],
    ids=["greenlet", "hub"],
)
def test_under_gevent_a_signal_handler_does_not_wait_for_a_greenlet_that_it_blocks(service, work):
    child, call = service(f"""
        import gevent
        start_thread(time.sleep, 3600)
        signal.signal(signal.SIGTERM, stop)

        def serve():
            request = service.next()
            print("holding")
            {work}

        gevent.spawn(serve).join()
    """)
    assert_fails_without_a_wait(child, call)


HANDED_ON = {
    "the taker waits for the next request": """
        signal.signal(signal.SIGTERM, stop)
        start_thread(answer_late, service.next())
        try:
            service.next(0)
        except tidings.TimedOut:
            print("holding")
        service.next()
    """,
    "another thread has used it": """
        def handle(request):
            with request:
                print("holding")
                answer_late(request)

        signal.signal(signal.SIGTERM, stop)
        start_thread(handle, service.next())
        while not is_stopping:
            time.sleep(0.01)
    """,
    "another thread has taken it": """
        def serve():
            request = service.next()
            print("holding")
            answer_late(request)

        signal.signal(signal.SIGTERM, stop)
        start_thread(serve)
        while not is_stopping:
            time.sleep(0.01)
    """,
    "no signal interrupts the taker": """
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        start_thread(answer_late, service.next())
        print("holding")
        stop()
    """,
    "another greenlet has taken it": """
        import gevent
        signal.signal(signal.SIGTERM, stop)
        request = gevent.spawn(service.next).get()
        gevent.spawn(answer_late, request, gevent.sleep)
        print("holding")
        while not is_stopping:
            pass
    """,
    "gevent runs the signal handler in a greenlet": """
        import gevent
        gevent.signal_handler(signal.SIGTERM, stop)
        request = service.next()
        print("holding")
        answer_late(request, gevent.sleep)
    """,
}


@pytest.mark.parametrize("reason", HANDED_ON)
def test_close_waits_for_a_request_that_can_still_be_answered(service, reason):
    _child, call = service(HANDED_ON[reason])
    assert call.result(PATIENCE) == b"done"


def test_in_asyncio_a_signal_handler_lets_the_task_answer(station, script, ask):
    code = """
        import asyncio, signal, sys, tidings

        async def main():
            node, closes = await tidings.aio.open(sys.argv[1]), asyncio.Queue()
            close = lambda: closes.put_nowait(asyncio.create_task(node.close()))
            asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, close)
            service = await node.serve("demo", "p")
            print("serving", node.id)
            with await service.next() as request:
                print("holding")
                closing = await closes.get()
                await asyncio.sleep(0.5)
                request.reply(b"done")
            await closing

        asyncio.run(main())
    """
    child = script(code, station.address)
    call = ask(target=child.expect("serving"))
    child.expect("holding")
    child.signal(signal.SIGTERM)
    assert call.result(PATIENCE) == b"done"
    child.finish()
