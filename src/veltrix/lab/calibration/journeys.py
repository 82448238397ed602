"""Measures the CPU cost of each step of a buyer's visit (journey), for the estimates of `veltrix plan`.

Simulated visitors use a temporary server with one HTTP process and the decider, the process that accepts or
refuses orders. First all visitors take each step together (lockstep), which gives the steps' relative costs.
Steps cost more when interleaved, so a few unsynchronized runs (rushes) then give the scale. Only CPU time is
counted, so other programs on the machine matter little.
"""

from __future__ import annotations

import math
import secrets
import time
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import astuple, dataclass, fields
from typing import Any, Final

from veltrix.app.process import raise_file_limit
from veltrix.domain.values import replace
from veltrix.features.planning.inputs import Cost, Costs, Tls
from veltrix.lab.browsers.browser import Step
from veltrix.lab.browsers.costs import Lockstep, Meter, ProcessTree, cpu_s_of_request, expected_mail_count
from veltrix.lab.browsers.crowd import Crowd
from veltrix.lab.browsers.options import BrowserOptions
from veltrix.lab.browsers.pages import RESULTS_WITH_ORDER, Result
from veltrix.lab.browsers.visit import Visit
from veltrix.lab.calibration.handshakes import handshake_costs
from veltrix.lab.load.client import ClientError, HttpClient, Target, resolve
from veltrix.lab.load.event import publish_event, start_test_mode
from veltrix.lab.load.options import LoadOptions, Payment
from veltrix.lab.load.platform import LocalPlatform
from veltrix.lab.load.progress import NoProgress
from veltrix.lab.load.run import gc_disabled

PEOPLE: Final = 2_000
"""The largest crowd. With it, measuring takes about half a minute."""
_TIMEOUT_S: Final = 300.0
_LONG_FORM_QUESTIONS: Final = 30
_RELOAD_SHARE: Final = 0.2
_ONLINE_PAYERS_MAX: Final = 8  # more would hit the payment provider's rate limit
_ENOUGH_SEATS: Final = 100_000
_SERVER_PROCESS_COUNT: Final = 2
_SOCKET_BYTES: Final = 5_000  # kernel memory per socket, which a process's memory use does not include
_TICKETS_PER_PERSON: Final = (0.1, 0.4, 1.0, 2.0)
"""The ratio of capacity to visitors in each rush, from heavily oversubscribed to half empty."""
_PAID_EVENT_COUNT: Final = 8
_PAID_TICKETS_PER_PERSON: Final = 0.4
_BUSY_SHARE: Final = 0.95  # even a saturated process waits for the others now and then
_PAGE_STEPS: Final = (Step.EVENT_PAGE, Step.FILES)
"""Loading the event's page and its assets."""
_ORDER_STEPS: Final = (Step.ORDER, Step.LINE, Step.FORM)
"""Sending the order, by script or as a plain form, and polling its place in the queue."""
_TICKET_STEPS: Final = (Step.OWN_PAGE, Step.OWN_FILES, Step.OWN_STREAM)
"""Loading the buyer's order page, its assets and its stream of live updates."""


class Usage:
    """The CPU time of a platform's kinds of processes, and of this thread as the load generator."""

    def __init__(self, platform: LocalPlatform) -> None:
        self.processes = ProcessTree(platform.process.pid)
        self._http = self.processes.pids_running("veltrix.app.http_processes")
        self._decider = [platform.process.pid]

    def read(self) -> Cost:
        return Cost(
            http_s=self.processes.cpu_s(self._http),
            decider_s=self.processes.cpu_s(self._decider),
            generator_s=time.thread_time(),
        )

    def since(self, before: Cost) -> Cost:
        return self.read() + before * -1  # `Cost` has no subtraction


class _StepRecorder(Lockstep):
    """Records the cost of each step, and separately that of the mails sent after the step."""

    def __init__(self, usage: Usage, meter: Meter, people: int) -> None:
        super().__init__(meter, people)
        self.costs: defaultdict[Step, Cost] = defaultdict(Cost)
        self.mails_s = 0.0
        self._usage = usage

    async def measure(self, step: Step, visits: Sequence[Visit]) -> None:
        before = self._usage.read()
        await self.run_step(step)
        self.costs[step] += self._usage.since(before)
        before = self._usage.read()
        await self._meter.cpu_s(expected_mail_count(visits))  # called only to wait for the mails
        self.mails_s += self._usage.since(before).decider_s


@dataclass(frozen=True, slots=True)
class _Journey:
    """The cost per visitor of each step of a visit."""

    event: str
    steps: dict[Step, Cost]
    reload: Cost
    mail_s: float

    def cost_of(self, *steps: Step) -> Cost:
        return sum((self.steps.get(step, Cost()) for step in steps), Cost())


async def measure_costs(platform: LocalPlatform, key: str, people: int = PEOPLE) -> Costs:
    """Measure on a new platform with one HTTP process. Raises `ClientError` if a visit fails."""
    # Allow two open files per visitor.
    people = min(people, (raise_file_limit() or 2 * people) // 2)
    small_crowd = max(1, people // 4)
    usage = Usage(platform)
    load = LoadOptions(
        url=platform.url, api_key=key, capacity=_ENOUGH_SEATS, waitlist=None, pools=1, timeout_s=_TIMEOUT_S
    )

    async def journey(
        count: int, payment: Payment, seats: int = _ENOUGH_SEATS, questions: int = 0
    ) -> _Journey:
        sale_options = replace(load, registrants=max(1, count), capacity=seats, questions=questions)
        return await _measure_journey(
            platform, usage, BrowserOptions(load=sale_options, payment=payment, reloads=_RELOAD_SHARE)
        )

    await start_test_mode(HttpClient(Target.of(platform.url), key))
    for payment in (Payment.FREE, Payment.DOOR, Payment.ONLINE):  # the first requests load code and templates
        await journey(min(small_crowd, _ONLINE_PAYERS_MAX), payment)
    idle_bytes = usage.processes.peak_memory_bytes()
    mostly_refused = await journey(people, Payment.DOOR, seats=4)
    crowd_bytes = max(0, usage.processes.peak_memory_bytes() - idle_bytes)
    sold_out = await journey(2 * small_crowd, Payment.DOOR, seats=0)
    free = await journey(small_crowd, Payment.FREE)
    long_form = await journey(small_crowd, Payment.FREE, questions=_LONG_FORM_QUESTIONS)
    paid = await journey(small_crowd, Payment.DOOR)
    online = await journey(min(small_crowd, _ONLINE_PAYERS_MAX), Payment.ONLINE)
    poll_s = await cpu_s_of_request(
        usage.processes, f"{platform.url}/seats/{paid.event}", 2 * small_crowd, _TIMEOUT_S
    )
    handshakes = handshake_costs(platform.data.parent)
    costs = Costs(
        page=mostly_refused.cost_of(*_PAGE_STEPS),
        sold_out_page=sold_out.cost_of(*_PAGE_STEPS),
        reload=mostly_refused.reload,
        form=mostly_refused.cost_of(Step.DETAILS),
        renderings=Cost(),  # the cost of filling the page caches, which `_scale_costs` measures
        seats_poll=replace(mostly_refused.reload, http_s=poll_s, decider_s=0.0),
        refusal=mostly_refused.cost_of(*_ORDER_STEPS),
        free_order=free.cost_of(*_ORDER_STEPS),
        paid_order=paid.cost_of(*_ORDER_STEPS),
        question=_excess(long_form.cost_of(*_ORDER_STEPS), free.cost_of(*_ORDER_STEPS))
        * (1 / _LONG_FORM_QUESTIONS),
        ticket=(free.cost_of(*_TICKET_STEPS) + paid.cost_of(*_TICKET_STEPS)) * 0.5,
        online_payment=online.cost_of(Step.PAYMENT),
        mail_s=(free.mail_s + paid.mail_s) / 2,
        ecdsa_handshake=handshakes[Tls.ECDSA],
        rsa_handshake=handshakes[Tls.RSA],
        process_bytes=idle_bytes // _SERVER_PROCESS_COUNT,
        connection_bytes=crowd_bytes // people + _SOCKET_BYTES,
        restart_s=platform.startup_s,
    )
    return await _scale_costs(costs, platform, usage, replace(load, registrants=people))


async def _scale_costs(costs: Costs, platform: LocalPlatform, usage: Usage, load: LoadOptions) -> Costs:
    """Scale the step costs so that they add up to the measured cost of rushes for a free event.

    The decider's costs are not scaled: when it is the bottleneck, its batches are as large as in lockstep.
    The extra cost of paid events is attributed to `renderings`.
    """

    async def rush(payment: Payment, events: int, tickets_per_person: float) -> tuple[Cost, Cost]:
        """Run one rush, and return its measured and its predicted cost."""
        sale_options = replace(load, capacity=math.ceil(tickets_per_person * load.registrants / events))
        meter = Meter(usage.processes, platform.spool, _TIMEOUT_S)
        options = BrowserOptions(load=sale_options, payment=payment, events=events, reloads=_RELOAD_SHARE)
        crowd = await _create_crowd(platform, options, recorder=None)
        before = usage.read()
        await _run(crowd)
        measured = usage.since(before) * (1 / _BUSY_SHARE)
        await meter.cpu_s(expected_mail_count(crowd.visits))  # called only to wait for the mails
        return measured, _sum_of_steps(costs, crowd, payment)

    free_rushes = [
        await rush(Payment.FREE, events=1, tickets_per_person=ratio) for ratio in _TICKETS_PER_PERSON
    ]
    measured_total, expected = (sum(totals, Cost()) for totals in zip(*free_rushes, strict=True))
    http_factor = measured_total.http_s / expected.http_s
    generator_factor = measured_total.generator_s / expected.generator_s
    measured_total, expected = await rush(Payment.DOOR, _PAID_EVENT_COUNT, _PAID_TICKETS_PER_PERSON)
    renderings = Cost(
        http_s=max(0.0, measured_total.http_s - expected.http_s * http_factor) / _PAID_EVENT_COUNT
    )
    scaled: dict[str, Any] = {
        field.name: replace(
            cost, http_s=cost.http_s * http_factor, generator_s=cost.generator_s * generator_factor
        )
        for field in fields(costs)
        if isinstance(cost := getattr(costs, field.name), Cost)
    }
    return replace(costs, **scaled | {"renderings": renderings})


def _sum_of_steps(costs: Costs, crowd: Crowd, payment: Payment) -> Cost:
    """Return the cost that the lockstep measurements predict for all visits of this crowd."""
    accepted = sum(visit.result in RESULTS_WITH_ORDER for visit in crowd.visits)
    order = costs.free_order if payment is Payment.FREE else costs.paid_order
    return (
        costs.page * len(crowd.visits)
        + costs.reload * crowd.traffic[Step.RELOAD].requests
        + costs.form * crowd.traffic[Step.DETAILS].requests
        + costs.refusal * (crowd.traffic[Step.ORDER].requests - accepted)
        + (order + costs.ticket) * accepted
    )


async def _create_crowd(
    platform: LocalPlatform, options: BrowserOptions, recorder: _StepRecorder | None
) -> Crowd:
    """Publish the events, and return the crowd that will visit them."""
    target = Target.of(platform.url)
    tag = secrets.token_hex(3)
    http = HttpClient(target, options.load.api_key, _TIMEOUT_S)
    try:
        events = [
            await publish_event(http, options.load, f"{tag}-{number}", options.payment)
            for number in range(options.events)
        ]
    finally:
        await http.close()
    return Crowd(options, events, [await resolve(target)], tag, recorder)


async def _run(crowd: Crowd) -> None:
    with gc_disabled():
        await crowd.run(NoProgress())
    for visit in crowd.visits:
        if visit.result in (Result.ERROR, Result.UNANSWERED):
            raise ClientError(f"a simulated visit failed: {visit.detail}")


async def _measure_journey(platform: LocalPlatform, usage: Usage, options: BrowserOptions) -> _Journey:
    people = options.load.registrants
    recorder = _StepRecorder(usage, Meter(usage.processes, platform.spool, _TIMEOUT_S), people)
    crowd = await _create_crowd(platform, options, recorder)
    await _run(crowd)
    totals = {
        step: replace(cost, sent_bytes=crowd.traffic[step].bytes) for step, cost in recorder.costs.items()
    }
    return _Journey(
        crowd.visits[0].event.rules.event,
        {step: total * (1 / people) for step, total in totals.items()},
        totals.get(Step.RELOAD, Cost()) * (1 / max(1, crowd.traffic[Step.RELOAD].requests)),
        recorder.mails_s / people,
    )


def _excess(cost: Cost, baseline: Cost) -> Cost:
    """Return `cost` minus `baseline`, clamped at zero because of measurement noise."""
    return Cost(*(max(0.0, value) for value in astuple(cost + baseline * -1)))
