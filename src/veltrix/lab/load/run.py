"""Sends the prepared requests of a load test over open connections, retries them, and records the responses.

Each simulated person has a `Script` of requests. For speed, the runner uses callbacks instead of a task per
person, and parses a response during the run only if the next step needs it. A 202 means that the server's
decision is pending; the runner then polls the response's location.
"""

from __future__ import annotations

import asyncio
import gc
import time
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlsplit

import msgspec

from veltrix.lab.invariants.history import Attempt, Body, Kind, Outcome, read_answer
from veltrix.lab.load.client import Connection, Target, open_connection, request_bytes
from veltrix.lab.load.plan import Request, Script, cancel_bytes

_BATCH_SIZE: Final = 200  # requests to write before yielding to the event loop
_SWEEP_S: Final = 0.1  # the interval between checks for timed-out requests
_TICK_MIN_S: Final = 0.001  # the event loop's timer resolution; a shorter delay would busy-wait
_REOPEN_PAUSE_S: Final = 0.05
_REOPEN_PAUSE_MAX_S: Final = 1.0
_CONNECT_TIMEOUT_S: Final = 3.0  # an unreachable host never responds
_CONNECTIONS_SCANNED_MAX: Final = 64


@dataclass(slots=True)
class Counts:
    """The progress of a run."""

    people: int = 0
    people_done: int = 0
    sent: int = 0
    answered: int = 0
    reopened: int = 0
    retries: int = 0
    polls: int = 0


@contextmanager
def gc_disabled() -> Iterator[None]:
    """Turn garbage collection off while the clock runs: it would delay requests. Existing objects, mostly
    modules, are excluded from later collections."""
    gc.collect()
    gc.freeze()
    gc.disable()
    try:
        yield
    finally:
        gc.enable()


class Runner:
    """Runs each person's script.

    To test idempotency, some people send a request twice at once, as with a double click. The first `spares`
    connections are reserved for these duplicates.
    """

    def __init__(
        self,
        targets: list[Target],
        scripts: list[Script],
        connections: list[Connection],
        spares: int,
        timeout_s: float,
        retry_policy: RetryPolicy,
    ) -> None:
        self.counts = Counts(people=len(scripts))
        self._targets = targets
        self._retry_policy = retry_policy
        self._scripts = iter(scripts)
        self._spares: deque[Connection] = deque(connections[:spares])
        self._free: deque[Connection] = deque(connections[spares:])
        self._spare_set = set(connections[:spares])
        self._open_connections = set(connections)
        # Scripts waiting for a connection, each with a request to resend or None for its next step.
        self._waiting_scripts: deque[tuple[Script, Request | None]] = deque()
        # Scripts whose duplicate waits for a spare connection.
        self._waiting_duplicates: deque[Script] = deque()
        self._outstanding: deque[tuple[int, Connection, Request]] = deque()
        self._schedule: deque[int] | None = None
        self._timeout_ns = round(timeout_s * 1e9)
        self._reopen_ns = round(max(timeout_s, retry_policy.patience_s) * 1e9)
        self._reopening: set[asyncio.Task[None]] = set()
        self._loop = asyncio.get_running_loop()
        self._finished = self._loop.create_future()
        self._sweep_timer: asyncio.TimerHandle | None = None
        for connection in connections:
            connection.done = self._on_response
            connection.lost = self._on_connection_lost

    def connections(self) -> list[Connection]:
        """Return the connections that are open now."""
        return list(self._open_connections)

    async def run_closed_loop(self, concurrency: int) -> None:
        """Run `concurrency` people at a time, the next as soon as one is done."""
        self._launch(min(concurrency, self.counts.people))
        await self._finish()

    async def run_open_loop(self, offsets_ns: list[int]) -> None:
        """Start each person at the scheduled time, regardless of the others."""
        start_ns = time.monotonic_ns() + 20_000_000  # 20 ms ahead, which leaves time to build the schedule
        self._schedule = deque(start_ns + offset for offset in offsets_ns)
        self._tick()
        await self._finish()

    async def _finish(self) -> None:
        self._sweep()
        try:
            if self.counts.people:
                await self._finished
        finally:
            if self._sweep_timer is not None:
                self._sweep_timer.cancel()
            reopening = tuple(self._reopening)
            for task in reopening:
                task.cancel()
            await asyncio.gather(*reopening, return_exceptions=True)

    def _launch(self, remaining: int) -> None:
        for _ in range(min(remaining, _BATCH_SIZE)):
            self._start_next()
        if remaining > _BATCH_SIZE:
            self._loop.call_soon(self._launch, remaining - _BATCH_SIZE)

    def _start_next(self) -> None:
        script = next(self._scripts, None)
        if script is not None:
            self._proceed(script)

    def _tick(self) -> None:
        """Start the scripts whose scheduled time has come, and schedule the next call."""
        schedule = self._schedule
        now_ns = time.monotonic_ns()
        assert schedule is not None
        for _ in range(_BATCH_SIZE):
            if not schedule:
                return
            if schedule[0] > now_ns:
                break
            script = next(self._scripts)
            script.steps[0].intended_ns = schedule.popleft()
            if script.duplicate is not None:
                script.duplicate.intended_ns = script.steps[0].intended_ns
            self._proceed(script)
        if schedule:
            pause_s = max(_TICK_MIN_S, (schedule[0] - now_ns) / 1e9)
            self._loop.call_later(0.0 if schedule[0] <= now_ns else pause_s, self._tick)

    def _proceed(self, script: Script) -> None:
        """Run the script's next step on a free connection, or as soon as one is free."""
        while self._free:
            connection = self._free.popleft()
            if connection.alive:
                self._step(script, connection)
                return
        self._waiting_scripts.append((script, None))
        self._abandon_if_disconnected()

    def _resend(self, script: Script, request: Request, failed_target: Target | None) -> None:
        """Send the request again, if possible at another URL, as soon as a connection is free."""
        free = self._free
        # Rotate a live connection to another server to the front, if one is found quickly.
        for _ in range(min(len(free), _CONNECTIONS_SCANNED_MAX)):
            if free[0].alive and (free[0].peer != failed_target or len(self._targets) == 1):
                break
            free.rotate(-1)
        while free:
            connection = free.popleft()
            if connection.alive:
                self._send(connection, script, request)
                return
        self._waiting_scripts.append((script, request))
        self._abandon_if_disconnected()

    def _step(self, script: Script, connection: Connection) -> None:
        request = script.steps[script.next_step]
        script.next_step += 1
        script.pending_requests += 1
        self._send(connection, script, request)
        if script.next_step == 1 and script.duplicate is not None:
            script.pending_requests += 1
            self._send_duplicate(script)

    def _send_duplicate(self, script: Script) -> None:
        while self._spares:
            spare = self._spares.popleft()
            if spare.alive:
                assert script.duplicate is not None
                self._send(spare, script, script.duplicate)
                return
        self._waiting_duplicates.append(script)
        self._abandon_if_disconnected()

    def _send(self, connection: Connection, script: Script, request: Request) -> None:
        connection.call = (script, request)  # until the response arrives
        request.sent_ns = now_ns = time.monotonic_ns()
        self._outstanding.append((now_ns, connection, request))
        self.counts.sent += 1
        connection.send(request.payload)

    def _on_response(self, connection: Connection, status: int, body: bytes, received_ns: int) -> None:
        script, request = connection.call
        connection.call = None
        original = request.polls_for
        if original is None:
            request.received_ns, request.status, request.body = received_ns, status, body
            if status == 202:
                request.location = connection.headers().get("location", "")
            self.counts.answered += bool(status)
        if self._retry_policy.patience_s:
            retry = self._retry_policy.next_request(request, status, received_ns)
            if retry is not None:
                self._schedule_retry(script, *retry, connection)
                return
            if original is not None and status not in (0, 202):
                original.decided_status, original.decided_body = status, body
                original.decided_ns = received_ns
        self._advance(script, connection)

    def _schedule_retry(
        self, script: Script, pause_s: float, request: Request, connection: Connection
    ) -> None:
        """Schedule a retry or a poll. The person's script waits for it."""
        if request.polls_for is None:
            self.counts.retries += 1
        else:
            self.counts.polls += 1
        failed_target = connection.peer if request.polls_for is None else None
        self._loop.call_later(pause_s, self._resend, script, request, failed_target)
        if connection.alive:
            self._release(connection, spare=connection in self._spare_set)

    def _advance(self, script: Script, connection: Connection) -> None:
        """Once no request of the script is pending, send its next step or finish the script."""
        script.pending_requests -= 1
        spare = connection in self._spare_set
        if script.pending_requests == 0 and self._prepare_next(script):
            if not spare and connection.alive:
                self._step(script, connection)
                return
            self._proceed(script)
        elif script.pending_requests == 0:
            self._finish_script()
        if connection.alive:
            self._release(connection, spare=spare)

    def _release(self, connection: Connection, *, spare: bool) -> None:
        if spare:
            self._spares.append(connection)
            if self._waiting_duplicates:
                self._send_duplicate(self._waiting_duplicates.popleft())
        elif self._waiting_scripts:
            script, request = self._waiting_scripts.popleft()
            if request is None:
                self._step(script, connection)
            else:
                self._send(connection, script, request)
        else:
            self._free.append(connection)

    def _prepare_next(self, script: Script) -> bool:
        """Prepare the script's next step, and return whether there is one.

        The script ends if its first request got no decision. A cancellation is skipped if nothing was
        registered.
        """
        steps = script.steps
        while script.next_step < len(steps):
            request, first = steps[script.next_step], steps[0]
            if not is_decided(first):
                script.next_step = len(steps)
                return False
            if request.kind is not Kind.CANCEL:
                return True
            link = link_in(first)
            if link is not None:
                _, answer, _ = read_answer(*first.final_response)
                request.target = answer.registration if answer is not None else ""
                request.payload = cancel_bytes(self._targets[0], link, request.key, self._retry_policy.wait_s)
                return True
            script.next_step += 1
        return False

    def _finish_script(self) -> None:
        self.counts.people_done += 1
        if self.counts.people_done == self.counts.people and not self._finished.done():
            self._finished.set_result(None)
        elif self._schedule is None:
            self._start_next()

    def _sweep(self) -> None:
        """Time out requests that wait too long, the oldest first."""
        self._sweep_timer = self._loop.call_later(_SWEEP_S, self._sweep)
        timeout_cutoff_ns = time.monotonic_ns() - self._timeout_ns
        outstanding = self._outstanding
        while outstanding:
            sent_ns, connection, request = outstanding[0]
            _, current_request = connection.call or (None, None)
            is_pending = current_request is request
            if is_pending and sent_ns > timeout_cutoff_ns:
                return
            outstanding.popleft()
            if is_pending:
                request.timed_out = True
                connection.abort()

    def _on_connection_lost(self, connection: Connection) -> None:
        """Replace a lost connection, so that the number of people stays the same."""
        self._open_connections.discard(connection)
        if self._finished.done():
            return
        spare = connection in self._spare_set
        self._spare_set.discard(connection)
        task = self._loop.create_task(self._reopen(connection.peer, spare=spare))
        self._reopening.add(task)
        task.add_done_callback(self._reopened)

    async def _reopen(self, target: Target | None, *, spare: bool) -> None:
        """Connect to the same URL, or else to the others in turn."""
        pause_s = _REOPEN_PAUSE_S
        deadline_ns = time.monotonic_ns() + self._reopen_ns
        target_index = self._targets.index(target) if target in self._targets else 0
        while True:
            connection = Connection(self._on_response, self._on_connection_lost)
            try:
                async with asyncio.timeout(_CONNECT_TIMEOUT_S):
                    await open_connection(self._targets[target_index % len(self._targets)], connection)
                break
            except (OSError, TimeoutError):
                if time.monotonic_ns() > deadline_ns:
                    return
                target_index += 1
                await asyncio.sleep(pause_s)
                pause_s = min(2 * pause_s, _REOPEN_PAUSE_MAX_S)
        self._open_connections.add(connection)
        self.counts.reopened += 1
        if spare:
            self._spare_set.add(connection)
        self._release(connection, spare=spare)

    def _reopened(self, task: asyncio.Task[None]) -> None:
        self._reopening.discard(task)
        self._abandon_if_disconnected()

    def _abandon_if_disconnected(self) -> None:
        if not self._open_connections and not self._reopening and not self._finished.done():
            self._loop.call_soon(self._abandon_remaining)

    def _abandon_remaining(self) -> None:
        """End the run when no connection is left and none can be opened. Remaining requests stay
        unanswered."""
        now_ns = time.monotonic_ns()
        while self._waiting_scripts or self._waiting_duplicates:
            if self._waiting_duplicates:
                script = self._waiting_duplicates.popleft()
                assert script.duplicate is not None
                script.duplicate.sent_ns = now_ns
                script.pending_requests -= 1
            else:
                script, request = self._waiting_scripts.popleft()
                if request is None:
                    script.steps[script.next_step].sent_ns = now_ns
                else:
                    request.sent_ns = now_ns
                    script.pending_requests -= 1
                script.next_step = len(script.steps)
            if script.pending_requests == 0:
                self._finish_script()


_decoder = msgspec.json.Decoder(Body)


def link_in(request: Request) -> str | None:
    """Return the link of the registration that this request created, if any."""
    status, body = request.final_response
    if status not in (200, 201):
        return None
    try:
        return _decoder.decode(body).link or None
    except msgspec.DecodeError:
        return None


def is_decided(request: Request) -> bool:
    """Return whether the server accepted or refused the request, which consumes its idempotency key."""
    return read_answer(*request.final_response)[0] in (Outcome.ACCEPTED, Outcome.REFUSED)


def location_in(request: Request) -> str:
    """Return the URL to poll for the decision, as named by a 202 response. Empty if it names none."""
    if request.location:
        return request.location
    try:
        return _decoder.decode(request.body).location
    except msgspec.DecodeError:
        return ""


def attempts_of(scripts: list[Script]) -> tuple[Attempt, ...]:
    """Return an `Attempt` for each request that was sent, in the order of sending."""
    sent = [request for script in scripts for request in script.requests() if request.sent_ns]
    sent.sort(key=lambda request: request.sent_ns)
    return tuple(_attempt(number, request) for number, request in enumerate(sent))


def _attempt(number: int, request: Request) -> Attempt:
    outcome = Outcome.RESET
    answer = None
    detail = ""
    if request.timed_out:
        outcome = Outcome.TIMED_OUT
    elif request.status:
        outcome, answer, detail = read_answer(request.status, request.body)
    if outcome is Outcome.UNDECIDED and request.decided_status:
        final_outcome, answer, detail = read_answer(request.decided_status, request.decided_body)
        # A decision that was fetched only after the run completes the history, but the request still counts
        # as unanswered.
        was_polled_during_run = request.decided_ns is not None
        if was_polled_during_run or final_outcome is Outcome.WRONG:
            outcome = final_outcome
    return Attempt(
        number=number,
        person=request.person,
        kind=request.kind,
        key=request.key,
        email=request.email,
        name=request.name,
        ticket_types=request.ticket_types,
        sent_ns=request.sent_ns,
        outcome=outcome,
        received_ns=request.received_ns if request.status else None,
        intended_ns=request.intended_ns,
        status_code=request.status,
        answer=answer,
        target=request.target if request.kind is Kind.CANCEL else "",
        detail=detail,
        settled_ns=request.decided_ns,
        previous_attempts=request.previous_attempts,
        retried=request.retry is not None,
        impatient=request.impatient,
    )


_RETRY_STATUSES: Final = frozenset({0, 429, 500, 502, 503, 504})  # 0: the connection ended without an answer
_PAUSE_MIN_S: Final = 0.05
_PAUSE_MAX_S: Final = 1.0
_POLL_PAUSE_S: Final = 0.25
_POLL_WAIT_MAX_S: Final = 10


@dataclass(frozen=True, slots=True)
class RetryPolicy:
    """Decides whether to retry or poll after a non-final response. `patience_s=0` disables both."""

    target: Target
    patience_s: float
    wait_s: int

    def next_request(self, request: Request, status: int, now_ns: int) -> tuple[float, Request] | None:
        """Return the pause and the next request to send, or None to stop."""
        if now_ns - (request.first_sent_ns or request.sent_ns) > self.patience_s * 1e9:
            return None
        original = request.polls_for or request
        if status == 202 or (request.polls_for is not None and status in _RETRY_STATUSES):
            poll = self._poll_request(original)
            if poll is not None:
                return (0.0 if request.polls_for is None else _POLL_PAUSE_S), poll
        if request.polls_for is None and status in _RETRY_STATUSES:
            return self._retry_request(original)
        return None

    def _poll_request(self, original: Request) -> Request | None:
        location = urlsplit(location_in(original))
        if not location.path.startswith("/"):
            return None
        path = location.path + (f"?{location.query}" if location.query else "")
        wait_s = max(1, min(self.wait_s, _POLL_WAIT_MAX_S))
        payload = request_bytes(self.target, "GET", path, {"Prefer": f"wait={wait_s}"})
        poll = _copy_without_result(original)
        poll.payload, poll.polls_for = payload, original
        return poll

    def _retry_request(self, original: Request) -> tuple[float, Request]:
        """Return a backoff pause and a copy of the request with the same idempotency key."""
        retry = _copy_without_result(original)
        retry.previous_attempts = original.previous_attempts + 1
        original.retry = retry
        return min(_PAUSE_MAX_S, _PAUSE_MIN_S * 2**original.previous_attempts), retry


def _copy_without_result(request: Request) -> Request:
    """Return a copy of the request without a result. Its latency counts from the first sending."""
    return Request(
        person=request.person,
        kind=request.kind,
        key=request.key,
        email=request.email,
        name=request.name,
        ticket_types=request.ticket_types,
        payload=request.payload,
        intended_ns=request.sent_ns if request.intended_ns is None else request.intended_ns,
        target=request.target,
        impatient=request.impatient,
        first_sent_ns=request.first_sent_ns or request.sent_ns,
    )
