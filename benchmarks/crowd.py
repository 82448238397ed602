"""Many waiting clients in a few processes.

They are plain sockets, because a client of an event loop takes ten times their memory, and the server shares
the machine. Several processes and source addresses have more open files and ports than one.
"""

import asyncio
import re
import socket
import time
from collections import Counter
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from multiprocessing import get_context
from multiprocessing.connection import Connection
from selectors import EVENT_READ, DefaultSelector

from veltrix.app.process import raise_file_limit
from veltrix.lab.load.client import Target, connections_allowed

LOST = -1
"""The value recorded for a client that was refused, timed out or lost its connection."""
_CLIENTS_PER_PROCESS = 15_000
_CLIENTS_PER_ADDRESS = 5_000
_CONCURRENCY = 64
_READ_BYTES = 64 * 1024
_ROUND_TIMEOUT_S = 300.0
_POLL_S = 5.0
_REFUSED = re.compile(rb"HTTP/1\.1 [45]")


@dataclass(frozen=True)
class Round:
    """A step in which each client waits until `pattern` captures a number >= `least` in the received data.

    Each client first sends one of the `payloads`, if any. `patient` limits the concurrent requests.
    """

    pattern: bytes
    least: int = 0
    payloads: Sequence[bytes] = ()
    patient: bool = False


@dataclass
class RoundResult:
    """The times at which the clients finished a round, and how many received each number."""

    times_s: list[float] = field(default_factory=list)
    numbers: Counter[int] = field(default_factory=Counter)


class Crowd:
    """Controls the client processes through their pipes."""

    def __init__(self, pipes: Sequence[Connection]) -> None:
        self._pipes = pipes

    async def run_round(self, round_spec: Round) -> RoundResult:
        """Run a round and return its result."""
        return await (await self.begin(round_spec))

    async def begin(self, round_spec: Round) -> asyncio.Task[RoundResult]:
        """Start a round, and return a task that completes when the last client has finished."""
        for pipe in self._pipes:
            pipe.send(round_spec)
        for pipe in self._pipes:
            await asyncio.to_thread(pipe.recv)
        return asyncio.create_task(self._collect_results())

    async def _collect_results(self) -> RoundResult:
        total = RoundResult()
        for pipe in self._pipes:
            result: RoundResult = await asyncio.to_thread(pipe.recv)
            total.times_s += result.times_s
            total.numbers += result.numbers
        total.times_s.sort()
        return total


@asynccontextmanager
async def crowd(target: Target, clients: int) -> AsyncIterator[Crowd]:
    """Start the client processes. Each client connects when it sends its first request."""
    context = get_context("spawn")
    per_process = connections_allowed(_CLIENTS_PER_PROCESS, raise_file_limit())
    pipes, processes = [], []
    for first in range(0, clients, per_process):
        parent_pipe, child_pipe = context.Pipe()
        numbers = range(first, min(first + per_process, clients))
        process = context.Process(
            target=_run, args=(child_pipe, target.host, target.port, numbers), daemon=True
        )
        process.start()
        child_pipe.close()
        pipes.append(parent_pipe)
        processes.append(process)
    try:
        yield Crowd(pipes)
    finally:
        for pipe in pipes:
            pipe.close()
        for process in processes:
            process.join()


class _Clients:
    """The clients of one process."""

    def __init__(self, commands: Connection, host: str, port: int, numbers: range) -> None:
        self._commands = commands
        self._server = host, port
        self._numbers = numbers
        self._open: dict[int, socket.socket] = {}
        self._selector = DefaultSelector()
        self._selector.register(commands, EVENT_READ)
        self._round = Round(b"")
        self._unsent: Iterator[int] = iter(())
        self._waiting: set[int] = set()
        self._deadline_s = 0.0
        self._result = RoundResult()

    def run(self) -> None:
        """Run the rounds that the parent process sends, until it closes the pipe."""
        while True:
            if self._waiting and time.monotonic() > self._deadline_s:
                for number in list(self._waiting):
                    self._count(number, LOST)
            for key, _ in self._selector.select(_POLL_S):
                if key.fileobj is not self._commands:
                    self._read(key.data)
                    continue
                try:
                    self._begin(self._commands.recv())
                except EOFError:
                    return

    def _begin(self, round_spec: Round) -> None:
        self._round, self._result = round_spec, RoundResult()
        self._waiting = set(self._open or self._numbers)
        self._deadline_s = time.monotonic() + _ROUND_TIMEOUT_S
        self._commands.send("begun")
        if round_spec.payloads:
            self._unsent = iter(sorted(self._waiting))
            for _ in range(_CONCURRENCY if round_spec.patient else len(self._waiting)):
                self._send_next()

    def _send_next(self) -> None:
        number = next(self._unsent, None)
        if number is None:
            return
        client = self._open.get(number) or self._connect(number)
        client.send(self._round.payloads[number % len(self._round.payloads)])

    def _connect(self, number: int) -> socket.socket:
        group = number // _CLIENTS_PER_ADDRESS
        source = (f"127.0.1.{group}", 0) if group else None  # the first ones need no further address
        client = self._open[number] = socket.create_connection(self._server, source_address=source)
        client.setblocking(False)
        self._selector.register(client, EVENT_READ, number)
        return client

    def _read(self, number: int) -> None:
        client = self._open[number]
        try:
            received = client.recv(_READ_BYTES)
        except OSError:
            received = b""
        if not received:
            self._selector.unregister(client)
            self._open.pop(number).close()
            self._count(number, LOST)
        elif matches := re.findall(self._round.pattern, received):
            last = int(matches[-1])
            if last >= self._round.least:
                self._count(number, last)
        elif _REFUSED.match(received):
            self._count(number, LOST)

    def _count(self, number: int, value: int) -> None:
        if number not in self._waiting:
            return
        self._waiting.remove(number)
        self._result.times_s.append(time.monotonic())
        self._result.numbers[value] += 1
        if not self._waiting:
            self._commands.send(self._result)
        elif self._round.patient:
            self._send_next()


def _run(commands: Connection, host: str, port: int, numbers: range) -> None:
    raise_file_limit()
    _Clients(commands, host, port, numbers).run()
