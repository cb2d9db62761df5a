"""Takes orders over HTTP. Each worker of gunicorn opens the node, and they share one outbox."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import datetime, timezone
from decimal import Decimal
from uuid import UUID

from fastapi import FastAPI, HTTPException, Request
from pydantic import BaseModel

import tidings


class Order(BaseModel):
    id: UUID
    price: Decimal


@asynccontextmanager
async def lifespan(_app: FastAPI) -> AsyncIterator[dict[str, tidings.aio.Node]]:
    async with tidings.aio.open("shop/node.toml", outbox="shop/outbox") as node:
        yield {"node": node}


app = FastAPI(lifespan=lifespan)


@app.post("/orders", status_code=202)
async def place(order: Order, request: Request) -> None:
    fact = {"order": order, "at": datetime.now(timezone.utc)}
    try:
        await request.state.node.send("demo/acme/orders", fact, timeout=5)
    except (tidings.OutboxFull, tidings.TimedOut) as error:
        raise HTTPException(503, "send the order again, with the same id") from error


@app.get("/health")
async def health(request: Request) -> dict[str, bool]:
    # The outbox takes orders without a link, so the worker is healthy either way.
    return {"connected": any(link.state == "up" for link in request.state.node.links)}
