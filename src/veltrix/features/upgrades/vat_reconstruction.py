"""The second pass of the repair of VAT histories that release 1.1.0 lost; see `vat_survey.py`.

`Event.vat` records which sold tickets keep an earlier VAT rate. Release 1.1.0 did not store it, so after a
restart, the next change of an order gave its tickets the current rates. The facts (the ledger's record of
changes) still show each change of VAT with the organizer's choice, and the rates at which each ticket was
first charged. `VatReconstruction` replays them to find the rates that each sale should have.

A split is the division of a price among VAT rates. The replay also restores the splits that a correction
changed in 1.1.0.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from veltrix.domain import limits
from veltrix.domain.accounts.account import Account, Pot, Rates, TicketCharge
from veltrix.domain.accounts.amounts import split_proportionally
from veltrix.domain.commands import RestoreVat, SettleAccount
from veltrix.domain.events.event import Event, EventStatus, TicketType, VatHistory
from veltrix.domain.facts import VAT_RESTORED, FactKind, NumberedFact
from veltrix.domain.money.allocation import rates_of
from veltrix.domain.money.invoicing import tax_in, transferred_ticket_numbers
from veltrix.domain.money.vat import history_after, type_as_sold, with_corrected_rates, with_rates
from veltrix.domain.orders.registration import Registration
from veltrix.domain.values import replace
from veltrix.features.upgrades.vat_survey import TicketKey, VatSurvey, charges_by_key, rates_by_key


@dataclass(slots=True)
class _Sale:
    """A registration's account in two versions: as it is `stored`, and with the `right` VAT rates."""

    version: int
    is_test_mode: bool
    stored: Account
    right: Account


class VatReconstruction:
    """Reads all facts of one event in order, and provides the commands that repair the event."""

    def __init__(self, created: Event, survey: VatSurvey) -> None:
        self._survey = survey
        self.event = created
        """The event with its reconstructed VAT history."""
        self.is_restored = False
        """Whether the facts show that the history has already been restored."""
        self._history_in_previous_fact = created.vat
        """The history as the ledger recorded it, which may be incomplete."""
        self._sales: dict[str, _Sale] = {}
        self._transferred: dict[TicketKey, Rates] = {}
        """The rates of the tickets that the last fact has transferred."""

    def read(self, numbered: NumberedFact) -> None:
        fact = numbered.fact
        if fact.registration and fact.registration.account:
            self._read_sale(fact.kind, fact.registration, fact.registration.account)
        elif fact.event_after:
            if fact.kind == FactKind.EVENT_CHANGED and fact.reason == VAT_RESTORED:
                self.is_restored = True
            self._read_event(fact.event_after, numbered.log_time_ms)

    def restoration(self) -> RestoreVat:
        """Return the command that stores the history.

        The history's `corrected` is left empty. Otherwise the outdated invoices for those ticket types would
        be replaced without the organizer's request.
        """
        history = self.event.vat
        kept = tuple(map(_with_only_vat_fields, history.kept[: limits.KEPT_VAT_VERSIONS_MAX]))
        splits = tuple((rates, _with_only_vat_fields(version)) for rates, version in history.splits)
        return RestoreVat(replace(history, kept=kept, splits=splits, corrected=()), self.event.version)

    def settlements(self) -> list[tuple[SettleAccount, int]]:
        """Return a command for each registration with wrong rates, and the version that it is meant for."""
        return [
            (SettleAccount(order_id, rates=_rates_by_ticket(sale.right)), sale.version)
            for order_id, sale in self._sales.items()
            if sale.right != sale.stored
        ]

    def report_difference_minor(self, stored_event: Event) -> int:
        """Return by how much the repair changes the VAT in the event's report."""
        sales = [sale for sale in self._sales.values() if not sale.is_test_mode]
        right_minor = _reported_tax(self.event, (sale.right for sale in sales))
        return right_minor - _reported_tax(stored_event, (sale.stored for sale in sales))

    def paid_difference_minor(self, registration_id: str, order_id: str) -> int:
        """Return by how much the repair changes the VAT in what an order has paid for a registration."""
        sale = self._sales[registration_id]
        if sale.is_test_mode:
            return 0
        return _paid_tax(sale.right, order_id) - _paid_tax(sale.stored, order_id)

    def _read_event(self, after: Event, now_ms: int) -> None:
        """Extend the reconstructed history by a change of the event, and apply corrections to all sales."""
        before = self.event
        self.event = replace(after, vat=self._reconstructed_history(after, now_ms))
        self._history_in_previous_fact = after.vat
        if after.spec.ticket_types != before.spec.ticket_types:
            for sale in self._sales.values():
                sale.right = with_corrected_rates(self.event, sale.right)

    def _reconstructed_history(self, after: Event, now_ms: int) -> VatHistory:
        """Return the history that the event should have after this change."""
        if self.is_restored:
            return after.vat
        if not self._enters_history(after):
            return self.event.vat
        keeps_sold = self._is_only_for_later_sales(after, now_ms)
        return history_after(self.event, after.spec, now_ms, keeps_sold=keeps_sold)

    def _enters_history(self, after: Event) -> bool:
        """Whether the change belongs in the history, judging by the history that its fact shows."""
        fact_has_history = after.vat != VatHistory()
        # An edit of a draft enters the history only if the organizer asked to keep the VAT of sold tickets.
        # Without that request, the fact shows the same history as the previous fact.
        is_plain_draft_edit = (
            self.event.status is EventStatus.DRAFT and after.vat == self._history_in_previous_fact
        )
        return fact_has_history and not is_plain_draft_edit

    def _is_only_for_later_sales(self, after: Event, now_ms: int) -> bool:
        """Whether the organizer chose that sold tickets keep their VAT.

        When a series copied such a change to this event, the choice could get lost, so that the fact shows
        a correction. The survey has found these unintended corrections.
        """
        return after.vat.last_change_kept or (after.id, now_ms) in self._survey.unintended_corrections

    def _read_sale(self, kind: FactKind, registration: Registration, account: Account) -> None:
        """Record an account's new version, and the rates that its tickets should have.

        A ticket keeps its earlier rates, even if it comes from another registration by a transfer or
        a rebooking.
        """
        before = self._sales.get(registration.id)
        earlier = before.right if before else Account(account.order)
        rates = {
            charge.ticket_number: charge.rates
            for charge in earlier.charges
            if _is_still_charged(charge, account)
        }
        if kind is FactKind.REGISTRATION_RECEIVED:
            rates = _rates_on_arrival(account, self._transferred)
        elif account.origin != earlier.origin:
            rates = _rates_on_arrival(account, self._survey.departures.get(account.origin, {}))
        right = with_corrected_rates(self.event, with_rates(account, rates))
        self._sales[registration.id] = _Sale(registration.version, registration.is_test_mode, account, right)
        transferred_numbers = transferred_ticket_numbers(registration)
        self._transferred = rates_by_key(
            charge for charge in earlier.charges if charge.ticket_number in transferred_numbers
        )
        if account.rebooked and account.rebooked != earlier.rebooked:
            stored_rates = rates_by_key(account.rebooked.charges)
            self._survey.departures[registration.id] = stored_rates | rates_by_key(earlier.charges)


def _is_still_charged(charge: TicketCharge, account: Account) -> bool:
    return any(
        (other.ticket_number, other.ticket_type) == (charge.ticket_number, charge.ticket_type)
        for other in account.charges
    )


def _rates_on_arrival(account: Account, brought: Mapping[TicketKey, Rates]) -> dict[int, Rates]:
    """Return the rates that tickets have brought from another registration, by their new numbers."""
    return {
        charge.ticket_number: brought[key]
        for key, charge in charges_by_key(account.charges).items()
        if key in brought
    }


def _with_only_vat_fields(version: TicketType) -> TicketType:
    """Leave out what does not concern VAT, so that a long history fits into a command."""
    title = version.title.only(languages=())  # keeps only the default language
    return TicketType(
        version.key,
        title,
        pools=(),
        price_minor=version.price_minor,
        tax_bp=version.tax_bp,
        tax_parts=version.tax_parts,
    )


def _rates_by_ticket(account: Account) -> tuple[tuple[int, Rates], ...]:
    return tuple({charge.ticket_number: charge.rates for charge in account.charges}.items())


def _reported_tax(event: Event, accounts: Iterable[Account]) -> int:
    """Return the VAT in the prices that these accounts are charged, as the event's report computes it."""
    amounts = []
    for account in accounts:
        for charge in account.without_test_payments().charges:
            ticket_type = event.spec.ticket_type(charge.ticket_type)
            if charge.pot is Pot.PRICE and ticket_type:
                sold_type = type_as_sold(event, ticket_type, charge.rates)
                amounts.append((charge.amount_minor, rates_of(sold_type)))
    return _tax(amounts)


def _paid_tax(account: Account, order_id: str) -> int:
    """Return the VAT in the money that an order has paid for tickets."""
    rates = dict(_rates_by_ticket(account))
    return _tax(
        (funds.amount_minor, rates[funds.ticket_number])
        for funds in account.without_test_payments().funds
        if funds.order == order_id and funds.ticket_number in rates
    )


def _tax(amounts: Iterable[tuple[int, Rates]]) -> int:
    """Return the VAT contained in gross amounts, each given with its rates."""
    gross = Counter[int]()
    for amount_minor, rates in amounts:
        gross.update(split_proportionally(amount_minor, dict(rates)))
    return sum(tax_in(gross_minor, tax_bp) for tax_bp, gross_minor in gross.items())
