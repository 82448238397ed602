"""Predicts which part of a refund will not be sent online, because of a chargeback or an earlier failed
refund. It mirrors `add_rest` in refunds.py, so that the organizer can be warned beforehand."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from veltrix.domain.money.payers import going_back, sum_minor
from veltrix.domain.money.refunds import if_returned, returnable_minor
from veltrix.domain.registration import Registration
from veltrix.payments.online.records import PaymentRecord


@dataclass(frozen=True, slots=True)
class UnrefundablePayments:
    """The payments that have such money, by their ids."""

    payments: Mapping[str, PaymentRecord]

    def registrations(self) -> set[str]:
        """The ids of those that may have money of these payments."""
        return {
            each
            for value in self.payments.values()
            for each in (value.registration, *value.dates, *value.versions)
        }

    def minor(self, found: Registration, *, cancelled: bool, percent: int = 0) -> int:
        """How much of a registration's `returnable_minor` is not sent. Refunds that failed are owed beside a
        percentage of the price of tickets that stay, and not in it."""
        before = going_back(found) if percent else ()
        after = going_back(if_returned(found, cancelled=cancelled, percent=percent))
        unsent_minor = 0
        for payment in self.payments.keys() & {each.reference for each in after}:
            value = self.payments[payment]
            failed = [each for each in value.refunds if each.registration == found.id and each.is_owed]
            failed_minor = sum(each.amount_minor for each in failed)
            owed_minor = sum_minor(each for each in after if each.reference == payment)
            owed_minor -= sum_minor(each for each in before if each.reference == payment)
            in_it_minor = 0 if percent else min(owed_minor, failed_minor)
            unsent_minor += owed_minor if value.is_taken(owed_minor - in_it_minor) else in_it_minor
        return min(unsent_minor, returnable_minor(found, cancelled=cancelled, percent=percent))
