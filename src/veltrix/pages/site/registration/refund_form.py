"""Loads the form in which a payer enters the bank account for refunds by bank transfer.

One account covers the whole order, including tickets that the payer has transferred to other people.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from msgspec import UNSET

from veltrix.domain.money.currencies import SEPA_CURRENCY
from veltrix.domain.orders.registration import Registration
from veltrix.domain.statement import order_statement
from veltrix.features.payments.bank.refund_accounts import RefundAccounts, RefundAccountView, transfer_lines
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.booked_occurrences import BookingLookup
from veltrix.formats.formatting.formats import mask_iban
from veltrix.formats.formatting.formatter import Formatter
from veltrix.pages.site.common.transferred_tickets import OrderPart


class RefundForm(NamedTuple):
    """The refund account form for the `registration` that holds the money.

    - `amounts_minor`: the refund by masked IBAN; empty if an account is unknown.
    - `is_needed`: some of the money is refundable.
    - `is_fixed`: the account can no longer be changed.
    - `is_own`: the visitor holds the registration.
    - `refunds_others`: some money goes to a previous holder instead.
    """

    registration: Registration
    amounts_minor: dict[str, int]
    is_needed: bool
    is_fixed: bool
    is_own: bool
    refunds_others: bool

    @property
    def iban(self) -> str:
        """All masked IBANs."""
        return ", ".join(self.amounts_minor)

    def parts(self, fmt: Formatter) -> str:
        """Format each masked IBAN with the amount that is refunded to it."""
        return ", ".join(
            f"{iban} ({fmt.money(minor, SEPA_CURRENCY)})" for iban, minor in self.amounts_minor.items()
        )


class RefundFormLoader:
    def __init__(self, accounts: RefundAccounts, booked_occurrences: BookingLookup) -> None:
        self._accounts = accounts
        self._booked_occurrences = booked_occurrences

    async def load(self, access: RegistrationAccess, transferred: Sequence[OrderPart]) -> RefundForm | None:
        """Return the form for the refund that most urgently needs an account, or None if the visitor would
        get no refund by bank transfer.
        """
        # Each candidate is a registration, and whether the visitor holds it.
        candidates = [(part.registration, False) for part in transferred if _needs_account(part)]
        is_contact = access.ticket_number is None and access.former_holder is None
        own_occurrences = (
            await self._booked_occurrences.refund_group(access.registration) if is_contact else []
        )
        if any(map(transfer_lines, own_occurrences)):
            candidates.insert(0, (access.registration, True))
        forms = []
        for registration, is_own in candidates:
            view = await self._accounts.view(registration, access.order)
            forms.append(
                RefundForm(
                    registration,
                    _amounts_minor(view),
                    view.is_needed,
                    view.is_fixed,
                    is_own,
                    view.refunds_others,
                )
            )
        # Prefer a form with refundable money, then an editable form, then a form without an account.
        return min(forms, key=lambda form: (not form.is_needed, form.is_fixed, bool(form.iban)), default=None)


def _needs_account(part: OrderPart) -> bool:
    """Return whether the person who transferred these tickets must enter a refund account.

    If the registration's account does not list that buyer, the current holder enters it instead (see
    `refund_recipient`).
    """
    account = part.registration.account
    is_recorded = account is not UNSET and any(buyer.order == part.order for buyer in account.buyers)
    return is_recorded and order_statement(part.order, [(part.event, part.registration)]).needs_refund_account


def _amounts_minor(view: RefundAccountView) -> dict[str, int]:
    amounts = Counter[str]()
    for destination in view.destinations:
        if destination.account is None:
            return {}
        amounts[mask_iban(destination.account.iban)] += destination.amount_minor
    return amounts
