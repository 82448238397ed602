"""Recovers ("takes over") the online payments that were lost when a database backup was restored.

Suppose the backup is from 10:00 and Ada paid at 10:05. The provider has her money, but we have no record of
it. A comparison pages through the provider's payments and finds hers. Its return URL, to which her browser
was sent after paying, has a signed link to her registration. If that registration awaits this amount, the
payment is recorded again. Otherwise it is listed as unaccounted, for the organizer to settle.

A comparison is stored as scheduled work, so it resumes after an outage. It changes nothing at the provider.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from veltrix.domain import limits
from veltrix.domain.accounts.amounts import take_in_order
from veltrix.domain.credentials import Signer
from veltrix.domain.money.bookings import is_incomplete
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import Registration, RegistrationStatus
from veltrix.features.payments.online.accounts import StoredProviderAccount
from veltrix.features.payments.online.lifecycle import OnlinePayments
from veltrix.features.payments.online.purchases import open_checkout_of
from veltrix.features.payments.online.records import PAYMENT_ID_PREFIX, PaymentRecord, Stage
from veltrix.features.payments.online.test_mode_provider import TEST_MODE_PROVIDER
from veltrix.features.payments.online.unaccounted import (
    Comparison,
    Unaccounted,
    UnaccountedKind,
    UnaccountedState,
    UnaccountedStore,
    derived_id,
    find_payment_record,
)
from veltrix.features.payments.sales_pauses import SalesPauses
from veltrix.features.registrations.booked_occurrences import BookedOccurrence
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.records.store import Record
from veltrix.foundation.web.links import HOLDER_VERSIONS_TRIED
from veltrix.foundation.web.problems import Problem
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError, Rejected
from veltrix.ports.payment_books import KnownPayment
from veltrix.ports.registration import Ports

_log = get_logger("registration")

_COMPARISON_REPEAT_MIN_S: Final = 300
"""The shortest pause before a complete comparison is repeated. The pause doubles as time passes."""

_RETURN_URL: Final = re.compile(r"/(r|pay)/([^/]+)/paid(?:\?lang=([\w-]+))?(?:[?&]payment=\w+)?$")
"""The pattern of a return URL.

Its groups are the page (`pay` at the door), the signed link and the language.
"""
_MAX_CHECKOUT_LIFETIME_MS: Final = 15 * limits.DAY_MS
"""How long a bank transfer at Mollie stays payable. Cards and wallets take at most three days."""


class CheckoutOrigin(NamedTuple):
    """The payer who began a checkout, as identified by its return URL."""

    registration: str
    holder: int
    """The registration's holder version at that time, a counter that rises with each ticket transfer."""
    at_door: bool = False
    language: str = ""
    """The language of our page on which the checkout began. Empty if it began elsewhere."""


class PaymentTakeover:
    """Runs the comparisons.

    `counts` has this process's totals, under the keys `payments` (compared), `payments_taken_over` and
    `refunds_taken_over`.
    """

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        payments: OnlinePayments,
        pauses: SalesPauses,
        store: UnaccountedStore,
        retries: Retries,
    ) -> None:
        self._queries = ports.queries
        self._clock = ports.clock
        self._signer = signer
        self._payments = payments
        self._pauses = pauses
        self._store = store
        self.counts = Counter[str]()
        self.work = DueWork(WorkKind.COMPARISON, store.comparisons, self.compare_page, retries)

    async def request(self) -> None:
        """Schedule a full comparison of every organizer's accounts."""
        now_ms = self._clock.now_ms()
        comparisons = self._store.comparisons
        # Cover the period in which payments are still tracked, up to a minute after the restore.
        since_ms = now_ms - limits.PAYMENT_FOLLOWED_DAYS * limits.DAY_MS
        comparison = Comparison(since_ms, until_ms=now_ms + limits.COMPARED_LATER_MS)
        # Account records are always due, so this query lists the accounts of all organizers.
        for account in await self._payments.accounts.records.due(now_ms, limits.ORGANIZERS_CHECKED_MAX):
            organizer = account.document.organizer
            for account_id in sorted(account.value.by_id.keys() - {TEST_MODE_PROVIDER}):
                await comparisons.update(organizer, account_id, lambda _: comparison, now_ms, due_ms=now_ms)

    async def compare_page(self, record: Record[Comparison]) -> Record[Comparison] | None:
        """Compare the next page of payments.

        Returns the saved progress, or None when the comparison has ended.
        """
        organizer = record.document.organizer
        comparison = record.value
        account = await self._payments.accounts.current_account(organizer)
        # `record.id` names the provider account to compare, which `resolve` finds among the organizer's
        # current and earlier accounts. Stop if the organizer has no account at that provider any more.
        if account is None or not account.accounts_at(account.resolve(record.id).provider):
            return await self._end(record)
        try:
            next_cursor = await self._compare(organizer, account.resolve(record.id), comparison)
        except (PortError, Problem) as error:
            if isinstance(error, Rejected) and account.resolve(record.id) is not account:
                return await self._end(record)  # the organizer has left this provider, and closed the account
            if str(error) != comparison.problem:
                failed = replace(comparison, problem=str(error))
                await self._store.comparisons.change(record, failed, due_ms=self._clock.now_ms())
            raise
        now_ms = due_ms = self._clock.now_ms()
        comparison = replace(comparison, after=next_cursor, problem="")
        if not next_cursor:
            # `until_ms` is about the time of the restore. Finish once all checkouts from then have expired.
            if now_ms > comparison.until_ms + _MAX_CHECKOUT_LIFETIME_MS:
                return await self._end(record)
            # Checkouts that were open at the restore may still be paid, so repeat at growing intervals.
            comparison.is_complete = True
            comparison.since_ms = comparison.until_ms - _MAX_CHECKOUT_LIFETIME_MS
            due_ms += max(_COMPARISON_REPEAT_MIN_S * 1000, now_ms - comparison.until_ms)
        return await self._store.comparisons.change(record, comparison, due_ms=due_ms) or record

    async def assign_to_registration(
        self,
        organizer: str,
        account: StoredProviderAccount,
        provider_payment: KnownPayment,
        origin: CheckoutOrigin,
    ) -> None:
        """Record a provider's payment for the registration in `origin`.

        Raises `Problem` if a retry is needed.
        """
        record = await find_payment_record(self._payments.records, organizer, provider_payment)
        if record is None:
            registration = await self._queries.registration(origin.registration)
            assert registration is not None, "registrations are never deleted"
            occurrences = await self._occurrences(registration)
            record = await self._new_record(organizer, account, provider_payment, origin, occurrences)
        with suppress(Problem):  # a worker has been faster, and takes over the refunds
            await self._take_over(record)
        latest = await self._payments.records.get(organizer, record.id)
        if latest is None or latest.value.stage is not Stage.PAID:
            raise Problem("unavailable").retry_after(1)

    async def booking_due_minor(self, registration: Registration) -> int:
        """Return the amount that the registration and the rest of its booking still have to pay."""
        return sum(map(_due_minor, await self._occurrences(registration)))

    async def _end(self, record: Record[Comparison]) -> Record[Comparison] | None:
        await self._store.comparisons.remove(record.document.organizer, record.id)
        return None

    async def _compare(self, organizer: str, account: StoredProviderAccount, comparison: Comparison) -> str:
        """Import what is missing from one page of payments, and return the next cursor ("" at the end)."""
        provider = self._payments.accounts.providers[account.provider]
        await self._payments.wait_for_throttle(organizer)
        page = await provider.payments(
            account.credentials, comparison.since_ms, comparison.until_ms, comparison.after
        )
        for provider_payment in page.items:
            if not provider_payment.payment.startswith(PAYMENT_ID_PREFIX):
                continue  # another shop uses the same provider account
            record = await find_payment_record(self._payments.records, organizer, provider_payment)
            if record is None:
                await self._import_unknown_payment(
                    organizer, account, provider_payment, is_late=comparison.is_complete
                )
            elif await self._differs(record, provider_payment):
                await self._take_over(record)
            self.counts["payments"] += 1
        return page.after

    async def _differs(self, record: Record[PaymentRecord], provider_payment: KnownPayment) -> bool:
        """Whether the record may be behind the provider, or a registration has a refund owed or under way."""
        payment = record.value
        if (
            payment.stage is not Stage.PAID
            or provider_payment.disputed
            or payment.disputed
            or payment.refunds_unread
        ):
            return True
        if provider_payment.refunded_minor != payment.accepted_minor:
            return True
        shares = await self._payments.holdings_of(record)
        return any(share.line.owed_minor or share.line.sending_minor for share in shares.values())

    async def _take_over(self, record: Record[PaymentRecord]) -> None:
        updated = (await self._payments.take_over(record)).value
        if updated.stage is not Stage.PAID or updated.refunds_unread:
            raise Problem("unavailable").retry_after(1)
        was_paid_before = record.value.stage is Stage.PAID
        self.counts["payments_taken_over"] += 0 if was_paid_before else 1
        self.counts["refunds_taken_over"] += len(_refund_ids(updated) - _refund_ids(record.value))

    async def _import_unknown_payment(
        self, organizer: str, account: StoredProviderAccount, provider_payment: KnownPayment, *, is_late: bool
    ) -> None:
        """Import a payment that has no record if its registration expects it, or else list it as unaccounted.

        `is_late` means that the payment was found after the first complete comparison.
        """
        origin = _origin(self._signer, provider_payment.return_url)
        if origin is None and provider_payment.return_url:
            return  # it belongs to another installation
        if await self._store.get(organizer, derived_id(provider_payment.id)):
            return  # it is already listed as unaccounted
        registration = None if origin is None else await self._queries.registration(origin.registration)
        if origin is not None and registration is not None:
            occurrences = await self._occurrences(registration)
            if occurrences[0].event.organizer != organizer:
                return  # another organizer uses the same provider account
            if await self._is_expected(provider_payment, origin, occurrences):
                await self._take_over(
                    await self._new_record(organizer, account, provider_payment, origin, occurrences)
                )
                return
        now_ms = self._clock.now_ms()
        amount = (provider_payment.paid_minor, provider_payment.currency)
        unaccounted = Unaccounted(
            UnaccountedKind.UNKNOWN_PAYMENT,
            provider_payment.payment,
            account.provider,
            provider_payment.id,
            *amount,
            provider_payment.at_ms,
        )
        unaccounted.listed = provider_payment
        unaccounted.registration = "" if registration is None else registration.id
        unaccounted.reference, unaccounted.account = provider_payment.reference, account.id
        unaccounted.book("payment", provider_payment.paid_minor, now_ms)
        unaccounted.book("refund", -(provider_payment.refunded_minor or 0), now_ms)
        if not unaccounted.left_minor:
            unaccounted.state = UnaccountedState.REFUNDED
        _log.warning("payment_unaccounted", payment=provider_payment.payment)
        event = "" if registration is None else registration.event
        if is_late and unaccounted.state is UnaccountedState.OPEN:
            # Pause sales, because the payer's seats may otherwise be sold again. Do it before storing the
            # item, since a retry skips stored items.
            await self._pauses.pause_for(organizer, provider_payment, event)
        needs_poll = provider_payment.refunded_minor is None or provider_payment.disputed
        await self._store.add(organizer, provider_payment.id, unaccounted, now_ms, event, is_due=needs_poll)

    async def _occurrences(self, registration: Registration) -> list[BookedOccurrence]:
        """Return the occurrences of the registration's booking, with its own occurrence first."""
        occurrences = await self._payments.purchases.bookings.occurrences_of(registration)
        return sorted(occurrences, key=lambda occurrence: occurrence.registration.id != registration.id)

    async def _is_expected(
        self, provider_payment: KnownPayment, origin: CheckoutOrigin, occurrences: Sequence[BookedOccurrence]
    ) -> bool:
        """Whether a registration already knows the payment, or awaits exactly this amount from this payer."""
        if _logged_shares(provider_payment.payment, occurrences):
            return True
        registration = occurrences[0].registration
        if (
            registration.holder != origin.holder
            or provider_payment.refunded_minor == provider_payment.paid_minor
        ):
            return False
        amounts_due = [_due_minor(occurrence) for occurrence in occurrences]
        transferred_minor = sum((await self._payments.purchases.transferred_due(registration)).values())
        # A checkout covers this occurrence, the whole booking, or also the tickets the buyer transferred.
        expected_amounts = amounts_due[0], sum(amounts_due), sum(amounts_due) + transferred_minor
        return (
            provider_payment.currency == registration.currency
            and provider_payment.paid_minor in expected_amounts
        )

    async def _new_record(
        self,
        organizer: str,
        account: StoredProviderAccount,
        provider_payment: KnownPayment,
        origin: CheckoutOrigin,
        occurrences: Sequence[BookedOccurrence],
    ) -> Record[PaymentRecord]:
        """Store the payment as an open checkout. It keeps its id, unless another checkout uses that."""
        registration, records = occurrences[0].registration, self._payments.records
        record_id, existing = provider_payment.payment, await records.get(organizer, provider_payment.payment)
        # Ids derive from the registration's version, so a checkout begun since the restore may have this id.
        is_recorded = any(_arrived_minor(record_id, occurrence) for occurrence in occurrences)
        if existing is not None and _keeps_its_id(existing.value, registration, is_recorded=is_recorded):
            record_id, existing = derived_id(provider_payment.id), None
        amounts_due = [(occurrence.registration.id, _due_minor(occurrence)) for occurrence in occurrences]
        shares = _logged_shares(record_id, occurrences)  # the restored log may lack some shares
        unlogged = [(booked_id, due) for booked_id, due in amounts_due if booked_id not in shares]
        unassigned_minor = max(0, provider_payment.paid_minor - sum(shares.values()))
        shares |= dict(take_in_order(unassigned_minor, unlogged))
        language = origin.language or occurrences[0].event.spec.title.default
        payment = PaymentRecord(
            registration.id,
            account.provider,
            language,
            closes_ms=0,
            stage=Stage.OPEN,
            amount_minor=provider_payment.paid_minor,
            currency=provider_payment.currency,
        )
        payment.account = account.id
        payment.provider_id = provider_payment.id
        payment.at_door, payment.on_page = origin.at_door, bool(origin.language)
        if registration.holder == origin.holder:
            payment.payer, payment.person = registration.payload, registration.person
        pays_other_dates = bool(shares.keys() - {registration.id})
        if registration.booking is not UNSET and (pays_other_dates or is_incomplete(registration)):
            payment.dates = {registration.id: 0} | shares
        paid_for = [
            booked for booked, _ in occurrences if booked.id == registration.id or booked.id in payment.dates
        ]
        payment.orders = {booked.id: order_of(booked) for booked in paid_for}
        due_ms = self._clock.now_ms() + round(limits.WORK_LEASE_S * 1000)
        await records.put(
            organizer,
            record_id,
            existing,
            payment,
            provider_payment.at_ms,
            event=registration.event,
            due_ms=due_ms,
            expires_ms=0,
        )
        if (record := await find_payment_record(records, organizer, provider_payment)) is None:
            raise Problem("unavailable").retry_after(1)
        return record


def _origin(signer: Signer, return_url: str) -> CheckoutOrigin | None:
    """Identify the payer from a return URL. Returns None unless this deployment signed its link."""
    if (match := _RETURN_URL.search(return_url)) is None:
        return None
    page, token, language = match.groups()
    at_door = page == "pay"
    link = signer.read_payer(token) if at_door else signer.read_link(token)
    is_valid = signer.verify_payer if at_door else signer.verify_link
    # The signature covers the holder version, which the URL does not contain, so try each.
    for holder in range(1, HOLDER_VERSIONS_TRIED + 1):
        if link is not None and is_valid(link, holder):
            return CheckoutOrigin(link.registration, holder, at_door, language or "")
    return None


def _keeps_its_id(existing: PaymentRecord, registration: Registration, *, is_recorded: bool) -> bool:
    """Whether a stored checkout keeps its id, instead of being overwritten by the registration's lost one.

    `is_recorded` means that the booking has already received money under this id.
    """
    return (
        existing.registration != registration.id
        or existing.stage is Stage.PAID
        or (existing.stage is Stage.OPEN and not is_recorded)
    )


def _arrived_minor(payment_id: str, occurrence: BookedOccurrence) -> int | None:
    """Return how much of this payment the registration has received, or None if it has no trace of it."""
    arrivals = [paid.arrived_minor for paid in occurrence.statement.arrivals if paid.id == payment_id]
    return sum(arrivals) if arrivals else None


def _logged_shares(payment_id: str, occurrences: Sequence[BookedOccurrence]) -> dict[str, int]:
    """Return the payment's share in each registration that has received its money or has its checkout
    open.
    """
    shares = {}
    for occurrence in occurrences:
        registration = occurrence.registration
        checkout = open_checkout_of(occurrence.registration)
        if (arrived_minor := _arrived_minor(payment_id, occurrence)) is not None:
            shares[registration.id] = arrived_minor
        elif checkout is not None and checkout.id == payment_id:
            shares[registration.id] = checkout.amount_minor
    return shares


def _due_minor(occurrence: BookedOccurrence) -> int:
    """Return the amount due. For an expired hold, that is its unpaid price, as for any late payment."""
    registration, statement = occurrence.registration, occurrence.statement
    if registration.status is RegistrationStatus.EXPIRED:
        return max(
            0,
            sum(ticket.price_minor for ticket in registration.priced_units()) - statement.paid_minor,
        )
    return statement.due_minor


def _refund_ids(payment: PaymentRecord) -> set[str]:
    return {refund.provider_id for refund in payment.refunds if refund.provider_id}
