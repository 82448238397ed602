"""Rate-limits the provider polls that visitors trigger, such as by returning from a checkout.

Polls share the account's rate limit with new checkouts, and page reloads must not exhaust it. So concurrent
requests for a payment share one poll, with a pause before the next. While the provider is busy, no poll is
added, and the webhook or the next regular poll brings the result.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final
from weakref import WeakValueDictionary

from veltrix.domain.facts import NumberedFact
from veltrix.features.payments.online.records import PaymentRecord, Stage
from veltrix.features.payments.online.throttle import ProviderThrottle
from veltrix.foundation.jobs.due_work import DueWork, was_claimed_within
from veltrix.foundation.records.store import Record
from veltrix.ports.system import Clock

_REQUESTED_POLL_PAUSE_S: Final = 1.0
"""The minimum time between two polls that visitors trigger for one payment."""
_CONFIRMATION_PAUSES_S: Final = (0.5, 0.5, 0.5)
"""The pauses between reloads of a payment, while a returning buyer waits for a worker to handle a webhook."""
_WEBHOOK_GRACE_S: Final = 0.05
"""How long to wait for the webhook if the buyer returns before it."""
REQUESTED_POLLS_QUEUE_S: Final = 1.0
"""No poll is added if it would have to wait longer than this for the provider's rate limit."""

_PaymentUpdate = Callable[[Record[PaymentRecord]], Awaitable[Record[PaymentRecord]]]


class RequestedPolls:
    def __init__(
        self,
        clock: Clock,
        work: DueWork[PaymentRecord],
        throttle_of: Callable[[str], ProviderThrottle],
        advance: _PaymentUpdate,
        reload: _PaymentUpdate,
    ) -> None:
        self._clock = clock
        self._work = work
        """The background worker that handles webhooks and regular polls."""
        self._throttle_of = throttle_of
        self._advance = advance
        """Polls the provider, applies the result, and returns the updated payment."""
        self._reload = reload
        """Reads the stored payment again, without contacting the provider."""
        self._pending: dict[str, dict[str, asyncio.Event]] = {}
        """The running polls by organizer and payment id. Each event is set when its poll ends."""
        self._credits = WeakValueDictionary[str, asyncio.Future[None]]()
        """For each payment whose payer waits, a future that is set when the order has the money."""

    def apply_fact(self, numbered: NumberedFact) -> None:
        """Wake the payers whose money has reached their order, whichever process has recorded it."""
        order = numbered.fact.registration
        if order and order.account:
            for payment in order.account.payments:
                if credit := self._credits.pop(payment.id, None):
                    credit.set_result(None)

    async def poll_until_credited(self, record: Record[PaymentRecord]) -> Record[PaymentRecord] | None:
        """Like `poll`, but return None as soon as a worker has recorded the money in the order.

        The early return applies only to a payment for a single registration and without a `return_url`.
        """
        payment = record.value
        credit = asyncio.Future[None]()  # never completes unless it is stored in `_credits`
        if not (payment.dates or payment.transferred or payment.return_url):
            credit = self._credits.setdefault(record.id, credit)
        if not (payment.had_webhook or payment.looked_ms):  # the webhook often comes at the same moment
            await asyncio.sleep(_WEBHOOK_GRACE_S)
            record = await self._reload(record)
            if record.value.stage is not payment.stage:
                return record
        record = await self.poll(record, credit)
        return None if credit.done() and record.value.stage is Stage.OPEN else record

    async def poll(
        self, record: Record[PaymentRecord], credit: asyncio.Future[None] | None = None
    ) -> Record[PaymentRecord]:
        """Return the payment's latest state, asking the provider if the rate limit allows it.

        `credit` completes when the order has the money, which ends the wait for a worker.
        """
        if record.value.has_unread_webhook and self._expects_worker(record):
            credit = credit or asyncio.Future()
            record = await self._await_worker(record, credit)
            if credit.done() or record.value.stage is not Stage.OPEN:
                return record
        organizer = record.document.organizer
        pending = self._pending.setdefault(organizer, {})
        throttle = self._throttle_of(organizer)
        if (ended := pending.get(record.id)) is not None:
            await ended.wait()
            return await self._reload(record)
        expected_wait_s = max(throttle.wait_s, len(pending) / throttle.requests_per_s)
        if expected_wait_s > REQUESTED_POLLS_QUEUE_S:
            return record
        ended = pending[record.id] = asyncio.Event()
        try:
            since_last_poll_s = (self._clock.now_ms() - record.value.looked_ms) / 1000
            pause_s = _REQUESTED_POLL_PAUSE_S - since_last_poll_s
            if record.value.stage is Stage.OPEN and pause_s > 0:
                await asyncio.sleep(min(pause_s, _REQUESTED_POLL_PAUSE_S))
                record = await self._reload(record)
            return await self._advance(record)
        finally:
            del pending[record.id]
            ended.set()

    def _expects_worker(self, record: Record[PaymentRecord]) -> bool:
        """Whether the payment is due or was just claimed. If not, it is waiting for a later retry."""
        now_ms = self._clock.now_ms()
        is_due = record.document.due_ms <= now_ms
        return is_due or was_claimed_within(record, sum(_CONFIRMATION_PAUSES_S), now_ms)

    async def _await_worker(
        self, record: Record[PaymentRecord], credit: asyncio.Future[None]
    ) -> Record[PaymentRecord]:
        """Wait briefly for the worker that a webhook has started, in this process or in another one."""
        # Without a step in this process, there is only `credit` to wait for.
        step = self._work.running_step(record) or credit
        for pause_s in _CONFIRMATION_PAUSES_S:
            await asyncio.wait([credit, step], timeout=pause_s, return_when=asyncio.FIRST_COMPLETED)
            if credit.done():
                break
            record = await self._reload(record)
            if step.done() or not record.value.has_unread_webhook:
                break
        return record
