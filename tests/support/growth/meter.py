"""Counts the work of SQLite for each request and background task of the platforms in this process."""

from __future__ import annotations

import asyncio
import re
import sqlite3
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from unittest.mock import patch
from weakref import WeakKeyDictionary

from veltrix.foundation.records.fact_reader import FactReader
from veltrix.services.registration.asgi import App

_STEPS_PER_CALLBACK = 11
_EVENT_ID = re.compile("evt_[0-9a-f]+")


@dataclass
class Cost:
    """Counts by SQL statement. `steps` are SQLite's instructions, and reveal a scan with few results."""

    statements: Counter[str] = field(default_factory=Counter)
    rows: Counter[str] = field(default_factory=Counter)
    steps: Counter[str] = field(default_factory=Counter)


class Meter:
    """Charges each statement to the request that caused it, or else to the nearest named task."""

    def __init__(self, shared: Sequence[str]) -> None:
        """A statement that contains a part in `shared` is charged to "SQL part" instead."""
        self._shared = shared
        self.costs = defaultdict[str, list[Cost]](list)
        """A cost for each successful request under "GET /route", and a single one under "task name"."""
        self._requests = WeakKeyDictionary[asyncio.Task, Cost]()
        self._inherited = WeakKeyDictionary[asyncio.Task, Cost]()

    def cost_of(self, statement: str) -> Cost:
        for part in self._shared:
            if part in statement:
                self.costs[f"SQL {part}"].append(cost := Cost())
                return cost
        return self._current()

    def _current(self) -> Cost:
        """Return the cost of the running request or task. What a test reads directly is discarded."""
        task = asyncio.current_task()
        if task is None:
            return Cost()
        if task in self._requests:
            return self._requests[task]
        name = task.get_name()
        if name.startswith("Task-"):
            return self._inherited.get(task) or Cost()
        if name == "platform":  # all monitors have this name
            name = task.get_coro().__qualname__
        return self.costs.setdefault(f"task {_EVENT_ID.sub('{event}', name)}", [Cost()])[0]

    @contextmanager
    def installed(self) -> Iterator[None]:
        """Measure the connections that are opened in this block."""
        serve, reach = App.__call__, FactReader._reach
        loop = asyncio.get_running_loop()
        loop.set_task_factory(self._create_task)
        try:
            with (
                patch.object(
                    sqlite3, "connect", partial(sqlite3.connect, factory=partial(_Connection, self))
                ),
                patch.object(App, "__call__", lambda *arguments: self._measure_request(serve, *arguments)),
                patch.object(
                    FactReader, "_reach", lambda *arguments: self._measure_catch_up(reach, *arguments)
                ),
            ):
                yield
        finally:
            loop.set_task_factory(None)

    def _create_task(self, loop, coroutine, **options) -> asyncio.Task:
        task = asyncio.Task(coroutine, loop=loop, **options)
        owners = self._requests if asyncio.current_task() in self._requests else self._inherited
        owners[task] = self._current()
        return task

    async def _measure_catch_up(self, reach, *arguments) -> None:
        """Count catching up on facts as one task, because timing decides which request does that work."""
        task = asyncio.create_task(reach(*arguments), name="catch-up")
        self._requests.pop(task, None)
        await task

    async def _measure_request(self, serve, app, scope, receive, send) -> None:
        route, _ = app.paths.find(scope["path"])
        task = asyncio.current_task()
        cost = self._requests[task] = Cost()

        async def record_success(message) -> None:
            if message["type"] == "http.response.start" and message["status"] < 400:
                self.costs[f"{scope['method']} {route.path}"].append(cost)
            await send(message)

        try:
            await serve(app, scope, receive, record_success)
        finally:
            del self._requests[task]


class _Connection(sqlite3.Connection):
    def __init__(self, meter: Meter, *arguments, **options) -> None:
        super().__init__(*arguments, **options)
        self._meter = meter
        self._cost, self._statement = Cost(), ""
        self.row_factory = self._count_row
        self.set_progress_handler(self._count_steps, _STEPS_PER_CALLBACK)

    def execute(self, statement, *values):
        if statement not in ("BEGIN", "BEGIN IMMEDIATE", "COMMIT", "ROLLBACK"):
            self._cost, self._statement = self._meter.cost_of(statement), statement
            self._cost.statements[statement] += 1
        return super().execute(statement, *values)

    def _count_row(self, _cursor, row):
        self._cost.rows[self._statement] += 1
        return row

    def _count_steps(self) -> None:
        self._cost.steps[self._statement] += _STEPS_PER_CALLBACK
