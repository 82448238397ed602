"""Money that an organizer gives back and that is not sent: a bank has it, or its refund failed before.

It says beforehand what `Refunds.add_rest` will do.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from msgspec import UNSET

from veltrix.domain.registration import Registration
from veltrix.registration.online_payment.records import PaymentRecord
from veltrix.registration.online_payment.refunds import share_of


@dataclass(frozen=True, slots=True)
class Unsent:
    """The payments that have such money, by their ids."""

    payments: Mapping[str, PaymentRecord]

    def registrations(self) -> set[str]:
        """The ids of those that may have money of these payments."""
        return {
            each
            for value in self.payments.values()
            for each in (value.registration, *value.dates, *value.versions)
        }

    def minor(self, found: Registration, back_minor: int, *, is_part: bool = False) -> int:
        """How much of what a registration is to get back is not sent. If that `is_part` of the price of
        tickets that stay, refunds that failed are owed beside it, and not in it."""
        money = () if found.payment is UNSET else found.payment.money or ()
        unsent_minor = 0
        for payment in self.payments.keys() & {each.reference for each in money}:
            value = self.payments[payment]
            failed = [each for each in value.refunds if each.registration == found.id and each.is_owed]
            failed_minor = sum(each.amount_minor for each in failed)
            beside_minor = failed_minor if is_part else 0
            owed_minor = share_of(found, payment, back_minor + beside_minor, given_back=True)
            kept_minor = owed_minor if value.is_taken(owed_minor - failed_minor) else failed_minor
            unsent_minor += max(0, min(owed_minor, kept_minor) - beside_minor)
        return min(unsent_minor, back_minor)
