"""Celery tasks that publish. The worker and the processes of its pool share one outbox."""

import functools
import os

from celery import Celery, signals

import tidings

app = Celery("tasks")


@functools.cache
def node_of(_process: int) -> tidings.Node:
    """A forked process cannot use its parent's node, so each opens its own."""
    return tidings.open("shop/node.toml", outbox="shop/outbox")


@signals.worker_init.connect
def start(**_: object) -> None:
    # This node outlives those of the pool, and delivers what they and the last run have left.
    node_of(os.getpid())


@app.task(acks_late=True, autoretry_for=(tidings.OutboxFull,), retry_backoff=True, max_retries=None)
def ship(order: str) -> None:
    node_of(os.getpid()).send("demo/acme/shipped", {"order": order})
