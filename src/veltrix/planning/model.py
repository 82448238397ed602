"""A fluid model of an on-sale, stepped second by second.

Groups of people stand in one queue, in the order of their requests. In each step, every resource has its
capacity to spend, and the queue is served until one is used up. A group that has been served joins the end of
the queue with its next request. Payments and mails follow with what is left.
"""

from __future__ import annotations

import math
from collections import deque
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.planning.inputs import Cost, Costs, Payment, Setup, Situation, Tls
from veltrix.planning.results import Resource

_POLL_EVERY_S: Final = 25.0  # an open form asks for the free seats: checkout_base.js
_NOBODY: Final = 1e-6

Load = dict[Resource, float]
"""The seconds for which something occupies each resource's whole capacity."""


class Request(Enum):
    PAGE = auto()
    FORM = auto()
    ORDER = auto()
    REFUSED_ORDER = auto()
    WAITLIST_ORDER = auto()
    TICKET = auto()
    POLL = auto()


class Group(NamedTuple):
    """People with the same request. Had they never waited, the last of them would send it at `due_s`."""

    request: Request
    people: float
    due_s: float


@dataclass(slots=True)
class Outcome:
    """One run of the model. `waiting` starts with those who are there at once, and has a value for each step.

    `late` people wait longer than browsers try. `busy` is as in `Prediction`.
    """

    step_s: int
    waiting: list[float] = field(default_factory=list)
    peak: float = 0.0
    seated: float = 0.0
    waitlisted: float = 0.0
    answered: float = 0.0
    late: float = 0.0
    sold_out_s: float | None = None
    half_answered_s: float = 0.0
    all_answered_s: float = 0.0
    longest_wait_s: float = 0.0
    paid_s: float | None = None
    mailed_s: float | None = None
    has_queue: bool = False
    busy: Load = field(default_factory=dict)


def simulate(situation: Situation, setup: Setup, costs: Costs, slowdown: float = 1.0) -> Outcome:
    """Run the model, with everything taking `slowdown` times as long as was measured."""
    return _Run(situation, setup, costs, slowdown).run()


def request_costs(situation: Situation, setup: Setup, costs: Costs) -> dict[Request, Cost]:
    """Return what each request costs for one person, with their reloads."""

    def public(cost: Cost) -> Cost:
        return Cost(0.0, 0.0, cost.generator_s, cost.sent_bytes) if setup.has_cache else cost

    handshake = {Tls.NONE: Cost(), Tls.ECDSA: costs.ecdsa_handshake, Tls.RSA: costs.rsa_handshake}[setup.tls]
    reloads, answers = public(costs.reload) * situation.reloads, costs.question * situation.questions
    order = (costs.free_order if situation.payment is Payment.FREE else costs.paid_order) + answers
    return {
        Request.PAGE: handshake + public(costs.page) + reloads,
        Request.FORM: public(costs.form),
        Request.ORDER: order,
        Request.REFUSED_ORDER: costs.refusal + answers + reloads,
        Request.WAITLIST_ORDER: costs.refusal + answers + order,  # the page asks first
        Request.TICKET: costs.ticket,
        Request.POLL: public(costs.seats_poll),
    }


def load_of(cost: Cost, setup: Setup, events: int) -> Load:
    """Spread a cost over the resources. A process uses at most one core, and an event has one decider."""
    cores = setup.cores - setup.cores_taken
    generator_s = cost.generator_s if setup.has_generator else 0.0
    deciding_s = cost.decider_s if setup.http_processes else cost.server_s
    return {
        Resource.HTTP: cost.http_s / setup.http_processes if setup.http_processes else 0.0,
        Resource.DECIDER: deciding_s * math.ceil(events / setup.deciders) / events,
        Resource.CORES: (cost.server_s + cost.proxy_s + generator_s) / cores,
        Resource.TLS: cost.proxy_s / cores,
        Resource.BANDWIDTH: cost.sent_bytes * 8 / (setup.bandwidth_mbit * 1e6),
        Resource.GENERATOR: generator_s,
    }


@dataclass(slots=True)
class _Backlog:
    """Work that follows the answers: at most `per_s`, with the capacity that they leave."""

    load: Load
    per_s: float
    open: float = 0.0
    done_s: float | None = None

    @property
    def seconds_each(self) -> float:
        return max(1 / self.per_s, *self.load.values())

    def add(self, count: float, now_s: float) -> None:
        self.open += count
        self.done_s = max(self.done_s or 0.0, now_s)

    def work(self, used: Load, start_s: float, step_s: float) -> float:
        """Do a step's work, and return how much that was."""
        count = min(self.open, self.per_s * step_s, _room(self.load, used, step_s))
        if count > 0:
            _spend(used, self.load, count)
            self.open -= count
            self.done_s = max(self.done_s or 0.0, start_s + count * self.seconds_each)
        return count

    def finish(self, from_s: float) -> float | None:
        """Return when it is done, with nothing else to do."""
        return from_s + self.open * self.seconds_each if self.open > _NOBODY else self.done_s


def _room(load: Load, used: Load, step_s: float) -> float:
    fitting = [(step_s - used[resource]) / seconds for resource, seconds in load.items() if seconds]
    return max(0.0, min(fitting, default=math.inf))


def _spend(used: Load, load: Load, count: float) -> None:
    for resource, seconds in load.items():
        used[resource] += seconds * count


class _Run:
    def __init__(self, situation: Situation, setup: Setup, costs: Costs, slowdown: float) -> None:
        def load(cost: Cost) -> Load:
            return load_of(cost * slowdown, setup, situation.events)

        self._situation = situation
        self._loads = {name: load(cost) for name, cost in request_costs(situation, setup, costs).items()}
        self._payments = _Backlog(load(costs.online_payment), setup.payments_per_s / slowdown)
        self._mails = _Backlog(load(Cost(decider_s=costs.mail_s)), setup.mails_per_s or math.inf)
        self._queue: deque[Group] = deque()
        self._typing: deque[tuple[float, Group]] = deque()
        self._free_orders = situation.seats / situation.seats_per_order
        self._free_waitlist = float(situation.waitlist)
        self._arrived = self._in_form = self._polling = 0.0
        serving_s = situation.people * sum(max(load.values()) for load in self._loads.values())
        longest_s = situation.arrival.within_s + situation.typing_s + serving_s
        self._outcome = Outcome(step_s=max(1, math.ceil(longest_s / limits.PLAN_STEPS)))
        if not situation.seats:
            self._outcome.sold_out_s = 0.0

    def run(self) -> Outcome:
        outcome, people, step_s = self._outcome, self._situation.people, self._outcome.step_s
        outcome.waiting.append(people * self._situation.arrival.share_by(0))
        start_s, queued_steps = 0, 0
        in_all, in_queue = dict.fromkeys(Resource, 0.0), dict.fromkeys(Resource, 0.0)
        while self._arrived < people or self._queue or self._typing:
            self._enqueue(start_s + step_s)
            used = self._serve(start_s)
            outcome.waiting.append(max(0.0, self._arrived - outcome.answered))
            _spend(in_all, used, 1)
            if self._queue:
                _spend(in_queue, used, 1)
                queued_steps += 1
            self._mails.open += self._payments.work(used, start_s, step_s)
            self._mails.work(used, start_s, step_s)
            start_s += step_s
        outcome.peak = max(outcome.waiting)
        outcome.has_queue = queued_steps > 0
        spent, steps = (in_queue, queued_steps) if queued_steps else (in_all, start_s // step_s)
        outcome.busy = {resource: spent[resource] / (steps * step_s) for resource in Resource}
        outcome.paid_s = self._payments.finish(start_s)
        self._mails.open += self._payments.open
        mailed_s = self._mails.finish(start_s)
        outcome.mailed_s = None if mailed_s is None else max(mailed_s, outcome.paid_s or 0.0)
        return outcome

    def _enqueue(self, until_s: float) -> None:
        """Add the requests that are sent in this step."""
        arrival = self._situation.arrival
        arrived = self._situation.people * arrival.share_by(until_s)
        self._join(Request.PAGE, arrived - self._arrived, min(until_s, arrival.within_s))
        self._arrived = arrived
        while self._typing and self._typing[0][0] <= until_s:
            self._queue.append(self._typing.popleft()[1])
        polls = (self._in_form - self._polling) * min(1.0, self._outcome.step_s / _POLL_EVERY_S)
        if polls >= 1:
            self._polling += polls
            self._join(Request.POLL, polls, until_s)

    def _join(self, request: Request, people: float, due_s: float) -> None:
        if people > 0:
            self._queue.append(Group(request, people, due_s))

    def _serve(self, start_s: float) -> Load:
        """Serve the queue for a step, and return what that took."""
        used = dict.fromkeys(Resource, 0.0)
        while self._queue:
            group = self._queue.popleft()
            request, most = self._decide(group.request)
            room = _room(self._loads[request], used, self._outcome.step_s)
            served = min(group.people, most, room)
            if served < group.people:
                self._queue.appendleft(group._replace(people=group.people - served))
            before_s = start_s + max(used.values())
            _spend(used, self._loads[request], served)
            if served:
                self._advance(Group(request, served, group.due_s), before_s, start_s + max(used.values()))
            if served == room:
                break
        return used

    def _decide(self, request: Request) -> tuple[Request, float]:
        """Return what becomes of a request now, and for how many people at most."""
        if request is not Request.ORDER:
            return request, math.inf
        if self._free_orders > 0:
            return Request.ORDER, self._free_orders
        if self._free_waitlist > 0:
            return Request.WAITLIST_ORDER, self._free_waitlist
        return Request.REFUSED_ORDER, math.inf

    def _advance(self, group: Group, from_s: float, until_s: float) -> None:
        """Let a group that was served in this time take its next step."""
        request, people, due_s = group
        now_s, typing_s = max(until_s, due_s), self._situation.typing_s
        if request is Request.POLL:
            self._polling -= people
        elif request is Request.PAGE and self._free_orders + self._free_waitlist > 0:
            self._join(Request.FORM, people, due_s)
        elif request is Request.FORM:
            self._in_form += people
            if typing_s:
                self._typing.append((now_s + typing_s, Group(Request.ORDER, people, due_s + typing_s)))
            else:
                self._join(Request.ORDER, people, due_s)
        elif request in (Request.ORDER, Request.WAITLIST_ORDER):
            self._in_form -= people
            self._accept(request, people, now_s)
            self._join(Request.TICKET, people, due_s)
        else:
            self._in_form -= people if request is Request.REFUSED_ORDER else 0
            self._answer(group, from_s, now_s)

    def _accept(self, request: Request, people: float, now_s: float) -> None:
        if request is Request.WAITLIST_ORDER:
            self._free_waitlist -= people
            self._outcome.waitlisted += people
            self._mails.add(people, now_s)
            return
        self._free_orders -= people
        self._outcome.seated += people
        (self._payments if self._situation.payment is Payment.ONLINE else self._mails).add(people, now_s)
        if self._free_orders <= _NOBODY:
            self._free_orders, self._outcome.sold_out_s = 0.0, now_s

    def _answer(self, group: Group, from_s: float, now_s: float) -> None:
        outcome = self._outcome
        to_half = self._situation.people / 2 - outcome.answered
        if 0 < to_half <= group.people:
            outcome.half_answered_s = from_s + (now_s - from_s) * to_half / group.people
        outcome.answered += group.people
        outcome.all_answered_s = max(outcome.all_answered_s, now_s)
        outcome.longest_wait_s = max(outcome.longest_wait_s, now_s - group.due_s)
        if now_s - group.due_s > limits.PLAN_PATIENCE_S:
            outcome.late += group.people
