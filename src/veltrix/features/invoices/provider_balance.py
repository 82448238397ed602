"""Reconciles a month's opening and closing balances at the payment providers.

Balances, fees and payouts come from the providers. Payments, refunds and chargebacks come from the orders.
Each known cause of a mismatch gets its own line, and the remainder is shown as a difference.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from copy import deepcopy
from typing import Final

from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.accounts.journal import CHARGEBACK_KINDS
from veltrix.features.invoices.accounting_payments import REFUND_KINDS, CashLine
from veltrix.features.journal.provider_rows import ProviderRow
from veltrix.ports.payment_provider import Detour

_ORDER_LINES: Final = ("payments", "refunds", "chargebacks", "fees")
_BALANCE_LINES: Final = ("opening", *_ORDER_LINES, "payouts", "not_ours")
_MISMATCH_REASONS: Final = ("reserves", "conversions", "bypassed", "other_accounts", "connected")
"""The known causes of a mismatch: money that the provider withholds, currency conversions, payments that
never reach the balance, accounts without a statement, and the opening balance of a newly connected
account.
"""
_LINE_BY_ENTRY_KIND: Final = dict.fromkeys(REFUND_KINDS, "refunds") | dict.fromkeys(
    CHARGEBACK_KINDS, "chargebacks"
)


class ProviderBalance:
    """The reconciliation of one month, for the accounting export.

    - `statements` says whether each provider account's statement was read. Balances cover only read accounts.
    - `rows` are the month's transactions at the providers.
    - `closing_balances` are keyed by account and currency.
    - `is_itemized` says whether known causes of a mismatch get their own lines.
    """

    def __init__(
        self, month: str, statements: dict[str, bool], cash: Iterable[CashLine], is_itemized: bool
    ) -> None:
        self.month = month
        self.statements = statements
        self.rows: list[ProviderRow] = []
        self.closing_balances = Counter[tuple[str, str]]()
        self.is_itemized = is_itemized
        self._cash_lines = [line for line in cash if line.entry.source is MoneySource.PROVIDER]
        self._currency_by_payment = {line.entry.payment: line.row.currency for line in self._cash_lines}
        self._row_by_payment: dict[str, ProviderRow] = {}
        """For each payment of the month, a row that shows where its money went."""
        self._sums = defaultdict[str, Counter[str]](Counter)

    def add_row(self, row: ProviderRow, month: str) -> None:
        """Add a provider's transaction that is booked in `month`.

        Earlier months count for the opening balance.
        """
        movement = row.movement
        has_statement = self.statements.get(row.account_id)
        if movement.payment in self._currency_by_payment and (
            movement.amount_minor or movement.detour is Detour.BYPASS
        ):
            self._row_by_payment[movement.payment] = row
        # The money of a `BYPASS` movement never reaches the provider's balance.
        if month > self.month or movement.detour is Detour.BYPASS:
            return
        sums = self._sums[movement.currency]
        net_minor = movement.net_minor
        if has_statement:
            sums.update(closing=net_minor, opening=net_minor if month < self.month else 0)
            self.closing_balances[row.account_id, movement.currency] += net_minor
        if month == self.month:
            amounts = self._line_amounts(row)
            sums.update(amounts)
            if not has_statement:
                sums["other_accounts"] -= sum(amounts.values())
            if row.is_ours or movement.detour:
                self.rows.append(row)

    def _line_amounts(self, row: ProviderRow) -> dict[str, int]:
        """Return the amount that a row of this month adds to each line of the reconciliation."""
        movement = row.movement
        if row.is_adjustment:  # if from an earlier month, it is the opening balance of a new account
            return {} if row.day.startswith(self.month) else {"connected": movement.net_minor}
        if movement.detour is Detour.RESERVE:  # withheld or released by the provider
            return {"reserves": movement.net_minor}
        if not row.is_ours:
            return {"not_ours": movement.net_minor}
        is_converted = self._currency_by_payment.get(movement.payment, movement.currency) != movement.currency
        converted_minor = movement.amount_minor if is_converted else 0
        return {"fees": -row.fee_minor, "payouts": -row.payout_minor, "conversions": converted_minor}

    def _mismatch_reason(self, line: CashLine) -> str | None:
        """Return why an order's money is missing from the balance of its currency, if a cause is known."""
        row = self._row_by_payment.get(line.entry.payment)
        if row is None:
            return None if all(self.statements.values()) else "other_accounts"
        if row.movement.detour is Detour.BYPASS:
            return "bypassed"
        if row.movement.currency != line.row.currency:
            return "conversions"
        return None if self.statements.get(row.account_id) else "other_accounts"

    def lines(self) -> Iterator[tuple[str, str, int]]:
        """Yield the name, currency and amount of each line of the reconciliation."""
        by_currency = deepcopy(self._sums)
        for line in self._cash_lines:
            sums = by_currency[line.row.currency]
            sums[_LINE_BY_ENTRY_KIND.get(line.entry.kind, "payments")] += line.amount_minor
            if reason := self._mismatch_reason(line):
                sums[reason] -= line.amount_minor
        for currency, sums in sorted(by_currency.items()):
            summed_lines = list(_BALANCE_LINES)
            if self.is_itemized:
                summed_lines += [reason for reason in _MISMATCH_REASONS if sums[reason]]
            sums["difference"] = sums["closing"] - sum(sums[name] for name in summed_lines)
            has_statement = any(self.statements.values())
            names = (*summed_lines, "difference", "closing") if has_statement else _ORDER_LINES
            for name in names:
                yield name, currency, sums[name]
