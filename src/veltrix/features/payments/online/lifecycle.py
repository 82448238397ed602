"""Drives an online payment from the buyer's click on "Pay" to its last refund.

`begin` stores a `WAITING` payment. It is `OPEN` once the provider has created its payment page (the
checkout), and ends as `PAID` or `CLOSED`. Each change is reported to the registrations by a command.

Each record has a due time (0: never), at which any process runs `_step`. A provider's webhook or a reaction
(`reactions.py`) makes it due early. Steps can be repeated after a crash, because request and command ids are
derived from the payment's id.

Only the owner of the record's lease opens the checkout. The request that begins a payment is the first owner,
and hands the payment to the workers if the provider is busy. Other requests await the owner's result. A
request that starts a step passes the data that it has already loaded (`StepInputs`), to save reads.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from copy import deepcopy
from functools import partial
from typing import Final

from msgspec import UNSET
from msgspec.structs import replace

from veltrix.domain import limits
from veltrix.domain.commands import OpenPayment
from veltrix.domain.events.event import EventStatus
from veltrix.domain.identifiers import partition_of
from veltrix.domain.money.bookings import is_incomplete
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Refusal
from veltrix.domain.rules.test_mode import accepts_test_money
from veltrix.features.payments.online.accounts import AccountStore, StoredProviderAccount
from veltrix.features.payments.online.books.disputes import Disputes
from veltrix.features.payments.online.books.reversals import reverse_test_payment
from veltrix.features.payments.online.books.statements import ProviderStatements
from veltrix.features.payments.online.checkout_requests import checkout_request, contact_email
from veltrix.features.payments.online.checkout_validity import CheckoutValidity
from veltrix.features.payments.online.failed_refunds import FailedRefunds, announce_failures
from veltrix.features.payments.online.payer_mails import PayerRefundMails
from veltrix.features.payments.online.poll_schedule import next_poll_ms
from veltrix.features.payments.online.problems import PaymentProblemIndex
from veltrix.features.payments.online.purchases import Purchases, RecordedPaymentResult, open_checkout_of
from veltrix.features.payments.online.records import PaymentRecord, RefundReason, Stage, payment_id
from veltrix.features.payments.online.refund_takeover import RefundTakeover
from veltrix.features.payments.online.refunds import OnlineRefundProcessor
from veltrix.features.payments.online.requested_polls import RequestedPolls
from veltrix.features.payments.online.senders import ProviderSenders
from veltrix.features.payments.online.shares import PaymentShare, payment_share_of
from veltrix.features.payments.online.step_inputs import NO_INPUTS, StepInputs, read_inputs
from veltrix.features.payments.online.test_mode_cleanup import TestModeCleanup
from veltrix.features.payments.online.test_mode_provider import TEST_MODE_PROVIDER
from veltrix.features.payments.online.throttle import Endpoint, ProviderThrottle
from veltrix.features.payments.online.unaccounted import UnaccountedStore
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.jobs.due_work import (
    DueWork,
    Retries,
    is_due_or_leased,
    lease_end_ms,
    was_claimed_within,
)
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.records.record_webhooks import RecordWebhooks
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.problems import Problem
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import OutcomeUnknown, PortError, Rejected, Unavailable
from veltrix.ports.payment_provider import ProviderPayment, ProviderPaymentState, RateLimit, TooManyRequests
from veltrix.ports.registration import Ports

_log = get_logger("registration")

_RETRY_DELAY_MS: Final = 2_000
_MAX_WAIT_S: Final = 2.0
"""How long a buyer's request may wait for the provider's rate limit. Beyond that, the payment is queued."""
_MIN_POLL_GAP_MS: Final = 5_000
_MIN_CHECKOUT_LIFETIME_MS: Final = 31 * 60_000
"""Stripe rejects a checkout that expires within 30 minutes. One minute is added as a margin."""
_TAKEOVER_ROUNDS: Final = 8
"""The most steps that `take_over` runs after a restore to match a payment's refunds with the provider's."""
_OPEN_COMMAND_TIMEOUT_MS: Final = 60_000
"""How long a new payment waits for its `OpenPayment` command to be accepted, before it is discarded."""
PAYER_TAKES_OVER_S: Final = 2.5
"""How long after a payment was claimed a waiting payer's request may take over its lease."""
_PAYER_POLL_S: Final = 0.25
"""How often a waiting payer's request reloads the payment."""
_PAYMENT_INPUTS_FRESH_S: Final = 1.0
"""How long after a payment was claimed its step may use already loaded data instead of reading it again."""

Submit = Callable[[OpenPayment], Awaitable[object]]
"""Sends the command that begins a payment, and may return its outcome. Raises `Problem` if it is refused."""


class OnlinePayments:
    """Begins payments, and works on those that are due."""

    def __init__(  # noqa: PLR0913, PLR0917 - it connects all parts of a payment
        self,
        ports: Ports,
        links: Links,
        event_cache: EventCache,
        records: RecordStore[PaymentRecord],
        accounts: AccountStore,
        purchases: Purchases,
        failures: FailedRefunds,
        test_cleanup: TestModeCleanup,
        payer_mails: PayerRefundMails,
        webhooks: RecordWebhooks,
        retries: Retries,
        rates: Mapping[str, RateLimit],
    ) -> None:
        self._rates = rates  # the rate limit of each provider
        self._ports = ports
        self._links = links
        self._webhooks = webhooks
        self._event_cache = event_cache
        self.records = records
        self.accounts = accounts
        self.purchases = purchases
        self.test_cleanup = test_cleanup
        self.failures = failures
        self._unaccounted = UnaccountedStore(ports.documents, ports.queries, links.signer, ports.entropy)
        submit, clock = purchases.submit, ports.clock
        takeover = RefundTakeover(ports.queries, clock, submit, self._unaccounted)
        self._validity = CheckoutValidity(clock, event_cache, accounts, purchases)
        self._disputes = Disputes(submit, webhooks)
        self.statements = ProviderStatements(
            ports, links.signer, event_cache, accounts, retries, self.wait_for_throttle
        )
        self.refunds = OnlineRefundProcessor(
            records, accounts, failures, takeover, submit, self.wait_for_throttle, clock, payer_mails
        )
        self.problems = PaymentProblemIndex(
            ports, links.signer, records, failures, self.refunds, purchases.submit
        )
        self._senders = ProviderSenders(ports, links.signer)
        self._throttles: dict[str, ProviderThrottle] = {}
        buyers_per_s = max(rate.buyers_per_s for rate in (RateLimit(), *rates.values()))
        self.work = DueWork(
            WorkKind.PAYMENT,
            records,
            self._step,
            retries,
            concurrency=round(buyers_per_s * limits.PROVIDER_STEP_S),
            failure_kind_of=_work_kind,
        )
        self.requested_polls = RequestedPolls(
            clock, self.work, self._throttle, self.advance, self.records.reload
        )

    async def begin(
        self,
        organizer: str,
        registration: Registration,
        language: str,
        submit: Submit,
        *,
        at_door: bool = False,
        on_page: bool = False,
    ) -> Record[PaymentRecord]:
        """Return the open checkout for the amount due, or create one. Raises `Problem`.

        With `at_door`, the payer may not see the registration. With `on_page`, the payer returns to our page
        in `language`, and, except at the door, pays for all occurrences of the booking.
        """
        find_unpaid = partial(self.purchases.registrations_to_pay, all_dates=on_page and not at_door)
        requested = registration
        unpaid = await find_unpaid(requested)
        checkout = open_checkout_of(unpaid[0])
        existing = None if checkout is None else await self.records.get(organizer, checkout.id)
        if existing is not None:
            existing = await self._expedite(existing)
            if await self.is_outdated(existing):  # the provider has not said whether it was paid
                raise Problem("unavailable").retry_after(limits.PROVIDER_RETRY_S)
            if existing.value.stage is not Stage.CLOSED and not existing.value.is_abandoned:
                return existing
            unpaid = await find_unpaid(await self._ports.queries.registration(requested.id) or requested)
        registration = unpaid[0]
        inputs = await read_inputs(self.accounts, self._ports.vault, organizer, registration)
        if (account := inputs.account) is None:
            raise Problem("no_payment_account")
        closes_ms = self._ports.clock.now_ms() + limits.PROVIDER_PAGE_MINUTES * 60_000
        payment = PaymentRecord(registration.id, account.provider, language, closes_ms, at_door=at_door)
        # The payer is the current holder: `person` is their hashed address.
        payment.payer, payment.person = registration.payload, registration.person
        payment.on_page = on_page
        payment.account = account.id
        if payment.is_test and not all(map(accepts_test_money, unpaid)):
            raise Problem(Refusal.PAYMENT_REFUSED)
        payment.orders = {booked.id: order_of(booked) for booked in unpaid}
        if on_page and not at_door and not is_incomplete(registration):
            payment.transferred = await self.purchases.transferred_due(registration)
            payment.orders |= dict.fromkeys(payment.transferred, order_of(registration))
        # An incomplete registration is held, and waits for the rest of its booking. Registrations that are
        # already confirmed get one joint mail about the payment.
        payment.one_mail = len(payment.orders) > 1 and not is_incomplete(registration)
        # `dates` stays empty only for the simple case: one checkout for just the requested registration.
        pays_only_requested = list(payment.orders) == [requested.id]
        if is_incomplete(registration) or not pays_only_requested:
            payment.dates = {booked.id: 0 for booked in unpaid}  # `_open` fills in the amounts
        is_lost = checkout is not None and existing is None  # the restored records are older than the log
        record_id = checkout.id if checkout and is_lost else payment_id(registration)
        now_ms = self._ports.clock.now_ms()
        record = self.records.new(
            organizer, record_id, payment, now_ms, event=registration.event, due_ms=lease_end_ms(now_ms)
        )
        return await self._start(record, submit, inputs)

    async def _start(
        self, record: Record[PaymentRecord], submit: Submit, inputs: StepInputs
    ) -> Record[PaymentRecord]:
        """Store a new payment under this request's lease, hold its registration, and open the checkout."""
        needs_command = not record.value.dates  # otherwise `_open` submits a command for each occurrence
        (is_owner,) = await self.records.add(record)
        if not is_owner:  # the request is a retry
            record = await self.records.reload(record)
            if claimed := await self._claim_for_payer(record):
                record, is_owner = claimed, True
        command = OpenPayment(record.value.registration, record.id, record.value.in_test_mode)
        try:
            inputs = inputs.after_opening(record.value, await submit(command) if needs_command else None)
        except Problem:  # unless a retry succeeds, `_open` deletes the record
            if is_owner:
                await self._retry_later(record)
            raise
        if is_owner:
            return await self._open_or_queue(record, inputs)
        return await self._expedite(record)

    async def set_return_url(self, record: Record[PaymentRecord], url: str) -> Record[PaymentRecord]:
        """Set the URL to which the payer is redirected after returning from the provider."""
        while record.value.return_url != url:
            changed = await self.records.change(record, replace(record.value, return_url=url))
            latest = changed or await self.records.get(record.document.organizer, record.id)
            if latest is None:  # it could not be opened
                break
            record = latest
        return record

    async def _expedite(self, record: Record[PaymentRecord]) -> Record[PaymentRecord]:
        """Advance the payment now, unless the provider is busy."""
        if record.value.stage is Stage.WAITING:
            return await self._await_checkout(record)
        self._throttle(record.document.organizer).dequeue(record.id)
        if await self.is_outdated(record):
            return await self.advance(record)
        return await self.requested_polls.poll(record)

    async def _await_checkout(self, record: Record[PaymentRecord]) -> Record[PaymentRecord]:
        """Wait for the owner of a payment to open the checkout, or open it if there is no owner.

        A waiting payer thus ends the backoff after an outage. A busy provider's queue is not bypassed.
        """
        for _ in range(round(PAYER_TAKES_OVER_S / _PAYER_POLL_S) + 1):
            if record.value.stage is not Stage.WAITING or self.is_provider_busy(record):
                break
            if claimed := await self._claim_for_payer(record):
                return await self._open_or_queue(claimed, NO_INPUTS)
            await asyncio.sleep(_PAYER_POLL_S)
            record = await self.records.reload(record)
        return record

    async def _claim_for_payer(self, record: Record[PaymentRecord]) -> Record[PaymentRecord] | None:
        """Claim a waiting payment, or return None if it was claimed recently or is no longer waiting."""
        has_owner = was_claimed_within(record, PAYER_TAKES_OVER_S, self._ports.clock.now_ms())
        if has_owner or record.value.stage is not Stage.WAITING:
            return None
        return await self.work.claim(record)

    async def _open_or_queue(
        self, leased: Record[PaymentRecord], inputs: StepInputs
    ) -> Record[PaymentRecord]:
        """Open the checkout now, or leave it to the workers if the provider is busy."""
        throttle = self._throttle(leased.document.organizer)
        if self.is_provider_busy(leased):
            throttle.enqueue(leased.id)
            return await self._store(leased, leased.value, leased.document.created_ms + _RETRY_DELAY_MS)
        with throttle.direct_checkout():
            return await self.advance(leased, inputs)

    def is_provider_busy(self, record: Record[PaymentRecord]) -> bool:
        throttle = self._throttle(record.document.organizer)
        return throttle.is_crowded or throttle.wait_s > _MAX_WAIT_S

    async def check_on_return(self, record: Record[PaymentRecord]) -> Record[PaymentRecord] | None:
        """Poll for a payer who returns from the checkout.

        If the rate limit prevents the first poll, that poll goes to the front of the queue, because a webhook
        may never come. Returns None if the order has the money, and a worker is about to store the payment.
        """
        polled = await self.requested_polls.poll_until_credited(record)
        if polled is None:
            return None
        record, now_ms = polled, self._ports.clock.now_ms()
        is_due = is_due_or_leased(record, now_ms)
        if record.value.stage is Stage.OPEN and not record.value.looked_ms and not is_due:
            record = await self._store(record, record.value, await self._front_of_queue_ms(now_ms) or now_ms)
            self.work.wake()
        return record

    async def find_open_checkout(
        self, organizer: str, registration: Registration
    ) -> Record[PaymentRecord] | None:
        """Return the open checkout of the registration's current holder, if any."""
        opened = open_checkout_of(registration)
        record = None if opened is None else await self.records.get(organizer, opened.id)
        if record is not None and record.value.stage is not Stage.WAITING:
            self._throttle(organizer).dequeue(record.id)
        return record if record is not None and record.value.belongs_to_current_holder(registration) else None

    async def is_outdated(self, record: Record[PaymentRecord]) -> bool:
        """Whether the checkout still has a `url` although it must no longer be paid."""
        payment = record.value
        return bool(payment.url) and not await self._validity.is_payable(
            record, await self.purchases.load_registrations(payment)
        )

    async def await_payable_checkout(
        self, organizer: str, registration: Registration
    ) -> Record[PaymentRecord] | None:
        """Return the checkout that the holder may pay, after waiting a few seconds for it to open."""
        record = await self.find_open_checkout(organizer, registration)
        # The registration does not name the checkout until `OpenPayment` is decided.
        record = record or await self.records.get(organizer, payment_id(registration))
        record = record and await self._await_checkout(record)
        return None if record is None or await self.is_outdated(record) else record

    def wait_s(self, record: Record[PaymentRecord]) -> float:
        """Estimate the seconds that a payment stays in the queue; 0 if it is waiting for a later retry."""
        is_queued = record.document.due_ms <= self._ports.clock.now_ms() + _RETRY_DELAY_MS
        if record.value.stage is not Stage.WAITING or not is_queued:
            return 0.0
        return self._throttle(record.document.organizer).enqueue(record.id)

    async def advance(
        self, record: Record[PaymentRecord], inputs: StepInputs = NO_INPUTS
    ) -> Record[PaymentRecord]:
        """Run the payment's next step, and return the updated record. `run` retries after an outage."""
        try:
            return await self._step(record, inputs)
        except OutcomeUnknown as error:
            _log.warning("payment_outcome_unknown", payment=record.id, error=str(error))
            return await self.records.reload(record)
        except Unavailable as error:
            _log.warning("payment_provider_unavailable", payment=record.id, error=str(error))
            return await self._retry_later(record)

    async def _retry_later(self, record: Record[PaymentRecord]) -> Record[PaymentRecord]:
        retry_ms = self._ports.clock.now_ms() + limits.PROVIDER_RETRY_S * 1000
        return await self._store(record, record.value, retry_ms)

    async def _step(
        self, record: Record[PaymentRecord], inputs: StepInputs = NO_INPUTS
    ) -> Record[PaymentRecord]:
        organizer, now_ms = record.document.organizer, self._ports.clock.now_ms()
        inputs = inputs if self._has_new_lease(record) else NO_INPUTS
        account = inputs.account or await self.accounts.current_account(organizer)
        if record.value.in_test_mode and (account is None or account.provider != TEST_MODE_PROVIDER):
            return await self.test_cleanup.delete(record)
        if account is None:
            return await self._store(record, record.value, now_ms + limits.DAY_MS)
        live_rate = None if account.test else self._rates.get(account.provider)
        reported_rate = self.accounts.providers[account.provider].reported_rate_limit(account.credentials)
        self._throttle(organizer).limit = reported_rate or live_rate or RateLimit()
        account = account.resolve(record.value.account_id)
        try:
            return await self._run_stage(record, account, inputs)
        except OutcomeUnknown:
            payment = deepcopy(record.value)
            payment.attempt += 1  # the request may have reached the provider
            await self._store(record, payment, self._ports.clock.now_ms() + _RETRY_DELAY_MS)
            raise
        except TooManyRequests as refusal:
            self._throttle(organizer).slow_down(refusal.retry_after_s)
            is_waiting = record.value.stage is Stage.WAITING  # a waiting payer keeps their queue position
            due_ms = (record.document.created_ms if is_waiting else now_ms) + _RETRY_DELAY_MS
            if record.value.has_unread_webhook:
                due_ms = await self._front_of_queue_ms(now_ms) or due_ms
            return await self._store(record, record.value, due_ms)
        except Rejected as error:  # permanent, if the organizer has replaced the account
            if record.value.is_awaited(now_ms):
                raise
            _log.warning("payment_not_read", payment=record.id, error=str(error))
            return await self._store(record, record.value, now_ms + limits.DAY_MS)

    async def _run_stage(
        self, record: Record[PaymentRecord], account: StoredProviderAccount, inputs: StepInputs
    ) -> Record[PaymentRecord]:
        payment, status = record.value, None
        # After a webhook the checkout is usually paid, so poll first and then load up-to-date registrations.
        if payment.has_unread_webhook:
            if (latest := await self._await_turn(record, Endpoint.STATUS)).value.stage is not Stage.OPEN:
                return latest
            provider = self.accounts.providers[payment.provider]
            status = await provider.look(account.credentials, payment.provider_id)
        registrations = [inputs.opened] if inputs.opened else await self.purchases.load_registrations(payment)
        if not registrations:
            return await self._store(record, payment, self._ports.clock.now_ms() + limits.DAY_MS)
        if payment.stage is Stage.WAITING:
            return await self._open(record, registrations, account, inputs)
        if payment.stage is Stage.OPEN:
            return await self._poll_open(record, registrations, account, status)
        if payment.stage is Stage.PAID:
            return await self._process_paid(record, registrations, account)
        return await self._store(record, payment, due_ms=0)

    async def _await_turn(self, record: Record[PaymentRecord], endpoint: Endpoint) -> Record[PaymentRecord]:
        """Wait until the provider takes another request, and return the payment as it is then."""
        await self._throttle(record.document.organizer).acquire(endpoint)
        return record if self._has_new_lease(record) else await self.records.reload(record)

    def _has_new_lease(self, record: Record[PaymentRecord]) -> bool:
        return was_claimed_within(record, _PAYMENT_INPUTS_FRESH_S, self._ports.clock.now_ms())

    async def _process_paid(
        self, record: Record[PaymentRecord], registrations: list[Registration], account: StoredProviderAccount
    ) -> Record[PaymentRecord]:
        now_ms = self._ports.clock.now_ms()
        record = await self._poll_paid(record, account)
        registrations += await self.purchases.load_transferred(record.value)
        shares = await self.failures.shares.find_all(record.id, registrations, record.value.versions)
        if record.value.needs_reversal:
            await reverse_test_payment(record, shares, self.purchases, self.statements)
            return await self._store(record, replace(record.value, needs_reversal=False), now_ms)
        if (payment := await self._disputes.process(record, shares)) != record.value:
            return await self._store(record, payment, now_ms)
        if (payment := await announce_failures(self._webhooks, self._links, record, shares)) != record.value:
            record = await self._store(record, payment, record.document.due_ms)
        record, is_complete = await self.refunds.advance(record, shares, account)
        record = await self.problems.update(record)
        return await self.refunds.schedule_poll(record) if is_complete else record

    async def take_over(self, record: Record[PaymentRecord]) -> Record[PaymentRecord]:
        """Record a paid payment's money and refunds, only reading from the provider.

        Repeat this until the payment is paid and has no unread refunds. Other work is left due.
        """
        account = await self.accounts.current_account(record.document.organizer)
        if account is None:
            raise Problem("no_payment_account")
        account = account.resolve(record.value.account_id)
        await self._throttle(record.document.organizer).acquire(Endpoint.STATUS)
        provider = self.accounts.providers[record.value.provider]
        status = await provider.look(account.credentials, record.value.provider_id)
        if record.value.stage is Stage.OPEN and status.state is ProviderPaymentState.PAID:
            record = await self._mark_paid(
                record, await self.purchases.load_registrations(record.value), status, is_recovered=True
            )
        if record.value.stage is not Stage.PAID:
            return record
        payment, now_ms = deepcopy(record.value), self._ports.clock.now_ms()
        payment.update_from(status, now_ms)
        payment.refunds_unread = True
        if (marked := await self.records.change(record, payment, due_ms=now_ms)) is None:
            raise Problem("unavailable").retry_after(1)
        record = marked
        for _ in range(_TAKEOVER_ROUNDS):
            await self._ports.queries.sync_reads()  # the next reads must include the commands decided so far
            record, _ = await self.refunds.advance(
                record, await self.holdings_of(record), account, may_send=False
            )
            if not record.value.refunds_unread:
                break
        return await self.problems.update(record)

    async def holdings_of(self, record: Record[PaymentRecord]) -> dict[str, PaymentShare]:
        """Return the payment's share in each registration that has its money, by registration id."""
        bought = [
            *await self.purchases.load_registrations(record.value),
            *await self.purchases.load_transferred(record.value),
        ]
        return await self.failures.shares.find_all(record.id, bought, record.value.versions)

    async def poll_soon(self, organizer: str, registration: Registration) -> None:
        """Queue a poll for a returning payer in case the webhook is lost, unless the provider is busy."""
        record = await self.find_open_checkout(organizer, registration)
        now_ms = self._ports.clock.now_ms()
        if record is None or record.value.stage is not Stage.OPEN:
            return
        quiet_ms = now_ms - max(record.value.looked_ms, record.document.created_ms)
        is_due = is_due_or_leased(record, now_ms)
        if quiet_ms >= _MIN_POLL_GAP_MS and not is_due and self._throttle(organizer).wait_s <= _MAX_WAIT_S:
            await self.records.change(record, record.value, due_ms=now_ms)
            self.work.wake()

    async def note_webhook(self, organizer: str, payment: str, inputs: StepInputs = NO_INPUTS) -> None:
        """Have a payment polled, because its provider has reported a change."""
        now_ms = self._ports.clock.now_ms()
        while (record := await self.records.get(organizer, payment)) is not None:
            # Anybody can repeat an unsigned webhook, so only the first one gives priority.
            is_urgent = record.value.stage is Stage.OPEN and not record.value.had_webhook
            record.value.looked_ms = 0  # forgetting the last poll makes the next step poll again
            record.value.had_webhook = True
            if not is_urgent:
                due_ms = self._due_after_webhook(record, now_ms)
            elif await self.work.start_now(record, partial(self._step, inputs=inputs)):
                return  # this process polls at once, without queueing the payment
            else:
                due_ms = await self._front_of_queue_ms(now_ms) or now_ms
            if await self.records.change(record, record.value, due_ms=due_ms) is not None:
                break  # otherwise a worker has just stored it, perhaps before this change
        if record is None:  # a restore may have lost the payment
            await self._unaccounted.compare_again(organizer, now_ms)
        self.work.wake()

    async def _front_of_queue_ms(self, now_ms: int) -> int | None:
        """Return a due time just ahead of all due work, or None if no work is due.

        A much earlier time would make the queue look stalled.
        """
        due_records = await self.records.due(now_ms, limit=1)
        if not due_records:
            return None
        first = due_records[0]
        if first.value.has_unread_webhook:  # it is equally urgent, so share its place
            return first.document.due_ms
        return first.document.due_ms - 1

    def _due_after_webhook(self, record: Record[PaymentRecord], now_ms: int) -> int:
        """Return when to poll after a webhook. Under load, paid payments wait for new checkouts."""
        if record.value.stage is Stage.OPEN:
            return min(now_ms, record.document.due_ms or now_ms)
        wait_s = self._throttle(record.document.organizer).wait_s
        if record.value.stage is not Stage.PAID or wait_s <= _MAX_WAIT_S:
            return now_ms
        after_rush_ms = now_ms + round(wait_s * 1000)
        return min(after_rush_ms, record.document.due_ms or after_rush_ms)

    async def lacks_webhook(self, account: StoredProviderAccount, record: Record[PaymentRecord]) -> bool:
        """Whether a recent checkout was paid at the provider, and no webhook about it was accepted."""
        payment = record.value
        is_old = self._ports.clock.now_ms() > payment.closes_ms + limits.DAY_MS
        if payment.had_webhook or is_old or not payment.provider_id:
            return False
        if account.resolve(payment.account_id).id != account.id:
            return False
        if payment.stage is not Stage.OPEN:
            return payment.stage is Stage.PAID
        await self._throttle(record.document.organizer).acquire(Endpoint.STATUS)
        try:
            status = await self.accounts.providers[payment.provider].look(
                account.credentials, payment.provider_id
            )
        except PortError:  # the provider repeats a refused webhook
            return False
        return status.state is ProviderPaymentState.PAID

    async def run(self) -> None:
        """Work on payments that are due, until cancelled."""
        await self.work.run_overlapping()

    async def _awaits_open_command(self, record: Record[PaymentRecord]) -> bool:
        """Whether `OpenPayment` may still be accepted: it is recent, or processing has not reached it."""
        deadline_ms = record.document.created_ms + _OPEN_COMMAND_TIMEOUT_MS
        if self._ports.clock.now_ms() < deadline_ms:
            return True
        head = await self._ports.queries.head(partition_of(record.document.event))
        if head is None or head.log_time_ms >= deadline_ms:
            return False
        _, end_offset = await self._ports.log.bounds(head.partition)
        return head.next_offset < end_offset

    async def _open(
        self,
        record: Record[PaymentRecord],
        registrations: Sequence[Registration],
        account: StoredProviderAccount,
        inputs: StepInputs,
    ) -> Record[PaymentRecord]:
        """Open the checkout at the provider, once the registrations are held for this payment."""
        if record.value.problem:  # the provider refused to open it, and closing it timed out
            return await self._close(record, record.value.problem)
        now_ms = self._ports.clock.now_ms()
        held = await self.purchases.hold(record, registrations)
        if not held:  # None: a command is pending. Empty: a registration is not held for this payment.
            if held is None or (not record.value.dates and await self._awaits_open_command(record)):
                return await self._store(record, record.value, now_ms + _RETRY_DELAY_MS)
            record = await self._close(record)
            if record.value.stage is Stage.CLOSED:  # the next attempt may reuse the id
                await self.records.remove(record.document.organizer, record.id)
            return record
        if not await self._validity.is_payable(record, held, is_just_opened=inputs.opened is not None):
            return await self._close(record)  # the order changed while it was queued
        payment = replace(record.value)  # a shallow copy
        if payment.closes_ms < now_ms + _MIN_CHECKOUT_LIFETIME_MS:
            payment.closes_ms = now_ms + limits.PROVIDER_PAGE_MINUTES * 60_000
            payment.attempt += 1
            record = await self._store(record, payment, record.document.due_ms)
        amounts = {
            registration.id: opened.amount_minor
            for registration in held
            if (opened := open_checkout_of(registration)) is not None
        }
        payment.amount_minor = sum(amounts.values()) + sum(payment.transferred.values())
        payment.currency = held[0].currency
        payment.dates = amounts if payment.dates else {}
        event = (await self._event_cache.find(record.document.event)).event
        email = inputs.email or await contact_email(self._ports.vault, held[0])
        request = checkout_request(self._links, record.id, payment, event, held[0], email)
        latest = await self._await_turn(record, Endpoint.CHECKOUT)
        self._throttle(record.document.organizer).dequeue(record.id)
        if latest.value.stage is not Stage.WAITING or latest.document.due_ms > record.document.due_ms:
            return latest  # another owner has claimed the payment
        try:
            checkout = await self.accounts.providers[payment.provider].open(account.credentials, request)
        except Rejected as error:
            _log.warning("payment_not_opened", payment=record.id, error=str(error))
            return await self._close(record, problem=str(error))
        payment.account = account.id
        payment.stage, payment.provider_id, payment.url = Stage.OPEN, checkout.id, checkout.url
        due_ms = next_poll_ms(record, held, self._ports.clock.now_ms())
        stored = await self._store(record, payment, due_ms)
        if stored.value == record.value:  # the lease expired during a slow call, but the checkout is valid
            return await self._store(stored, payment, due_ms)
        return stored

    async def _poll_open(
        self,
        record: Record[PaymentRecord],
        registrations: list[Registration],
        account: StoredProviderAccount,
        status: ProviderPayment | None,
    ) -> Record[PaymentRecord]:
        """Poll an open checkout unless its `status` is known, or close it if it must no longer be paid.

        If the provider cannot close it, it is abandoned: its hold can end, another checkout can begin, and
        money that still arrives is a late payment.
        """
        payment = replace(record.value)
        provider = self.accounts.providers[payment.provider]
        is_open = not payment.is_abandoned and (status is None or status.state is ProviderPaymentState.OPEN)
        must_close = is_open and not await self._validity.is_payable(record, registrations)
        if status is None or must_close:
            if (latest := await self._await_turn(record, Endpoint.STATUS)).value.stage is not Stage.OPEN:
                return latest
            ask = provider.close if must_close else provider.look
            status = await ask(account.credentials, payment.provider_id)
            if status.state is ProviderPaymentState.PAID:
                registrations = await self.purchases.load_registrations(payment) or registrations
        if status.state is ProviderPaymentState.PAID:
            # Test money is ignored once the organizer has a live key, unless it is already recorded.
            is_recorded_test = any(_lists_test_payment(order, record.id) for order in registrations)
            if not is_recorded_test and await self._validity.is_obsolete_test(record):
                return await self._close(record)
            return await self._mark_paid(record, registrations, status)
        if status.state is ProviderPaymentState.CLOSED:
            return await self._close(record)
        payment.looked_ms = self._ports.clock.now_ms()
        if must_close:
            if not await self.purchases.record_closed(record):
                return await self._store(record, payment, payment.looked_ms + _RETRY_DELAY_MS)
            payment.is_abandoned, payment.url = True, ""
        return await self._store(
            record,
            payment,
            next_poll_ms(record, [] if payment.is_abandoned else registrations, payment.looked_ms),
        )

    async def _poll_paid(
        self, record: Record[PaymentRecord], account: StoredProviderAccount
    ) -> Record[PaymentRecord]:
        """Poll a paid payment for its fee, refunds and disputes, which may all come later."""
        now_ms, payment = self._ports.clock.now_ms(), deepcopy(record.value)
        if now_ms < payment.looked_ms + limits.DAY_MS:
            return record
        await self._throttle(record.document.organizer).acquire(Endpoint.STATUS)
        try:
            status = await self.accounts.providers[payment.provider].look(
                account.credentials, payment.provider_id
            )
        except Rejected as error:  # such as with the key of another account
            _log.warning("payment_not_read", payment=record.id, error=str(error))
            payment.set_mode(is_test=payment.has_test_id or None)
        else:
            payment.update_from(status, now_ms)
            await self.statements.add_payment(record, status)
        payment.looked_ms = now_ms
        return await self._store(record, payment, now_ms)

    async def _mark_paid(
        self,
        record: Record[PaymentRecord],
        registrations: Sequence[Registration],
        status: ProviderPayment,
        *,
        is_recovered: bool = False,
    ) -> Record[PaymentRecord]:
        """Record the money, and request a refund of any late part. The payment stays due if work remains."""
        recorded = await self.purchases.record_paid(
            record, registrations, status.paid_minor, is_recovered=is_recovered
        )
        if recorded is None:
            return await self._store(record, record.value, self._ports.clock.now_ms() + _RETRY_DELAY_MS)
        await self.statements.add_payment(record, status)
        read_version = record.document.version
        while True:
            payment = await self._as_paid(record, status, recorded)
            if record.document.version != read_version:  # a webhook may have news that `status` lacks
                payment.looked_ms = 0
            due_ms = payment.paid_ms
            has_no_further_work = (
                payment.is_settled
                and not record.value.versions  # no earlier command has changed a registration for the payment
                and all(result.only_pays_tickets(record.id) for result in recorded)
            )
            if has_no_further_work:
                due_ms = self.refunds.next_poll_ms(Record(payment, record.document))
            changed = await self.records.change(record, payment, due_ms=due_ms)
            if changed is not None:
                return changed
            latest = await self.records.get(record.document.organizer, record.id)
            if latest is None or latest.value.stage is not Stage.OPEN:
                return latest or record
            record = latest  # the provider's webhook came at the same moment

    async def _as_paid(
        self,
        record: Record[PaymentRecord],
        status: ProviderPayment,
        recorded: Sequence[RecordedPaymentResult],
    ) -> PaymentRecord:
        """Return a copy of the payment marked as paid, with any immediate refunds."""
        now_ms, payment = self._ports.clock.now_ms(), deepcopy(record.value)
        payment.stage, payment.url, payment.paid_ms = Stage.PAID, "", now_ms
        payment.amount_minor, payment.reference = status.paid_minor, status.reference
        payment.update_from(status, now_ms)
        late_shares = list[tuple[PaymentShare, int]]()
        for registration, amount_minor, decided in recorded:
            updated = payment.note_decision(decided)
            if payment.is_test and updated is not None and not _lists_test_payment(updated, record.id):
                payment.needs_reversal = True  # the event's rules version recorded it as real money
            if not decided.is_accepted:
                _log.error("payment_not_recorded", payment=record.id, reason=decided.decision.detail)
                refund = self.refunds.add(
                    payment, record.id, amount_minor, RefundReason.TOO_LATE, registration
                )
                refund.recorded = False
            elif updated is not None:
                for share in await self._shares_after_payment(record.id, updated):
                    registration_id = share.registration.id
                    requested = [other for other in payment.refunds if other.registration == registration_id]
                    late_minor = share.too_late_minor - sum(refund.amount_minor for refund in requested)
                    if share.is_inactive and late_minor > 0:  # the organizer may have refunded it
                        late_shares.append((share, late_minor))
        self.refunds.add_late(payment, record.id, late_shares)
        return payment

    async def _shares_after_payment(self, payment_id: str, registration: Registration) -> list[PaymentShare]:
        """Return the shares for which a payment may be too late.

        If the event is cancelled, these include the registrations to which tickets were transferred.
        """
        event = (await self._event_cache.latest(registration.event)).event
        if event.status is not EventStatus.CANCELLED:
            return [payment_share_of(event, registration, payment_id)]
        return list((await self.failures.shares.find_all(payment_id, [registration], ())).values())

    async def _close(self, record: Record[PaymentRecord], problem: str = "") -> Record[PaymentRecord]:
        """Record that the checkout is closed."""
        now_ms, payment = self._ports.clock.now_ms(), deepcopy(record.value)
        payment.problem = problem
        if not (payment.is_abandoned or await self.purchases.record_closed(record)):
            return await self._store(record, payment, now_ms + _RETRY_DELAY_MS)
        payment.stage, payment.url = Stage.CLOSED, ""
        expires_ms = now_ms + limits.PAYMENT_CLOSED_KEPT_DAYS * limits.DAY_MS
        changed = await self.records.change(record, payment, due_ms=0, expires_ms=expires_ms)
        return changed or await self.records.reload(record)

    async def _store(
        self, record: Record[PaymentRecord], payment: PaymentRecord, due_ms: int
    ) -> Record[PaymentRecord]:
        """Store a change, and return the new record, or the latest one after a concurrent change."""
        return await self.records.change(record, payment, due_ms=due_ms) or await self.records.reload(record)

    async def wait_for_throttle(self, organizer: str) -> None:
        """Wait until the organizer's provider takes another request."""
        await self._throttle(organizer).acquire(Endpoint.OTHER)

    def _throttle(self, organizer: str) -> ProviderThrottle:
        if organizer not in self._throttles:
            self._throttles[organizer] = ProviderThrottle(
                self._ports.clock, partial(self._senders.claim_share, organizer)
            )
        throttle = self._throttles[organizer]
        # A new payment becomes due `_RETRY_DELAY_MS` after it joins the queue.
        throttle.forget_until(self.work.caught_up_ms - _RETRY_DELAY_MS)
        return throttle


def _lists_test_payment(registration: Registration, payment: str) -> bool:
    """Whether the registration has recorded the payment with this id as a test."""
    return registration.account is not UNSET and payment in registration.account.test_payments


def _work_kind(payment: PaymentRecord) -> WorkKind:
    return WorkKind.REFUND if payment.refunds else WorkKind.PAYMENT
