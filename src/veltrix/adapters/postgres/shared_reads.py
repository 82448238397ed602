"""Combines concurrent reads into one query, so that a crowd needs few connections.

Callers that arrive while a query runs share the next query. A caller never joins a query that has started,
so the result includes every commit before the call, and no key that was erased before the call.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Hashable, Mapping, Sequence
from typing import Any, Final, Generic, TypeVar

from veltrix.ports.priority import is_background

K = TypeVar("K", bound=Hashable)
V = TypeVar("V")

KEYS_MAX: Final = 500
"""A query with this many keys takes no further callers."""
SLOW_QUERY_S: Final = 0.25
"""After this time, the next query starts without waiting for the running query."""

_Batch = dict[tuple[K, ...], list[asyncio.Future[Mapping[K, V]]]]
"""The callers that share a query, by the keys that they ask for."""


class SharedReads(Generic[K, V]):
    """Reads values by key. Each lane is a separate queue of callers, with its own queries.

    `query` returns the values of the keys that exist. It must contact the server even if it gets no keys,
    because an empty query tests whether the server responds.
    """

    def __init__(self, query: Callable[[Sequence[K]], Awaitable[Mapping[K, V]]]) -> None:
        self._query = query
        self._lanes: dict[Hashable, deque[tuple[tuple[K, ...], asyncio.Future[Mapping[K, V]]]]] = {}
        self._tasks: set[asyncio.Task[None]] = set()

    async def read(self, keys: Sequence[K], lane: Hashable = None) -> dict[K, V]:
        """Return the values of the keys that exist. Only callers in the same `lane` share a query."""
        lane = lane, is_background.get()  # a request must not wait for the connections of background work
        if lane not in self._lanes:
            self._lanes[lane] = deque()
            _ = self._start(self._serve(lane))
        result: asyncio.Future[Mapping[K, V]] = asyncio.get_running_loop().create_future()
        self._lanes[lane].append((tuple(keys), result))
        values = await result
        return {key: values[key] for key in keys if key in values}

    async def _serve(self, lane: Hashable) -> None:
        callers = self._lanes[lane]
        while callers:
            batch: _Batch[K, V] = {}
            key_count = 0
            while callers and key_count < KEYS_MAX:
                keys, result = callers.popleft()
                if keys not in batch:
                    key_count += len(keys)
                batch.setdefault(keys, []).append(result)
            await asyncio.wait([self._start(self._answer(batch))], timeout=SLOW_QUERY_S)
        del self._lanes[lane]

    async def _answer(self, batch: _Batch[K, V]) -> None:
        """Run the query. If it fails although the server responds, read each caller's keys alone."""
        results = [result for results in batch.values() for result in results]
        try:
            values = await self._query([key for keys in batch for key in keys])
        except Exception as error:
            if len(batch) > 1 and await self._is_responding():
                await asyncio.gather(*(self._answer({keys: batch[keys]}) for keys in batch))
                return
            for result in results:
                if not result.done():
                    result.set_exception(error)
        else:
            for result in results:
                if not result.done():
                    result.set_result(values)

    async def _is_responding(self) -> bool:
        try:
            await self._query([])
        except Exception:
            return False
        return True

    def _start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = asyncio.create_task(work, name="postgres/shared reads")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task
