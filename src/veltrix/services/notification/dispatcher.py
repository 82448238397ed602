"""Sends the queued mails and webhooks, called notices, with limited concurrency.

Each `step` claims due notices from a store that several processes share, builds their messages, and starts
one task per notice. The tasks collect their results in memory, and `flush` writes them in batches.

A claim is a lease. If this process dies, the lease expires and another process claims the notice, without
knowing whether it was sent. Each claim increments the notice's `fence`, so that the store can recognize a
late result of an older claim.

There are two concurrency limits. The mail limit covers the deployment's own mail servers (relays). The
webhook limit covers all external notices: webhooks, and mails through an organizer's own mail account.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from veltrix.domain import limits
from veltrix.domain.backoff import Backoff
from veltrix.observability.logging import get_logger
from veltrix.observability.tracing import OFF, Tracer
from veltrix.ports.errors import PortError
from veltrix.ports.notification.channel import Attempt, SendOutcome
from veltrix.ports.notification.notices import (
    OVER_BUDGET,
    ClaimedNotice,
    ConcurrencyLimits,
    Notices,
    NoticeStatus,
    Result,
)
from veltrix.ports.simulated import INJECTED_DELAY_S, buggify, sometimes
from veltrix.ports.spans import SpanKind
from veltrix.ports.system import Entropy
from veltrix.services.notification.blame import RefusalClassifier
from veltrix.services.notification.budgets import MailBudgets
from veltrix.services.notification.channels import Channels
from veltrix.services.notification.circuit_breaker import CircuitBreakers
from veltrix.services.notification.metrics import BacklogGauges, NotificationMetrics
from veltrix.services.notification.overtaken import is_overtaken
from veltrix.services.notification.planning_horizon import PlanningHorizon
from veltrix.services.notification.retry import (
    delay_ms,
    has_too_many_expired_leases,
    log_undelivered,
    requeue_result,
    result_of,
    result_without_attempt,
)
from veltrix.services.notification.sender import NoMessage, PreparedMessage
from veltrix.services.notification.shared_clock import SharedClock
from veltrix.services.notification.wait import wait_for_wakeup
from veltrix.services.notification.webhook_sender import WebhookEndpoints

_log = get_logger("notification")
# The fraction of a lease that an attempt may use. It must end before another process can claim the notice.
_USABLE_LEASE_FRACTION = 0.9
MAIL_ORDER_POLL_MS: Final = 250
"""How long a mail is requeued while earlier mails about its registration may not be planned yet."""
NOTICE_POLL_S: Final = 2.0
NOTICE_APART_MAX_S: Final = 30.0  # the longest pause in claiming, which lets other processes take over
_NOTICE_LINGER_S: Final = 0.02  # how long a result waits for others, to be recorded in one batch
_REQUEUE_DELAY_MAX_S: Final = 600.0


@dataclass(slots=True)
class Dispatcher:
    """Sends each notice through the sender of its channel. Webhooks require `breakers` and `endpoints`."""

    notices: Notices
    channels: Channels
    clock: SharedClock
    entropy: Entropy
    metrics: NotificationMetrics
    throttle: Callable[[], Awaitable[None]]
    """A callback that is awaited between small batches of work, and may delay the next batch."""
    horizon: PlanningHorizon
    """Tells whether a mail must wait, because notices about earlier changes may not have been created yet."""
    lease_s: float
    base_mail_limit: int = limits.NOTICE_IN_FLIGHT_MAX
    """The limit of concurrent mails while a relay is slow."""
    tracer: Tracer = OFF
    breakers: CircuitBreakers | None = None
    endpoints: WebhookEndpoints | None = None
    budgets: MailBudgets | None = None
    """The sending quotas of mail accounts."""
    _refusal_classifier: RefusalClassifier = field(default_factory=RefusalClassifier)
    _gauges: BacklogGauges = field(init=False)
    _sending: dict[str, asyncio.Task[None] | None] = field(default_factory=dict)
    """The send task of each claimed notice, or None until sending starts."""
    _newer_fences: dict[str, int] = field(default_factory=dict)
    """The latest fencing token of each notice that was claimed again while it was being sent."""
    _in_flight_by_target: Counter[str] = field(default_factory=Counter)
    _external_in_flight: int = 0
    """The number of webhooks in flight, plus mails through organizers' accounts, which share the limit."""
    _own_account_ids: set[str] = field(default_factory=set)
    """The ids of claimed mails that go through an organizer's own mail account."""
    _erased_ids: set[str] = field(default_factory=set)
    """The ids of claimed notices whose recipient was erased before sending started."""
    _outdated_ids: set[str] = field(default_factory=set)
    """The ids of claimed notices that must be rendered again because they name an erased person."""
    _results: list[Result] = field(default_factory=list)
    _flush_now: bool = False
    _claim_now: bool = True
    _wake: asyncio.Event = field(default_factory=asyncio.Event)
    _stopping: bool = False
    _pauses: Backoff = field(default_factory=lambda: Backoff(limits.BACKOFF_MAX_S, NOTICE_APART_MAX_S))
    """The pauses between claims while messages cannot be prepared."""
    _paused_until_s: float = 0.0

    def __post_init__(self) -> None:
        deliveries = None if self.breakers is None else self.breakers.deliveries
        self._gauges = BacklogGauges(self.notices, deliveries, self.clock, self.metrics)

    def wake(self) -> None:
        """Signal that there are notices to claim."""
        self._claim_now = True
        self._wake.set()

    def stop(self) -> None:
        """Claim nothing more; `run` ends when nothing is in flight, or after `limits.DRAIN_MAX_S`."""
        self._stopping = True
        self._wake.set()

    @property
    def busy(self) -> bool:
        """Whether notices are in flight, or results wait to be recorded."""
        return bool(self._sending or self._results)

    @property
    def mails_max(self) -> int:
        """The maximum number of mails in flight.

        A claim costs as much as several mails, so the limit is higher if every relay is fast. It is not
        raised with `hold_unknown_mails`, where each mail of a crashed process needs an operator's decision.
        """
        breakers = self.breakers
        if (
            breakers is None
            or breakers.hold_unknown_mails
            or not all(map(breakers.is_fast, self.channels.to_people))
        ):
            return self.base_mail_limit
        return max(self.base_mail_limit, limits.NOTICE_CLAIM_MAX)

    def bounded(self) -> dict[str, tuple[Callable[[], float], Callable[[], float]]]:
        """Return functions for the current usage and the limit of each bounded resource, by name."""
        return {
            "mails_in_flight": (
                lambda: len(self._sending) - self._external_in_flight,
                lambda: self.mails_max,
            ),
            "webhooks_in_flight": (lambda: self._external_in_flight, lambda: limits.WEBHOOKS_IN_FLIGHT_MAX),
        }

    async def forget(self, notices: list[str], naming: Sequence[str] = ()) -> None:
        """Delete the messages to a person whose data is being erased. `notices` are their ids.

        Running sends are awaited, pending ones are cancelled, and stored copies are deleted. `naming` are the
        ids of other people's notices that mention the person. Their stored copies are deleted too, and unsent
        ones are rendered again.
        """
        not_started = {notice for notice in naming if self._is_unstarted(notice)}
        self._outdated_ids |= not_started
        notices = [*notices, *(notice for notice in naming if notice not in not_started)]
        if not notices:
            return
        self._erased_ids.update(notice for notice in notices if self._is_unstarted(notice))
        # Only sends through the deployment's own transport can write files, which must be deleted below.
        relayed = (notice for notice in notices if notice not in self._own_account_ids)
        sending = [task for notice in relayed if (task := self._sending.get(notice)) is not None]
        if sending:
            await asyncio.wait(sending)
        for sender in self.channels.senders.values():
            await sender.forget(notices)

    async def run(self) -> None:
        """Dispatch until stopped, retrying after errors."""
        backoff = _log.backoff("dispatching_interrupted", limits.BACKOFF_MIN_S, limits.BACKOFF_MAX_S)
        while not self._stopping:
            try:
                if self._flush_now:
                    await self.flush()
                if not (self._claim_now and await self.step()):
                    # The timeout finds notices that became due by time.
                    await wait_for_wakeup(self._wake, NOTICE_POLL_S, self.wake)
                backoff.record_success()
            except PortError as error:
                self._claim_now = True
                await asyncio.sleep(backoff.record_failure(error))
            except Exception:
                self._claim_now = True
                _log.exception("dispatching_failed")
                await asyncio.sleep(limits.BACKOFF_MAX_S)
        await self._drain()

    async def step(self) -> bool:
        """Claim and start as many notices as there is capacity for. Return whether to claim again at once."""
        mail_slots, external_slots = self._capacity()
        if (not mail_slots and not external_slots) or self.clock.monotonic_s() < self._paused_until_s:
            return False
        await self.throttle()
        await self.clock.synchronize()  # a wrong clock would treat other processes' leases as expired
        if self.clock.needs_time_correction:
            await self._correct_times()
        concurrency_limits = await self._concurrency_limits(mail_slots, external_slots)
        claimed_s = self.clock.monotonic_s()
        now_ms = self.clock.now_ms()
        # `buggify` injects faults in simulations, and is always false in production.
        limit = 1 if buggify("dispatcher.claim_one") else mail_slots + external_slots
        lease_s = INJECTED_DELAY_S if buggify("dispatcher.short_lease") else self.lease_s
        self._claim_now = False  # a wake-up from here on may be too late for this claim
        claimed = await self.notices.claim(now_ms, limit, round(lease_s * 1000), concurrency_limits)
        if buggify("dispatcher.late_answer"):
            await asyncio.sleep(INJECTED_DELAY_S)
        claimed = self._drop_repeated_claims(claimed)
        for claim in claimed:
            self._sending[claim.notice.id] = None
            self._gauges.in_flight_created_ms[claim.notice.id] = claim.notice.created_ms
            self._in_flight_by_target[claim.notice.target] += 1
            self._external_in_flight += claim.notice.is_external
            if claim.notice.own_account:
                self._own_account_ids.add(claim.notice.id)
        try:
            if claimed:
                await self._start_batch(claimed, claimed_s + lease_s * _USABLE_LEASE_FRACTION)
                self._pauses.reset()
            await self._gauges.update(now_ms, self.breakers)
        finally:
            # After an error above, some claims were neither started nor finished.
            self._requeue_unprepared([claim for claim in claimed if self._is_unstarted(claim.notice.id)])
        external_count = sum(claim.notice.is_external for claim in claimed)
        # If the claim filled all slots of either kind, more notices are probably due.
        claim_again = (
            len(claimed) == limit
            or 0 < mail_slots <= len(claimed) - external_count
            or 0 < external_slots <= external_count
        )
        # Otherwise nothing is due until something happens. Only a rate limit allows more as time passes.
        self._claim_now |= claim_again or (self.breakers is not None and self.breakers.mail_rate_per_s > 0)
        return claim_again

    async def _correct_times(self) -> None:
        """Correct the due times that were set before the clock was moved back."""
        corrected = await self.notices.correct_times(self.clock.now_ms())
        self.clock.needs_time_correction = False
        if corrected:
            _log.warning("notice_times_corrected", notices=corrected)

    def _is_unstarted(self, notice_id: str) -> bool:
        """Whether the notice is claimed, but sending has not started."""
        return notice_id in self._sending and self._sending[notice_id] is None

    def _drop_repeated_claims(self, claimed: Sequence[ClaimedNotice]) -> list[ClaimedNotice]:
        """Drop claims of notices that this process is still sending, as after a clock jump or a suspend.

        Their results are recorded under the new claim.
        """
        self._newer_fences.update(
            (claim.notice.id, claim.fence) for claim in claimed if claim.notice.id in self._sending
        )
        return [claim for claim in claimed if claim.notice.id not in self._sending]

    def _requeue_unprepared(self, claimed: Sequence[ClaimedNotice]) -> None:
        """Requeue notices that could not be prepared.

        Then back off, so that another process can claim them in case this one is at fault.
        """
        for claim in claimed:
            self._requeue(claim, "it could not be prepared", wait_ms=0)
        if claimed:
            self._paused_until_s = self.clock.monotonic_s() + self._pauses.next_delay_s()

    def _capacity(self) -> tuple[int, int]:
        """Return how many relayed mails and how many external notices may be claimed.

        Small numbers become 0, because each claim costs a transaction.
        """
        limit = self.mails_max
        mail_slots = limit - (len(self._sending) - self._external_in_flight)
        if mail_slots < min(limits.NOTICE_CLAIM_MAX, (limit + 1) // 2):
            mail_slots = 0
        external_slots = limits.WEBHOOKS_IN_FLIGHT_MAX - self._external_in_flight
        has_accounts = self.channels.router is not None and self.channels.router.has_seen_account
        # Offer external slots if mails are claimed anyway, or if an endpoint or mail account is known.
        may_have_external = self.endpoints is not None and (
            mail_slots or self.endpoints.by_id or has_accounts
        )
        if not may_have_external or external_slots < limits.NOTICE_CLAIM_MAX:
            external_slots = 0
        return min(mail_slots, limits.NOTICE_CLAIM_MAX), min(external_slots, limits.WEBHOOKS_CLAIM_MAX)

    async def _concurrency_limits(self, mails: int, webhooks: int) -> ConcurrencyLimits | None:
        if self.breakers is None:
            return None
        await self.breakers.flush()  # the last attempts count for this claim
        if self.breakers.stale:
            if self.endpoints is not None:
                await self.endpoints.refresh()
            await self.breakers.refresh()
        relays = dict.fromkeys(self.channels.to_people, mails)
        endpoints = {} if self.endpoints is None else self.endpoints.by_id
        return self.breakers.concurrency_limits(relays, webhooks, self._in_flight_by_target, endpoints)

    async def _start_batch(self, claimed: Sequence[ClaimedNotice], deadline_s: float) -> None:
        by_channel: dict[str, list[ClaimedNotice]] = {}
        for claim in await self._reserve_budget(await self._requeue_early_mails(claimed)):
            if await is_overtaken(self.notices, claim):
                self._finish_with_status(
                    claim, NoticeStatus.SUPPRESSED, "a later mail was sent while it waited"
                )
            elif self._can_send(claim):
                by_channel.setdefault(claim.notice.channel, []).append(claim)
        for channel, claims in by_channel.items():
            prepared = await self.channels.senders[channel].prepare(claims)
            for start in range(0, len(claims), limits.NOTICE_CHUNK):
                if start:
                    await self.throttle()
                stop = start + limits.NOTICE_CHUNK
                for claim, build_message in zip(claims[start:stop], prepared[start:stop], strict=True):
                    self._start_send(claim, build_message, deadline_s)

    async def _requeue_early_mails(self, claimed: Sequence[ClaimedNotice]) -> Sequence[ClaimedNotice]:
        """Requeue mails that could overtake a mail which was not yet queued at claim time.

        Return the rest.
        """
        early = {claim.notice.id: claim for claim in claimed if self.horizon.is_early(claim)}
        if not early:
            return claimed
        await self.horizon.refresh()
        for claim in early.values():
            wait_ms = MAIL_ORDER_POLL_MS if self.horizon.is_early(claim) else 0
            self._requeue(claim, "earlier mails go first", wait_ms, expected=True)
        return [claim for claim in claimed if claim.notice.id not in early]

    async def _reserve_budget(self, claimed: Sequence[ClaimedNotice]) -> Sequence[ClaimedNotice]:
        """Requeue mails that exceed their account's budget, and return the rest."""
        wait_ms_by_id = self.budgets and await self.budgets.reserve(claimed)
        if not wait_ms_by_id:
            return claimed
        for claim in claimed:
            if claim.notice.id in wait_ms_by_id:
                self._requeue(claim, OVER_BUDGET, wait_ms_by_id[claim.notice.id], expected=True)
        return [claim for claim in claimed if claim.notice.id not in wait_ms_by_id]

    def _can_send(self, claimed: ClaimedNotice) -> bool:
        """Return whether a claimed notice can be sent. If not, requeue it or mark it as dead."""
        sender = self.channels.senders.get(claimed.notice.channel)
        if sender is None:
            self._requeue(claimed, f"nothing here sends by {claimed.notice.channel}")
            return False
        if has_too_many_expired_leases(claimed, sender.schedule):
            reason = f"gave up after {claimed.attempt - 1} attempts without a result"
            self._finish_with_status(claimed, NoticeStatus.DEAD, reason)
            return False
        return True

    def _start_send(
        self,
        claimed: ClaimedNotice,
        build_message: Callable[[], PreparedMessage | NoMessage],
        deadline_s: float,
    ) -> None:
        """Build the message and start sending it, or record why it is not sent."""
        notice = claimed.notice
        if notice.id in self._erased_ids:
            self._finish_with_status(claimed, NoticeStatus.SUPPRESSED, "the person was erased")
            return
        if self._stopping or notice.id in self._outdated_ids:
            reason = (
                "stopped before it was sent" if self._stopping else "the data that it was made of changed"
            )
            self._requeue(claimed, reason, wait_ms=0)
            return
        message = build_message()
        if isinstance(message, PreparedMessage):
            self._sending[notice.id] = asyncio.create_task(self._send(claimed, message, deadline_s))
        elif message.status is NoticeStatus.PENDING:
            self._requeue(claimed, message.detail, message.wait_ms, expected=message.wait_ms is not None)
        else:
            self._finish_with_status(claimed, message.status, message.detail)

    async def _send(self, claimed: ClaimedNotice, message: PreparedMessage, deadline_s: float) -> None:
        notice = claimed.notice
        started_s = self.clock.monotonic_s()
        started_ms = self.clock.now_ms()
        loop = asyncio.get_running_loop()
        task = asyncio.current_task()
        assert task is not None
        expires_s = loop.time() + max(0.0, deadline_s - started_s)
        # Cancel the send before the lease ends. `asyncio.timeout` takes ten times as long to set up.
        lease_timer = loop.call_at(expires_s, task.cancel)
        try:
            attempt = await message.send()
        except asyncio.CancelledError:
            if loop.time() >= expires_s:
                # Coverage marker for simulations.
                sometimes("dispatcher.lease_over")
                attempt = Attempt(SendOutcome.UNKNOWN, "the channel did not answer within the lease")
            else:
                attempt = Attempt(SendOutcome.UNKNOWN, "stopped while it was being sent", own_fault=True)
        except Exception as error:
            _log.exception("channel_failed", channel=notice.channel, notice=notice.id)
            attempt = Attempt(SendOutcome.UNKNOWN, f"the channel failed: {type(error).__name__}")
        finally:
            lease_timer.cancel()
        now_ms = self.clock.now_ms()
        ended_s = self.clock.monotonic_s()
        latency_s = ended_s - started_s
        # Reclassify an ambiguous refusal, using the outcomes of other mails through the same account.
        attempt = self._refusal_classifier.resolve(claimed, message.address, attempt, started_s, ended_s)
        self.metrics.attempted(notice.channel, attempt.sent, latency_s)
        self._trace(claimed, attempt, started_s, ended_s)
        if attempt.sent is SendOutcome.ACCEPTED:
            self.metrics.delivered(max(0.0, (now_ms - notice.created_ms) / 1000))
        if self.breakers is not None:
            self.breakers.record(notice, attempt, latency_s)
        sender = self.channels.senders[notice.channel]
        hold_unknown = sender.holds_unknown(notice.target)
        result = result_of(
            claimed, attempt, now_ms, self.entropy, sender.schedule, hold=hold_unknown, started_ms=started_ms
        )
        self._finish(claimed, replace(result, bounced=message.address) if attempt.bounced else result)

    def _finish_with_status(self, claimed: ClaimedNotice, status: NoticeStatus, detail: str) -> None:
        self._finish_without_attempt(
            claimed, result_without_attempt(claimed, status, detail, self.clock.now_ms())
        )

    def _requeue(
        self, claimed: ClaimedNotice, detail: str, wait_ms: int | None = None, *, expected: bool = False
    ) -> None:
        """Return a notice to the queue without an attempt. An `expected` delay is not logged."""
        if wait_ms is None:  # back off by the number of claims, since no attempt is counted
            claim_count = (claimed.fence + 1) // 2  # `fence` rises with each claim and with each result
            wait_ms = delay_ms(claim_count, self.entropy)
            wait_ms = min(wait_ms, round(_REQUEUE_DELAY_MAX_S * 1000))
        self._finish_without_attempt(
            claimed, requeue_result(claimed, detail, self.clock.now_ms(), wait_ms), expected=expected
        )

    def _finish_without_attempt(
        self, claimed: ClaimedNotice, result: Result, *, expected: bool = False
    ) -> None:
        if self.breakers is not None:
            self.breakers.record_untried(claimed.notice)
        self._finish(claimed, result, expected=expected)

    def _finish(self, claimed: ClaimedNotice, result: Result, *, expected: bool = False) -> None:
        """Free the notice's slot, and keep its result for the next `flush`."""
        notice = claimed.notice
        if notice.id in self._newer_fences:
            result = replace(result, fence=self._newer_fences.pop(notice.id))
        if notice.id in self._sending:
            del self._sending[notice.id]
            self._external_in_flight -= notice.is_external
            self._own_account_ids.discard(notice.id)
            target = notice.target
            self._in_flight_by_target[target] -= 1
            if not self._in_flight_by_target[target]:
                del self._in_flight_by_target[target]
        self._gauges.in_flight_created_ms.pop(notice.id, None)
        self._erased_ids.discard(notice.id)
        self._outdated_ids.discard(notice.id)
        self._results.append(result)
        if self.budgets is not None:
            self.budgets.settle(result)
        # The endpoint may get another notice, or a target that was paused works again.
        self._claim_now |= notice.is_external or (self.breakers is not None and self.breakers.changed)
        if not self._sending or len(self._results) >= min(limits.NOTICE_CLAIM_MAX, self.mails_max // 2):
            self._flush_soon()
        elif len(self._results) == 1:  # record this result soon, even if other sends are slow
            asyncio.get_running_loop().call_later(_NOTICE_LINGER_S, self._flush_soon)
        if result.status is not NoticeStatus.ACCEPTED and not expected:
            log_undelivered(claimed, result)

    def _flush_soon(self) -> None:
        self._flush_now = True
        self._wake.set()

    def _trace(self, claimed: ClaimedNotice, attempt: Attempt, began_s: float, ended_s: float) -> None:
        notice = claimed.notice
        span_context = self.tracer.sampled_context(notice.trace)
        if span_context is None:
            return
        attributes: dict[str, str | int] = {
            "veltrix.notice": notice.id,
            "veltrix.kind": notice.kind,
            "veltrix.channel": notice.channel,
            "veltrix.attempt": claimed.attempt,
            "veltrix.outcome": attempt.sent.value,
        }
        failed = "" if attempt.sent is SendOutcome.ACCEPTED else attempt.sent.value
        self.tracer.span(
            "send notice", SpanKind.CLIENT, span_context, began_s, ended_s, attributes, failed=failed
        )

    async def flush(self) -> None:
        """Record the results so far. After an error they are kept and recorded with the next ones."""
        self._flush_now = False
        if self._results:
            results, self._results = self._results, []
            try:
                await self.notices.finish(results)
            except BaseException:
                self._results[:0] = results
                self._flush_now = True
                raise
            self.wake()  # other notices may have been waiting for the finished notices
        if self.breakers is not None:
            await self.breakers.flush()
        if self.budgets is not None:
            await self.budgets.flush()

    async def _drain(self) -> None:
        """Wait up to `limits.DRAIN_MAX_S` for running sends, and record their results."""
        sending = [task for task in self._sending.values() if task is not None]
        if sending:
            _, unfinished = await asyncio.wait(sending, timeout=limits.DRAIN_MAX_S)
            for task in unfinished:
                task.cancel()
            if unfinished:
                await asyncio.wait(unfinished)
        try:
            await self.flush()
        except PortError as error:
            _log.warning("results_lost", results=len(self._results), error=str(error))
