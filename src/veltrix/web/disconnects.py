"""Cancels work when its client disconnects."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Any, TypeVar

from veltrix.web.requests import Call, ClientGone

T = TypeVar("T")


async def unless_gone(call: Call, work: Coroutine[Any, Any, T]) -> T:
    """The result of `work`. When the client disconnects first, cancels it and raises `ClientGone`."""
    working, gone = asyncio.create_task(work), asyncio.create_task(_gone(call))
    try:
        await asyncio.wait((working, gone), return_when=asyncio.FIRST_COMPLETED)
        if not working.done():
            raise ClientGone
        return working.result()
    finally:
        working.cancel()
        gone.cancel()
        await asyncio.gather(working, gone, return_exceptions=True)


async def _gone(call: Call) -> None:
    while (await call.receive())["type"] != "http.disconnect":
        pass
