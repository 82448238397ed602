"""Measures each step of a browser's journey in each kind of process, on a platform with data of its own.

Small crowds take each step all at once, as in a rush. Only CPU time counts, so other programs hardly matter.
"""

from __future__ import annotations

import secrets
import time
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import astuple, dataclass, replace
from typing import Final

from veltrix.app.process import raise_file_limit
from veltrix.lab.browsers.browser import Step
from veltrix.lab.browsers.costs import Lockstep, Meter, ProcessTree, cpu_s_of_request, mails_due
from veltrix.lab.browsers.crowd import Crowd
from veltrix.lab.browsers.options import BrowserOptions
from veltrix.lab.browsers.pages import Result
from veltrix.lab.browsers.visit import Visit
from veltrix.lab.calibration.handshakes import handshake_costs
from veltrix.lab.load.client import ClientError, HttpClient, Target, resolve
from veltrix.lab.load.event import publish_event, start_test_mode
from veltrix.lab.load.options import LoadOptions, Payment
from veltrix.lab.load.platform import LocalPlatform
from veltrix.lab.load.progress import NoProgress
from veltrix.lab.load.run import quiet_collector
from veltrix.planning.inputs import Cost, Costs, Tls

PEOPLE: Final = 2_000
"""The largest crowd. With it, measuring takes about half a minute."""
_TIMEOUT_S: Final = 300.0
_QUESTIONS: Final = 30
_RELOADS: Final = 0.2
_PAYERS: Final = 8  # more would wait for the provider's limit
_ENOUGH_SEATS: Final = 100_000
_PROCESSES: Final = 2
_SOCKET_BYTES: Final = 5_000  # in the kernel, which no process accounts for
_PAGE: Final = (Step.EVENT_PAGE, Step.FILES)
_ORDER: Final = (Step.ORDER, Step.LINE, Step.FORM)
_TICKET: Final = (Step.OWN_PAGE, Step.OWN_FILES, Step.OWN_STREAM)


class Usage:
    """The CPU time of a platform's kinds of processes, and of this thread as the load generator."""

    def __init__(self, platform: LocalPlatform) -> None:
        self.processes = ProcessTree(platform.process.pid)
        self._http = self.processes.running("veltrix.app.http_processes")
        self._decider = [platform.process.pid]

    def read(self) -> Cost:
        return Cost(self.processes.cpu_s(self._http), self.processes.cpu_s(self._decider), time.thread_time())

    def since(self, before: Cost) -> Cost:
        return self.read() + before * -1


class _Steps(Lockstep):
    """The totals of each step, and apart from them those of the mails, which wait for the step's end."""

    def __init__(self, usage: Usage, meter: Meter, people: int) -> None:
        super().__init__(meter, people)
        self.costs: defaultdict[Step, Cost] = defaultdict(Cost)
        self.mails_s = 0.0
        self._usage = usage

    async def measure(self, step: Step, visits: Sequence[Visit]) -> None:
        before = self._usage.read()
        await self.take(step)
        self.costs[step] += self._usage.since(before)
        before = self._usage.read()
        await self._meter.cpu_s(mails_due(visits))
        self.mails_s += self._usage.since(before).decider_s


@dataclass(frozen=True, slots=True)
class _Journey:
    """What a crowd's steps cost each person."""

    event: str
    steps: dict[Step, Cost]
    reload: Cost
    mail_s: float

    def of(self, *steps: Step) -> Cost:
        return sum((self.steps.get(step, Cost()) for step in steps), Cost())


async def measure_costs(platform: LocalPlatform, key: str, people: int = PEOPLE) -> Costs:
    """Measure on a new platform with one HTTP process. Raises `ClientError` if a visit fails."""
    people = min(people, (raise_file_limit() or 2 * people) // 2)
    few, usage = max(1, people // 4), Usage(platform)
    load = LoadOptions(
        url=platform.url, api_key=key, capacity=_ENOUGH_SEATS, waitlist=None, pools=1, timeout_s=_TIMEOUT_S
    )

    async def journey(
        count: int, payment: Payment, seats: int = _ENOUGH_SEATS, questions: int = 0
    ) -> _Journey:
        sale = replace(load, registrants=max(1, count), capacity=seats, questions=questions)
        return await _journey(platform, usage, BrowserOptions(load=sale, payment=payment, reloads=_RELOADS))

    await start_test_mode(HttpClient(Target.of(platform.url), key))
    for payment in (Payment.FREE, Payment.DOOR, Payment.ONLINE):  # the first requests load code and templates
        await journey(min(few, _PAYERS), payment)
    idle_bytes = usage.processes.peak_memory_bytes()
    late = await journey(people, Payment.DOOR, seats=4)
    crowd_bytes = max(0, usage.processes.peak_memory_bytes() - idle_bytes)
    sold_out = await journey(2 * few, Payment.DOOR, seats=0)
    free, long = await journey(few, Payment.FREE), await journey(few, Payment.FREE, questions=_QUESTIONS)
    paid, online = await journey(few, Payment.DOOR), await journey(min(few, _PAYERS), Payment.ONLINE)
    poll_s = await cpu_s_of_request(
        usage.processes, f"{platform.url}/seats/{paid.event}", 2 * few, _TIMEOUT_S
    )
    handshakes = handshake_costs(platform.data.parent)
    return Costs(
        page=late.of(*_PAGE),
        sold_out_page=sold_out.of(*_PAGE),
        reload=late.reload,
        form=late.of(Step.DETAILS),
        seats_poll=replace(late.reload, http_s=poll_s, decider_s=0.0),
        refusal=late.of(*_ORDER),
        free_order=free.of(*_ORDER),
        paid_order=paid.of(*_ORDER),
        question=_excess(long.of(*_ORDER), free.of(*_ORDER)) * (1 / _QUESTIONS),
        ticket=(free.of(*_TICKET) + paid.of(*_TICKET)) * 0.5,
        online_payment=online.of(Step.PAYMENT),
        mail_s=(free.mail_s + paid.mail_s) / 2,
        ecdsa_handshake=handshakes[Tls.ECDSA],
        rsa_handshake=handshakes[Tls.RSA],
        process_bytes=idle_bytes // _PROCESSES,
        connection_bytes=crowd_bytes // people + _SOCKET_BYTES,
        restart_s=platform.started_s,
    )


async def _journey(platform: LocalPlatform, usage: Usage, options: BrowserOptions) -> _Journey:
    target, tag, people = Target.of(platform.url), secrets.token_hex(3), options.load.registrants
    http = HttpClient(target, options.load.api_key, _TIMEOUT_S)
    try:
        event = await publish_event(http, options.load, tag, options.payment)
    finally:
        await http.close()
    steps = _Steps(usage, Meter(usage.processes, platform.spool, _TIMEOUT_S), people)
    crowd = Crowd(options, [event], [await resolve(target)], tag, steps)
    with quiet_collector():
        await crowd.run(NoProgress())
    for visit in crowd.visits:
        if visit.result in (Result.ERROR, Result.UNANSWERED):
            raise ClientError(f"a simulated visit failed: {visit.detail}")
    totals = {step: replace(cost, sent_bytes=crowd.traffic[step].bytes) for step, cost in steps.costs.items()}
    return _Journey(
        event.rules.event,
        {step: total * (1 / people) for step, total in totals.items()},
        totals.get(Step.RELOAD, Cost()) * (1 / max(1, crowd.traffic[Step.RELOAD].requests)),
        steps.mails_s / people,
    )


def _excess(cost: Cost, over: Cost) -> Cost:
    """Return the difference, which noise must not make negative."""
    return Cost(*(max(0.0, value) for value in astuple(cost + over * -1)))
