"""Simulates the rush when ticket sales open, for `prediction.py`.

A visitor loads the page with its styles and script, fills in the form, orders, and gets an answer: a ticket,
a waitlist place or "sold out". People take these steps in groups of fractional size, and time advances in
ticks. If an order occupies the decider (the process that accepts or refuses orders) for 1 ms, a tick of 50 ms
serves 50 people of a group, and the rest stay queued.

In each tick, every resource is spent on payments, on mails (unless a rush delays them) and on requests. Once
a resource is exhausted, only requests that do not need it are served. Visits in progress go before new
visits, as in `foundation/commands/intake.py`.

Each payment waits for several fsyncs of the measured disk, which also stands in for a cluster's database.
Mail quotas are assumed to be unused at the start. The model omits the disk for orders, the proxy's work
besides TLS, network delays, the mail server's speed, other sales, and a draw's run and result mails. A
cluster's engines (Kafka, PostgreSQL and etcd) share its cores, as on deployed hosts.
"""

from __future__ import annotations

import math
from bisect import bisect_right
from collections import defaultdict, deque
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.mail.budget import UNLIMITED, MailBudget
from veltrix.domain.mail.spec import Priority
from veltrix.features.planning.inputs import Cost, Costs, Payment, Setup, Situation, Tls
from veltrix.features.planning.results import Resource, WaitKind
from veltrix.ports.payment_provider import RateLimit

_POLL_EVERY_S: Final = 25.0  # how often an open order form polls for free seats (checkout_base.js)
_TARGET_TICKS: Final = 400
"""The target number of ticks for a short simulation."""
_TICKS_PER_S_MAX: Final = 20
_PEOPLE_FOR_ALL_FORMS: Final = 250  # visitors needed to request a form in all languages and quantities
_ORDERS_PER_BATCH: Final = 50  # started together by one HTTP process: commands/intake.py
_MAILS_SHARE: Final = 0.5  # the fraction of a tick that mails get while they compete with requests
PROVIDER_LATENCY_S: Final = 0.3
_PAYMENT_FSYNCS: Final = 10  # seven commits, each also waiting about half of an earlier commit
# What a cluster costs compared with the calibration on one machine, as measured by `make rush`.
_CLUSTER_HTTP_FACTOR: Final = 2.0  # its HTTP processes also talk to the engines
_CLUSTER_CPU_FACTOR: Final = 2.9  # all services, engines and load balancers
_CLUSTER_IDLE_CORES: Final = 0.45  # heartbeats and polls
_EPSILON: Final = 1e-6
PLAN_STEPS: Final = 1_000  # longer sales are modelled in steps of more than a second
_PLAN_MAIL_WAIT_S: Final = 3_600  # a mail that waits longer counts as late

Load = dict[Resource, float]
"""The seconds for which work occupies each whole resource: 8 ms of CPU time occupy four cores for 2 ms."""


class Request(Enum):
    """A kind of browser request. Some visitors reload the first page, and later the sold-out page."""

    PAGE = auto()
    SOLD_OUT_PAGE = auto()
    STYLES = auto()
    SCRIPT = auto()
    RELOAD = auto()
    SOLD_OUT_RELOAD = auto()
    FORM = auto()
    SOLD_OUT_FORM = auto()
    POLL = auto()
    ORDER = auto()
    REFUSED_ORDER = auto()
    WAITLIST_ORDER = auto()
    TICKET = auto()
    LAST_RELOAD = auto()  # a reload after the answer "sold out", which ends the visit


_SOLD_OUT_VARIANTS: Final = {
    Request.PAGE: Request.SOLD_OUT_PAGE,
    Request.RELOAD: Request.SOLD_OUT_RELOAD,
    Request.FORM: Request.SOLD_OUT_FORM,
}
_RANKS: Final = {Request.ORDER: 1, Request.PAGE: 2}
"""Queue ranks. Lower ranks are served first, and unlisted requests have rank 0."""


class Group(NamedTuple):
    """People who send the same request.

    `due_s` is when the last of them would send it if the server had no queue. Waits are measured from then.
    """

    request: Request
    people: float
    due_s: float


@dataclass(slots=True)
class Outcome:
    """The result of one simulation."""

    step_s: int
    """The time between two samples in `waiting`."""
    waiting: list[float] = field(default_factory=list)
    """The number of people without an answer, at the start and after each step."""
    peak: float = 0.0
    """The largest number of people without an answer at one time."""
    seated: float = 0.0
    """The number of people who get tickets."""
    waitlisted: float = 0.0
    answered: float = 0.0
    late: float = 0.0
    """The number of people who wait longer than browsers keep retrying."""
    late_payments: float = 0.0
    """The number of payments that wait longer than their tickets are held."""
    late_mails: float = 0.0
    """The number of mails that wait longer than `_PLAN_MAIL_WAIT_S`."""
    sold_out_s: float | None = None
    half_answered_s: float = 0.0
    all_answered_s: float = 0.0
    longest_wait_s: float = 0.0
    paid_s: float | None = None
    mailed_s: float | None = None
    waits_s: dict[WaitKind, float] = field(default_factory=dict)
    """The longest time from arrival to the end of each stage, excluding typing time."""
    has_queue: bool = False
    busy: Load = field(default_factory=dict)
    """The utilization of each resource; see `Prediction.busy`."""

    @property
    def total_wait_s(self) -> float:
        return max(self.waits_s.values())


def simulate(situation: Situation, setup: Setup, costs: Costs, slowdown: float = 1.0) -> Outcome:
    """Run the model, with everything taking `slowdown` times as long as was measured."""
    return _Run(situation, setup, costs, slowdown).run()


def request_costs(situation: Situation, setup: Setup, costs: Costs) -> dict[Request, Cost]:
    """Return what each request costs for one person."""

    def public(cost: Cost) -> Cost:
        # Public pages need no decider, so its measured time was only background work. A cache in front of the
        # server also saves the HTTP time.
        return replace(cost, http_s=0.0 if setup.has_cache else cost.http_s, decider_s=0.0)

    handshake = {Tls.NONE: Cost(), Tls.ECDSA: costs.ecdsa_handshake, Tls.RSA: costs.rsa_handshake}[setup.tls]
    # Each HTTP process renders and caches the forms of each paid event once (`costs.renderings`). All
    # visitors share that cost. A small crowd requests only some of the forms, which caps each share.
    paid_events = 0 if situation.payment is Payment.FREE else situation.events
    form_cache_count = paid_events * max(1, setup.http_processes)
    rendering_share = min(form_cache_count / situation.people, 1 / _PEOPLE_FOR_ALL_FORMS)
    first_visit_cost = handshake + public(costs.renderings) * rendering_share
    # The measured cost of orders includes one batch commit. Each further partition needs a batch of its own.
    batches = costs.batch * ((min(situation.events, setup.partitions) - 1) / _ORDERS_PER_BATCH)
    reload = public(costs.reload)
    # What each order costs in addition: its answers to the form's questions, and its share of batches.
    order_overhead = costs.question * situation.questions + batches
    acceptance_cost = costs.free_order if situation.payment is Payment.FREE else costs.paid_order
    order = acceptance_cost + costs.stored_order + order_overhead
    return {
        # The measured cost of a page is split among its HTML, styles and script.
        Request.PAGE: first_visit_cost + public(costs.page) * 0.5,
        Request.SOLD_OUT_PAGE: first_visit_cost + public(costs.sold_out_page) + reload * situation.reloads,
        Request.STYLES: public(costs.page) * 0.25,
        Request.SCRIPT: public(costs.page) * 0.25,
        Request.RELOAD: reload,
        Request.SOLD_OUT_RELOAD: reload,
        Request.FORM: public(costs.form),
        Request.SOLD_OUT_FORM: public(costs.form),
        Request.POLL: public(costs.seats_poll),
        Request.ORDER: order,
        Request.REFUSED_ORDER: costs.refusal + order_overhead,
        Request.WAITLIST_ORDER: costs.refusal + order_overhead + order,  # refused first, then resubmitted
        Request.TICKET: costs.ticket,
        Request.LAST_RELOAD: reload,
    }


def load_of(cost: Cost, setup: Setup, events: int) -> Load:
    """Spread a cost over the resources. A process uses at most one core, and an event has one decider."""
    cores, http_s, server_s = setup.cores - setup.cores_taken, cost.http_s, cost.server_s
    if setup.is_cluster:
        cores = max(cores - _CLUSTER_IDLE_CORES, cores / 2)
        http_s, server_s = http_s * _CLUSTER_HTTP_FACTOR, server_s * _CLUSTER_CPU_FACTOR
    generator_s = cost.generator_s if setup.has_generator else 0.0
    deciding_s = cost.decider_s if setup.http_processes else cost.server_s
    database_s = cost.database_s if setup.is_cluster else 0.0
    partitions = min(events, setup.partitions)
    # Events are spread over partitions, which work in parallel. The limit is either the decider with the
    # most partitions, or a single partition, which also waits for its database commits.
    busiest_decider_s = deciding_s * math.ceil(partitions / setup.deciders)
    single_partition_s = deciding_s + database_s
    return {
        Resource.HTTP: http_s / setup.http_processes if setup.http_processes else 0.0,
        Resource.DECIDER: max(busiest_decider_s, single_partition_s) / partitions,
        Resource.DATABASE: database_s / setup.database_cores,
        Resource.CORES: (server_s + cost.proxy_s + generator_s) / cores,
        Resource.TLS: cost.proxy_s / cores,
        Resource.BANDWIDTH: cost.sent_bytes * 8 / (setup.bandwidth_mbit * 1e6),
        Resource.GENERATOR: generator_s,
    }


def _payments_per_s(setup: Setup, fsync_s: float) -> float:
    """Return the payment rate: the provider's limit, or less if a slow disk blocks all payment workers."""
    fastest_per_s = max(setup.payments_per_s, RateLimit(limits.STRIPE_LIVE_RATE).buyers_per_s)
    workers = 2 * fastest_per_s * limits.PROVIDER_STEP_S  # one half for the queue, and one for webhooks
    payment_s = 2 * PROVIDER_LATENCY_S + _PAYMENT_FSYNCS * fsync_s  # two provider requests for each payment
    return min(setup.payments_per_s, max(1, setup.http_processes) * workers / payment_s)


class _Queue:
    """A queue of groups, ordered by rank and then by arrival.

    Each kind of request has its own deque (a lane), so a blocked kind does not delay the other kinds.
    """

    def __init__(self) -> None:
        # Each item is ((rank, arrival number), group), so the smallest item is served next.
        self._lanes: defaultdict[Request, deque[tuple[tuple[int, int], Group]]] = defaultdict(deque)
        self._arrived = 0

    def __bool__(self) -> bool:
        return any(self._lanes.values())

    def append(self, group: Group) -> None:
        self._arrived += 1
        self._lanes[group.request].append(((_RANKS.get(group.request, 0), self._arrived), group))

    def first(self, blocked: set[Request]) -> Group | None:
        heads = [lane[0] for request, lane in self._lanes.items() if lane and request not in blocked]
        if not heads:
            return None
        _, group = min(heads)
        return group

    def remove(self, request: Request, people: float) -> None:
        """Take people from the first group with this request."""
        sort_key, group = self._lanes[request].popleft()
        if people < group.people:
            self._lanes[request].appendleft((sort_key, group._replace(people=group.people - people)))


class _Backlog:
    """Payments or mails that await processing at a rate of at most `per_s`.

    `late` counts the items that wait longer than `patience_s`.
    """

    def __init__(self, load: Load, per_s: float, patience_s: float, budget: MailBudget = UNLIMITED) -> None:
        self.late = self.longest_wait_s = 0.0
        self.done_s: float | None = None
        self._load = load
        self._seconds_per_item = max(1 / per_s, *load.values())
        self._patience_s = patience_s
        self._budget = budget
        self._first_s = math.inf
        self._pending = self._total = 0.0

    def add(self, group: Group, start_s: float, now_s: float) -> None:
        """Add an item for each person of a group that was served between these times, and update `done_s`."""
        count = group.people
        self._pending += count
        self._total += count
        self._first_s = min(self._first_s, start_s)
        # The last item ends after the work before it, but not before the mail quota (`_budget`) allows.
        items_ahead = max(0, round(self._total) - 1)
        allowed_s = self._first_s + self._allowed_ms(items_ahead) / 1000
        self.done_s = max(max(self.done_s or 0.0, start_s) + count * self._seconds_per_item, now_s, allowed_s)
        self.longest_wait_s = max(self.longest_wait_s, self.done_s - group.due_s)
        if (deadline_s := now_s + self._patience_s) < allowed_s:
            # The quota is the cause: all items beyond those that it allows by the deadline are late.
            punctual_items = bisect_right(
                range(items_ahead), 1000 * (deadline_s - self._first_s), key=self._allowed_ms
            )
            self.late += min(count, self._total - punctual_items)
        elif deadline_s < self.done_s:
            self.late += min(count, (self.done_s - deadline_s) / self._seconds_per_item)

    def _allowed_ms(self, ahead: int) -> int:
        """Return how long after the first mail the quota allows one that has `ahead` mails before it."""
        # The quota is unused at the start: no earlier mails were sent, and the time is 0.
        return self._budget.due_ms((), Priority.TICKET, 0, ahead)

    def work(self, used: Load, tick_s: float) -> None:
        """Process one tick of the backlog, and add its resource use to `used`."""
        if self._pending and self._seconds_per_item:
            count = min(
                self._pending, tick_s / self._seconds_per_item, _remaining_capacity(self._load, used, tick_s)
            )
            _spend(used, self._load, count)
            self._pending -= count


def _remaining_capacity(load: Load, used: Load, tick_s: float) -> float:
    """Return how many more items with this load fit into the tick, given the scarcest resource."""
    fitting = [(tick_s - used[resource]) / seconds for resource, seconds in load.items() if seconds]
    return max(0.0, min(fitting, default=math.inf))


def _spend(used: Load, load: Load, count: float) -> None:
    for resource, seconds in load.items():
        used[resource] += seconds * count


class _Run:
    """The mutable state of one simulation."""

    def __init__(self, situation: Situation, setup: Setup, costs: Costs, slowdown: float) -> None:
        def load(cost: Cost) -> Load:
            return load_of(cost * slowdown, setup, situation.events)

        self._situation = situation
        self._loads = {name: load(cost) for name, cost in request_costs(situation, setup, costs).items()}
        payments_per_s = _payments_per_s(setup, costs.fsync_s * slowdown)
        mails_per_s = setup.mails_per_s or math.inf
        self._payments = _Backlog(load(costs.online_payment), payments_per_s, situation.hold_s)
        mail = load(Cost(decider_s=costs.mail_s))
        if setup.has_notice_process:
            # Mails then cost the decider nothing, but their own process limits their rate.
            mails_per_s = min(mails_per_s, 1 / max(_EPSILON, mail.pop(Resource.DECIDER)))
        self._mails = _Backlog(mail, mails_per_s, _PLAN_MAIL_WAIT_S, setup.mail_budget)
        self._mail_delay_s = 0.0 if setup.is_cluster else setup.mail_delay_s
        self._delayed_mails: list[tuple[Group, float]] = []
        self._start_s = self._rush_duration_s = 0.0
        self._queue = _Queue()
        self._typing: deque[tuple[float, Group]] = deque()  # each with the time at which it sends its order
        # Seats are counted in orders: how many more people can get tickets.
        self._free_orders = situation.seats / situation.seats_per_order
        self._free_waitlist = float(situation.waitlist)
        # `_polling` counts the people in the form whose poll for free seats is queued.
        self._arrived = self._people_in_form = self._polling = 0.0
        # Estimate the duration generously, to choose a tick length that keeps the number of ticks bounded.
        serving_s = situation.people * sum(max(load.values()) for load in self._loads.values())
        longest_s = situation.arrival.within_s + situation.typing_s + serving_s
        self._outcome = Outcome(step_s=max(1, math.ceil(longest_s / PLAN_STEPS)))
        self._ticks_per_step = max(1, min(_TICKS_PER_S_MAX, int(_TARGET_TICKS / (longest_s + 1))))
        self._tick_s = self._outcome.step_s / self._ticks_per_step
        if not situation.seats:
            self._outcome.sold_out_s = 0.0

    def run(self) -> Outcome:
        outcome = self._outcome
        people = self._situation.people
        tick_s = self._tick_s
        outcome.peak = people * self._situation.arrival.share_by(0)
        outcome.waiting.append(outcome.peak)
        ticks = queued_ticks = 0
        total_load = dict.fromkeys(Resource, 0.0)
        load_while_queued = dict.fromkeys(Resource, 0.0)
        # Run until everybody is served, and then to the end of the current step.
        while self._arrived < people or self._queue or self._typing or ticks % self._ticks_per_step:
            self._start_s = ticks * tick_s
            ticks += 1
            self._enqueue(ticks * tick_s)
            used = self._serve()
            _spend(total_load, used, 1)
            if self._queue:
                _spend(load_while_queued, used, 1)
                queued_ticks += 1
            waiting = max(0.0, self._arrived - outcome.answered)
            outcome.peak = max(outcome.peak, waiting)
            if not ticks % self._ticks_per_step:
                outcome.waiting.append(waiting)
        outcome.has_queue = queued_ticks > 0
        if outcome.has_queue:
            spent, spent_s = load_while_queued, queued_ticks * tick_s
        else:
            spent, spent_s = total_load, ticks * tick_s
        outcome.busy = {resource: spent[resource] / spent_s for resource in Resource}
        outcome.paid_s, outcome.late_payments = self._payments.done_s, self._payments.late
        outcome.mailed_s, outcome.late_mails = self._mails.done_s, self._mails.late
        if outcome.mailed_s is not None and outcome.paid_s:  # a mail follows its payment
            outcome.mailed_s = max(outcome.mailed_s, outcome.paid_s)
        outcome.waits_s = {
            WaitKind.ANSWER: outcome.longest_wait_s,
            WaitKind.PAYMENT: self._payments.longest_wait_s,
            WaitKind.MAIL: self._mails.longest_wait_s,
        }
        return outcome

    def _enqueue(self, until_s: float) -> None:
        """Add the requests that are sent in this tick."""
        arrival = self._situation.arrival
        arrived = self._situation.people * arrival.share_by(until_s)
        self._queue_request(Request.PAGE, arrived - self._arrived, min(until_s, arrival.within_s))
        self._arrived = arrived
        while self._typing and self._typing[0][0] <= until_s:
            self._queue.append(self._typing.popleft()[1])
        polls = (self._people_in_form - self._polling) * min(1.0, self._tick_s / _POLL_EVERY_S)
        if polls >= 1:
            self._polling += polls
            self._queue_request(Request.POLL, polls, until_s)

    def _queue_request(self, request: Request, people: float, due_s: float) -> None:
        if people > 0:
            self._queue.append(Group(request, people, due_s))

    def _serve(self) -> Load:
        """Serve requests for one tick, and return the resources used."""
        used = dict.fromkeys(Resource, 0.0)
        self._payments.work(used, self._tick_s)
        if self._rush_duration_s >= self._mail_delay_s:
            self._mails.work(used, self._tick_s * _MAILS_SHARE)
        blocked: set[Request] = set()
        while group := self._queue.first(blocked):
            request, max_people = self._resolve_request(group.request)
            room = _remaining_capacity(self._loads[request], used, self._tick_s)
            if room < _EPSILON:
                blocked.add(group.request)
                continue
            served = min(group.people, max_people, room)
            self._queue.remove(group.request, served)
            _spend(used, self._loads[request], served)
            self._advance(Group(request, served, group.due_s), self._start_s + max(used.values()))
        self._rush_duration_s = self._rush_duration_s + self._tick_s if self._queue else 0.0
        # Release the delayed mails if the queue is empty, or if the rush has outlasted the longest delay.
        if self._rush_duration_s == 0 or self._rush_duration_s >= self._mail_delay_s:
            for accepted, accepted_s in self._delayed_mails:
                self._mails.add(accepted, self._start_s, max(self._start_s, accepted_s))
            self._delayed_mails.clear()
            self._mails.work(used, self._tick_s)
        return used

    def _resolve_request(self, request: Request) -> tuple[Request, float]:
        """Return the request's variant given the remaining seats, and the most people that it applies to."""
        if request in _SOLD_OUT_VARIANTS and self._free_orders + self._free_waitlist == 0:
            return _SOLD_OUT_VARIANTS[request], math.inf
        if request is not Request.ORDER:
            return request, math.inf
        if self._free_orders > 0:
            return Request.ORDER, self._free_orders
        if self._free_waitlist > 0:
            return Request.WAITLIST_ORDER, self._free_waitlist
        return Request.REFUSED_ORDER, math.inf

    def _advance(self, group: Group, until_s: float) -> None:
        """Let a group that was served by this time take its next step."""
        request, people, due_s = group
        now_s = max(until_s, due_s)
        reloads = self._situation.reloads
        if request is Request.POLL:
            self._polling -= people
        elif request is Request.PAGE:
            self._queue_request(Request.STYLES, people, due_s)
        elif request is Request.STYLES:
            self._queue_request(Request.SCRIPT, people, due_s)
        elif request is Request.SCRIPT:
            self._leave_page(people * (1 - reloads), due_s, now_s)
            self._queue_request(Request.RELOAD, people * reloads, due_s)
        elif request is Request.RELOAD:
            self._leave_page(people, due_s, now_s)
        elif request is Request.FORM:
            self._fill_in_form(people, due_s, now_s)
        elif request in (Request.ORDER, Request.WAITLIST_ORDER):
            self._people_in_form -= people
            self._accept(group, now_s)
            self._queue_request(Request.TICKET, people, due_s)
        elif request is Request.TICKET:
            self._record_answer(group, now_s)
        elif request is not Request.LAST_RELOAD:
            # All remaining requests tell the visitor that the event is sold out.
            if request is Request.REFUSED_ORDER:
                self._people_in_form -= people
            self._record_answer(group, now_s)
            # Those who have already reloaded once all reload again.
            reloading_people = people if request is Request.SOLD_OUT_RELOAD else people * reloads
            self._queue_request(Request.LAST_RELOAD, reloading_people, due_s)

    def _leave_page(self, people: float, due_s: float, now_s: float) -> None:
        """Move people on to the form. A free event has its form on the first page."""
        if self._situation.payment is Payment.FREE:
            self._fill_in_form(people, due_s, now_s)
        else:
            self._queue_request(Request.FORM, people, due_s)

    def _fill_in_form(self, people: float, due_s: float, now_s: float) -> None:
        self._people_in_form += people
        if people and (typing_s := self._situation.typing_s):
            self._typing.append((now_s + typing_s, Group(Request.ORDER, people, due_s + typing_s)))
        else:
            self._queue_request(Request.ORDER, people, due_s)

    def _accept(self, group: Group, now_s: float) -> None:
        request, people, _ = group
        self._delayed_mails.append((group, now_s))
        if request is Request.WAITLIST_ORDER:
            self._free_waitlist -= people
            self._outcome.waitlisted += people
            return
        self._free_orders -= people
        self._outcome.seated += people
        if self._situation.payment is Payment.ONLINE:
            self._payments.add(group, self._start_s, now_s)
        if self._free_orders <= _EPSILON:
            self._free_orders, self._outcome.sold_out_s = 0.0, now_s

    def _record_answer(self, group: Group, now_s: float) -> None:
        outcome = self._outcome
        if outcome.answered < self._situation.people / 2 - _EPSILON:
            outcome.half_answered_s = max(outcome.half_answered_s, now_s)
        outcome.answered += group.people
        outcome.all_answered_s = max(outcome.all_answered_s, now_s)
        outcome.longest_wait_s = max(outcome.longest_wait_s, now_s - group.due_s)
        if now_s - group.due_s > limits.PLAN_PATIENCE_S:
            outcome.late += group.people
