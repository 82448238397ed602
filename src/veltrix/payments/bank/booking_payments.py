"""Splits a bank transfer among the registrations of a booking (several occurrences booked at once). The
payment reference names one registration, but the amount covers all of them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import accumulate, combinations
from typing import Final

from veltrix.commands.booked_occurrences import BookedOccurrence, total_amount_due
from veltrix.domain.commands import RecordPayment
from veltrix.domain.registration import Money, MoneySource, Registration, RegistrationStatus
from veltrix.domain.statement import payable_minor
from veltrix.payments.bank.unmatched_payments import BankPayerDetails
from veltrix.ports.access import ApiKey
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock
from veltrix.records.refund_accounts import BankAccount, RefundAccountStore
from veltrix.series.bookings.booking_actions import BookingActions, SharedPayment, all_cancelled
from veltrix.series.rebooking import payments_to_move

_SHARES_APART_MS: Final = 60_000


class BookingTransferAllocator:
    """Knows what somebody owes for all their dates, and shares a transfer among them."""

    def __init__(
        self, queries: Queries, clock: Clock, refund_accounts: RefundAccountStore, all_dates: BookingActions
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._refund_accounts = refund_accounts
        self._all = all_dates

    async def owes_minor(self, key: ApiKey, found: Registration) -> int:
        """What money could be used for, with the dates that were booked together."""
        return payable_minor(found) + total_amount_due(await self._others(key, found))

    async def amounts_by_hand(self, key: ApiKey, found: Registration) -> set[int]:
        """The amounts that were perhaps recorded by hand, and not from a file. Of a payment for several dates
        each knows only its share, so shares that were recorded in a row may be one payment."""
        dates = (found, *(each.registration for each in await self._others(key, found)))
        amounts = set[int]()
        for shares in _in_a_row(money for each in dates for money in _by_hand(each)):
            if len(dates) == 1:
                amounts.update(shares)
            else:
                amounts.update(last - first for first, last in combinations(accumulate(shares, initial=0), 2))
        return amounts

    async def record(self, key: ApiKey, found: Registration, command: RecordPayment, identity: str) -> bool:
        """Record a payment for all dates, if it is not for this one alone: then return False. The decision
        for this date has the id `identity`, so that the payment is known ever after. Raises `Problem`."""
        others = await self._others(key, found)
        if not others:
            return False
        if await self._queries.decision(identity) is not None:
            return True
        is_late = found.status is RegistrationStatus.CANCELLED and all_cancelled(others)
        if not total_amount_due(others) and not is_late:
            return False
        payment = SharedPayment(
            "recordPayment", command.amount_minor, command.reference, MoneySource.TRANSFER,
            bool(command.accept_less), day=command.day or "", identity=identity,
        )  # fmt: skip
        await self._all.pay(key, found, payment, identity)
        return True

    async def learn_account(self, key: ApiKey, paid: Registration, payer: BankPayerDetails) -> None:
        """Remember the account that a payment came from: refunds go back there, for any of the dates."""
        account = BankAccount(payer.name, "".join(payer.account.split()).upper())
        for each in (paid, *(other.registration for other in await self._others(key, paid))):
            await self._refund_accounts.save_from_statement(
                key.organizer, each, account, self._clock.now_ms()
            )

    async def _others(self, key: ApiKey, found: Registration) -> list[BookedOccurrence]:
        """The other dates; none if the key is only for some of them."""
        others = [
            each for each in await self._all.dates.occurrences_of(found) if each.registration.id != found.id
        ]
        return others if all(key.sees(each.event.id) for each in others) else []


def _by_hand(found: Registration) -> Iterator[Money]:
    """The money that did not come online or with a bank's file, as far as that is known."""
    known = (MoneySource.TRANSFER, MoneySource.PROVIDER)
    return (each for each in payments_to_move(found) if each.source not in known or not each.reference)


def _in_a_row(money: Iterable[Money]) -> list[list[int]]:
    """The amounts in the order in which they were recorded, with a new list after each pause."""
    rows, last_ms = list[list[int]](), 0
    for each in sorted(money, key=lambda each: each.at_ms or 0):
        at_ms = each.at_ms or 0
        if not rows or at_ms - last_ms > _SHARES_APART_MS:
            rows.append([])
        rows[-1].append(each.amount_minor)
        last_ms = at_ms
    return rows
