"""Workers take a job only when their program asks for one, so that stopping loses none."""

import asyncio
import re
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest
from conftest import PATIENCE, payloads, take

import tidings

RECIPE = (Path(__file__).parents[1] / "examples/worker.py").read_text()
WITH_ASYNCIO = """
import asyncio, signal, sys, tidings

async def main():
    async with tidings.aio.open(sys.argv[1]) as node:
        jobs = await node.read("demo/acme/jobs", sources="invited", worker=True)
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, jobs.close)
        print("waiting for jobs")
        async for job in jobs.facts():
            await asyncio.sleep(0.05)
            print("done", job.payload)

asyncio.run(main())
"""
WITH_GEVENT = "from gevent import monkey; monkey.patch_all()\n" + RECIPE


def work(node):
    return node.read("jobs/*", sources="open", worker=True)


def submit(node, count, topic="jobs/a"):
    for number in range(count):
        node.submit(topic, number, anycast=True, ttl=PATIENCE)


@pytest.mark.parametrize(
    "program", [RECIPE, WITH_ASYNCIO, WITH_GEVENT], ids=["the recipe", "asyncio", "gevent"]
)
def test_each_job_runs_once_while_three_workers_are_replaced(team, script, program):
    def start():
        worker = script(program, "alice/node.toml")
        worker.expect("waiting for jobs")
        return worker

    def stop(worker):
        worker.signal(signal.SIGTERM)
        return [int(number) for number in re.findall(r"(?m)^done (\d+)$", worker.finish())]

    old, new, done = [start() for _ in range(3)], [], []
    with tidings.open("bob/node.toml") as sender, ThreadPoolExecutor(1) as pool:
        burst = pool.submit(submit, sender, 120, "demo/acme/jobs")
        for worker in old:
            worker.expect("done")
        for worker in old:
            done += stop(worker)
            new.append(start())
        burst.result()
    for worker in new:
        done += stop(worker)
    assert sorted(done) == list(range(120))


def test_a_worker_gets_no_job_while_its_program_is_busy(station, node):
    with tidings.open(station.address) as one, tidings.open(station.address) as two:
        busy, free = work(one), work(two)
        submit(node, 20)
        done = take(busy, 1) + take(free, 19)
        node.flush()
    assert sorted(payloads(done)) == list(range(20))


def test_a_job_that_arrives_after_a_timeout_goes_to_another_worker(station, node):
    with tidings.open(station.address) as one, tidings.open(station.address) as two:
        absent, free = work(one), work(two)
        with pytest.raises(tidings.TimedOut):
            absent.next_fact(0.01)
        # This follows the request for a job, so the station has that request afterwards.
        one.send("other/a", "asked")
        submit(node, 5)
        assert sorted(payloads(take(free, 5))) == list(range(5))
        node.flush()


def test_reads_that_time_out_lose_no_job(station, node):
    with tidings.open(station.address) as worker:
        jobs, done = work(worker), []
        submit(node, 30)
        with ThreadPoolExecutor(1) as pool:
            flushed = pool.submit(node.flush, PATIENCE)
            while not flushed.done():
                with suppress(tidings.TimedOut):
                    done.append(jobs.next_fact(0.0002))
            flushed.result()
    assert sorted(payloads(done)) == list(range(30))


def test_cancelled_reads_lose_no_job(station, node):
    async def main():
        async with tidings.aio.open(station.address) as worker:
            jobs, done = await work(worker), []
            submit(node, 30)
            flushed = asyncio.create_task(asyncio.to_thread(node.flush, PATIENCE))
            while not flushed.done():
                reading = asyncio.create_task(jobs.next_fact())
                await asyncio.sleep(0.0002)
                reading.cancel()
                with suppress(asyncio.CancelledError):
                    done.append(await reading)
            await flushed
            return done

    assert sorted(payloads(asyncio.run(main()))) == list(range(30))


def test_a_job_is_accepted_while_it_blocks_the_event_loop(station, node, script):
    code = """
        import asyncio, sys, tidings

        async def main():
            async with tidings.aio.open(sys.argv[1]) as node:
                jobs = await node.read("jobs/*", sources="open", worker=True)
                print("waiting for jobs")
                job = await jobs.next_fact()
                input()
                print("done", job.payload)

        asyncio.run(main())
    """
    worker = script(code, station.address)
    worker.expect("waiting for jobs")
    assert node.send("jobs/a", "paint", anycast=True).routed
    worker.tell()
    assert "done paint" in worker.finish()
