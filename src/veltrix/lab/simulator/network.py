"""Calls between hosts: they take time, and requests or answers can be lost.

A call takes effect in the server's process. The caller cannot tell a lost request from a lost answer: both
time out. The effect may come long after that.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from random import Random
from typing import Any, Final, TypeVar

from veltrix.lab.simulator.loop import CURRENT_PROCESS, Call, SimProcess, SimulatedLoop
from veltrix.ports.errors import OutcomeUnknown, PortError, Unavailable

T = TypeVar("T")

CALL_TIMEOUT_S: Final = 2.0
"""How long a caller waits for an answer."""

Reply = Callable[[Any, PortError | None], None]
"""How a server answers once, now or later: with a result or an error."""


@dataclass(slots=True)
class NetworkBehaviour:
    """The network's fault settings.

    Fields ending in `_s` are mean durations; the others are probabilities.

    `delayed` messages take `delay_s` instead of `latency_s`, which reorders them. Only best-effort messages
    are `duplicated`.
    """

    latency_s: float = 0.0005
    lost: float = 0.0
    answer_lost: float = 0.0
    delayed: float = 0.0
    delay_s: float = 1.0
    duplicated: float = 0.0


class Server:
    """A simulated backing service, such as the log or a database, which can be down or slow.

    `epoch` rises when the primary fails, and requests from an earlier epoch are never answered. While
    `replicated` is false, writes reach no standby and are not acknowledged.
    """

    def __init__(self, name: str, process: SimProcess) -> None:
        self.name = name
        self.process = process
        self.up = True
        self.epoch = 1
        self.replicated = True
        self.unacknowledged: list[tuple[_Call, Any]] = []
        self.delay_s = 0.0
        self.on_up: Callable[[], None] = lambda: None
        self.on_down: Callable[[], None] = lambda: None

    def down(self) -> None:
        """Lose the primary: new requests fail at once, earlier ones get no answer."""
        if self.up:
            self.up = False
            self.on_down()
            self.epoch += 1

    def recover(self) -> None:
        """Elect a new primary."""
        if not self.up:
            self.up = True
            self.on_up()

    def replicate(self) -> None:
        """Acknowledge waiting writes, if the standbys have them."""
        if self.replicated:
            unacknowledged, self.unacknowledged = self.unacknowledged, []
            for call, result in unacknowledged:
                call(result, None)


class _Call:
    """A request in flight. Calling the object with a result or an error sends the response."""

    __slots__ = ("answer", "caller", "epoch", "network", "server", "writes")

    def __init__(
        self, network: Network, caller: SimProcess, server: Server, answer: asyncio.Future[Any], writes: bool
    ) -> None:
        self.network = network
        self.caller = caller
        self.server = server
        self.answer = answer
        self.writes = writes
        self.epoch = 0

    def arrive(self, handle: Callable[..., None], args: tuple[Any, ...]) -> None:
        """Handle the request at the server."""
        server = self.server
        self.epoch = server.epoch
        if server.up:
            handle(*args, self)
        else:
            self(None, Unavailable(f"{server.name} is down"))

    def __call__(self, result: Any, error: PortError | None) -> None:
        server, network = self.server, self.network
        if self.epoch != server.epoch:
            return
        if self.writes and error is None and not server.replicated:
            server.unacknowledged.append((self, result))
            return
        lost = network.behaviour.answer_lost
        network.transmit(
            server.name, self.caller, lost, late_s=0.0, call=(_resolve, self.answer, result, error)
        )

    def time_out(self, answer: asyncio.Future[Any]) -> None:
        """Time out the caller."""
        if not answer.done():
            error_type = OutcomeUnknown if self.writes else Unavailable
            answer.set_exception(error_type(f"{self.server.name} does not answer"))


class Network:
    """The network between all hosts.

    `cuts` and `clogs` hold (from, to) pairs, one direction each. Messages over a cut are lost; over a clog
    they wait, and then arrive in random order. With `ordered`, messages from one host to another keep their
    order.
    """

    def __init__(self, loop: SimulatedLoop, random: Random, *, ordered: bool = False) -> None:
        self.loop = loop
        self.behaviour = NetworkBehaviour()
        self.cuts: set[tuple[str, str]] = set()
        self.clogs: dict[tuple[str, str], list[tuple[SimProcess, Call]]] = {}
        self.random = random
        self.calls: Counter[tuple[str, str]] = Counter()
        """The number of requests by host and server."""
        self.attempts: Counter[str] = Counter()
        """How often clients sent each command to the log, and each request to the provider."""
        self._ordered = ordered
        self._last_arrival_s: dict[tuple[str, SimProcess], float] = {}

    def cut(self, host: str, *, inward: bool = True, outward: bool = True, others: list[str]) -> None:
        """Separate a host from others, in one or both directions."""
        for other in others:
            if outward:
                self.cuts.add((host, other))
            if inward:
                self.cuts.add((other, host))

    def clog(self, source: str, target: str) -> None:
        """Hold back messages in this direction until `unclog`."""
        self.clogs.setdefault((source, target), [])

    def unclog(self, source: str, target: str) -> None:
        """Deliver the messages that were held back, in random order."""
        held_back = self.clogs.pop((source, target), [])
        self.random.shuffle(held_back)
        for process, call in held_back:
            self.transmit(source, process, lost=0.0, late_s=0.0, call=call)

    def heal(self) -> None:
        """End all cuts and clogs."""
        self.cuts.clear()
        for source, target in list(self.clogs):
            self.unclog(source, target)

    def execute(
        self,
        server: Server,
        effect: Callable[[], Coroutine[Any, Any, T]],
        *,
        writes: bool,
        late_s: float = 0.0,
    ) -> asyncio.Future[T]:
        """Execute `effect` at the server and return its result or raise its error.

        Without an answer, writes raise `OutcomeUnknown` and reads raise `Unavailable`. A server that is down
        answers `Unavailable` at once.
        """
        return self.start_call(server, _run_effect, effect, writes=writes, late_s=late_s)

    def start_call(
        self,
        server: Server,
        handle: Callable[..., None],
        *args: Any,
        writes: bool,
        patience_s: float = CALL_TIMEOUT_S,
        late_s: float = 0.0,
    ) -> asyncio.Future[Any]:
        """Call `handle(*args, reply)` at the server, which may reply at any time. `late_s` delays the request
        further."""
        loop = self.loop
        caller = CURRENT_PROCESS.get(loop.outside)
        response: asyncio.Future[Any] = loop.create_future()
        self.calls[caller.host, server.name] += 1
        call = _Call(self, caller, server, response, writes)
        loop.call_on_timeout(response, caller, patience_s, call.time_out)
        late_s += server.delay_s
        self.transmit(caller.host, server.process, self.behaviour.lost, late_s, (call.arrive, handle, args))
        return response

    def send(self, host: str, to: SimProcess, *call: Any) -> None:
        """Send a call that arrives once or is lost."""
        self.transmit(host, to, self.behaviour.lost, late_s=0.0, call=call)

    def send_best_effort(self, host: str, to: SimProcess, *call: Any, late_s: float = 0.0) -> None:
        """Send a best-effort message: it may be lost or arrive twice."""
        behaviour = self.behaviour
        self.transmit(host, to, behaviour.lost, late_s, call)
        if behaviour.duplicated and self.random.random() < behaviour.duplicated:
            self.transmit(host, to, behaviour.lost, late_s, call)

    def transmit(self, source: str, to: SimProcess, lost: float, late_s: float, call: Call) -> None:
        """Schedule a call in the process `to`.

        `lost` is the probability of loss, and `late_s` an extra delay.
        """
        if self.cuts and (source, to.host) in self.cuts:
            return
        if lost and self.random.random() < lost:
            return
        if self.clogs and (source, to.host) in self.clogs:
            self.clogs[source, to.host].append((to, call))
            return
        behaviour, random = self.behaviour, self.random
        if behaviour.delayed and random.random() < behaviour.delayed:
            late_s += random.expovariate(1 / behaviour.delay_s)
        else:
            late_s += behaviour.latency_s * (0.5 + random.random())
        arrives_s = self.loop.now_s + late_s
        if self._ordered:  # as on a single TCP connection
            arrives_s = max(self._last_arrival_s.get((source, to), 0.0), arrives_s)
            self._last_arrival_s[source, to] = arrives_s
        self.loop.timers.set(arrives_s, to, (call, to.context))


def _run_effect(effect: Callable[[], Coroutine[Any, Any, Any]], reply: Reply) -> None:
    """Execute an effect as one step at its server: it never waits."""
    coroutine = effect()
    try:
        coroutine.send(None)
    except StopIteration as done:
        reply(done.value, None)
    except PortError as error:
        reply(None, error.with_traceback(None))  # the remote caller does not need the frames
    else:
        raise AssertionError("an effect must not suspend")


def _resolve(response: asyncio.Future[Any], result: Any, error: PortError | None) -> None:
    if response.done():
        return
    if error is None:
        response.set_result(result)
    else:
        response.set_exception(error)
