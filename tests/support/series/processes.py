"""Simulates several registration processes on shared stores, in virtual time.

Calls to the log, ledger and document store have random delays, and a process can be killed after any write.
"""

import asyncio
import inspect
from contextvars import ContextVar
from dataclasses import replace
from functools import partial
from random import Random

import httpx

from tests.support.money_stories.in_process import SeededEntropy, VirtualClock
from tests.support.platform import FAST_SETTINGS, Platform
from veltrix.adapters.memory import MemoryLog, MemoryReplies
from veltrix.lab.simulator.loop import SimulatedLoop
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.services.registration.service import RegistrationService

PARTITIONS = 4
WRITES = frozenset({"append", "add", "change"})
"""The names of the store methods that count as writes."""
DELAYS_S = (0.001, 0.001, 0.002, 0.005, 0.03)
IN_REQUEST = ContextVar("IN_REQUEST", default=False)
"""True while handling an HTTP request, and False in background workers."""


class Process:
    """An HTTP server process.

    If `writes_left` is set, it is killed after that many writes made by requests.
    """

    def __init__(self, simulation):
        self._simulation = simulation
        platform = simulation.platform
        self._process = simulation.loop.start_process("registration")
        self.writes_left = None
        ports = platform.externals.ports
        ports = replace(
            ports,
            log=RemotePort(ports.log, self._call),
            queries=RemotePort(ports.queries, self._call),
            documents=RemotePort(ports.documents, self._call),
            replies=MemoryReplies(repr(self._process), simulation.switchboard),
        )
        self.service = RegistrationService(replace(platform.externals, ports=ports), FAST_SETTINGS)
        self._client = httpx.AsyncClient(
            transport=httpx.ASGITransport(self.service.app), base_url="http://house"
        )
        # Helpers that call `platform.public.post()` can then take a process in place of a platform.
        self.public = self
        self.killed = simulation.loop.create_future()

    async def _call(self, method, *arguments, **options):
        simulation = self._simulation
        await asyncio.sleep(simulation.random.choice(DELAYS_S))
        result = await method(*arguments, **options)
        if method.__name__ in WRITES and IN_REQUEST.get() and self.writes_left is not None:
            self.writes_left -= 1
            if self.writes_left == 0:
                self.kill()
                # Block forever: the write took effect, but the caller never gets its result.
                await asyncio.Future()
        await asyncio.sleep(simulation.random.choice(DELAYS_S))
        return result

    def kill(self):
        self.killed.set_result(None)
        # The caller may be running in this process, so crash it from outside. A timer at 0 is due at once.
        self._simulation.loop.schedule_at(
            self._simulation.loop.outside, 0, self._simulation.loop.crash, self._process
        )

    async def run(self, coroutine):
        """Run the coroutine in this process. Return its result, or None if the process is killed first."""
        task = self._simulation.loop.spawn(self._process, coroutine)
        await asyncio.wait([task, self.killed], return_when=asyncio.FIRST_COMPLETED)
        return task.result() if task.done() else None

    async def post(self, path, **arguments):
        async def request():
            IN_REQUEST.set(True)
            return await self._client.post(path, **arguments)

        return await self.run(request())


class RemotePort:
    """A proxy for a store that routes its async methods through `call`."""

    def __init__(self, port, call):
        self._port, self._call = port, call

    def __getattr__(self, name):
        member = getattr(self._port, name)
        if not inspect.iscoroutinefunction(member):
            return member
        return partial(self._call, member)


class Simulation:
    """The shared stores, with a main process that has no delays and finishes the others' abandoned work."""

    def __init__(self, loop, seed):
        self.loop = loop
        self.random = Random(seed)
        self.switchboard = {}  # the shared registry through which replies reach each process
        self.provider = SimulatedProvider()
        clock = VirtualClock(loop)
        self.platform = Platform(
            clock=clock,
            entropy=SeededEntropy(seed),
            log=MemoryLog(PARTITIONS, clock=clock),
            replies=MemoryReplies("house", self.switchboard),  # "house" is the main process's address
            payment_providers={"stripe": self.provider},
        )

    async def start_process(self):
        process = Process(self)
        await process.run(process.service.start())
        return process

    async def wait_hours(self, hours):
        """Advance the clock by `hours`, letting the background workers run before and after the jump."""
        await asyncio.sleep(90)
        now_s = self.platform.clock.now_s
        self.platform.clock.now_s = lambda: now_s() + hours * 3600
        await asyncio.sleep(30)

    async def statuses(self, event):
        listed = await self.platform.organizer.get(f"/v1/events/{event}/registrations")
        return [item["status"] for item in listed.json()["items"]]

    async def taken(self, events):
        """Return the number of seats taken in each event."""
        return [(await self.platform.ledger.event(event)).pools[0].taken for event in events]


def simulate(scenario, seed=1):
    """Run `scenario` with a new `Simulation`, and return its result."""
    loop = SimulatedLoop(Random(seed))

    async def main():
        simulation = Simulation(loop, seed)
        platform = simulation.platform
        await platform.start_processing()
        await platform.service.start()
        await asyncio.sleep(2)  # until the rules are adopted
        platform.organizer = platform.client(await platform.new_key("read", "write", "admin"))
        try:
            return await scenario(simulation)
        finally:
            await platform.stop_processing()

    try:
        result = loop.run(main())
        assert loop.defects == []
        return result
    finally:
        loop.dispose()
