"""Deliberate bugs, each with the invariant (law) that detects it and the seed of a scenario that triggers it.

Changing the steps or their weights changes all scenarios. To find new seeds, run `python -m
tests.support.money_stories.mutants`.
"""

from __future__ import annotations

import ast
import importlib
import inspect
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import reduce
from types import CodeType

from tests.support.money_stories.in_process import run_in_process
from tests.support.money_stories.laws import Law
from tests.support.money_stories.story import Story, play
from tests.support.simulator.mutants.planting import Patch

SEEDS_SEARCHED = 500
"""The number of seeds to try, starting at a mutant's current seed."""


@dataclass(frozen=True)
class MoneyMutant:
    """A bug to inject.

    `patch` replaces a text in a module, and the scenario of `seed` must then violate `law`.
    """

    name: str
    law: Law
    seed: int
    patch: Patch

    def story(self, seed: int) -> Story:
        with planted(self.patch):
            return run_in_process(seed, lambda transport: play(transport, seed))

    def is_found_in(self, story: Story) -> bool:
        return any(violation.law is self.law for violation in story.violations)


MUTANTS = (
    MoneyMutant(
        "no place counts as taken",
        Law.FIGURES,
        2001,
        Patch("veltrix.domain.figures", "taken += pool_taken", "taken += 0"),
    ),
    MoneyMutant(
        "no ticket counts as used",
        Law.USED,
        2003,
        Patch("veltrix.domain.money.returns", "if ticket.checked_in_ms is not None]", "if False]"),
    ),
    MoneyMutant(
        "a donation is refunded like a ticket",
        Law.DONATIONS,
        2003,
        Patch("veltrix.domain.money.returns", "in order.donations(with_ended=with_ended)}", "in ()}"),
    ),
    MoneyMutant(
        "a replaced order row stays in the totals",
        Law.ROWS,
        1,
        Patch(
            "veltrix.adapters.memory.order_rows",
            "totals.subtract(old.figures)",
            "totals.subtract({name: amount for name, amount in old.figures.items() if 'hours' not in name})",
        ),
    ),
    MoneyMutant(
        "the preview of a return ignores the refund terms",
        Law.PREVIEWS,
        48,
        Patch(
            "veltrix.domain.statement",
            "ticket, now_ms, by)",
            "ticket, 2 * now_ms, by)",
        ),
    ),
    MoneyMutant(
        "a lost discount is charged too high",
        Law.RETURNS,
        34,
        Patch(
            "veltrix.domain.money.repricing",
            "ticket.price_minor + applied_minor",
            "ticket.price_minor + 9 * applied_minor",
        ),
    ),
    MoneyMutant(
        "a lost dispute leaves the tickets paid",
        Law.DISPUTES,
        31,
        Patch("veltrix.domain.rules.refunds", "body.is_lost or ", ""),
    ),
    MoneyMutant(
        "the books leave out the provider's fees",
        Law.BALANCE,
        31,
        Patch("veltrix.features.invoices.provider_balance", '"fees": -row.fee_minor, ', ""),
    ),
    MoneyMutant(
        "the books forget what was open before their month",
        Law.REPLAY,
        31,
        Patch(
            "veltrix.features.invoices.accounting_sources",
            "events.update(needing_attention)",
            "events.clear()",
        ),
    ),
    MoneyMutant(
        "making the books does not close the month",
        Law.CLOSED_MONTH,
        308,
        Patch(
            "veltrix.features.invoices.accounting_reader",
            "should_close = closing is None and",
            "should_close = False and",
        ),
    ),
    MoneyMutant(
        "a bank refund belongs to the present holder",
        Law.PAYERS,
        250,
        Patch(
            "veltrix.features.payments.bank.refund_accounts",
            'return contact or await self._buyer(registration, order="")',
            'return await self._buyer(registration, order="")',
        ),
    ),
    MoneyMutant(
        "a correction destroys the key of its invoice",
        Law.READABLE,
        1,
        Patch(
            "veltrix.features.invoices.reconciler",
            "        if outcome is None:\n",
            "        await self._ports.vault.destroy([command.payload.key_id])\n"
            "        if outcome is None:\n",
        ),
    ),
    MoneyMutant(
        "a lower price leaves the invoice as it is",
        Law.INVOICES,
        308,
        Patch(
            "veltrix.domain.money.invoicing",
            "line.ticket_type] += line.price_minor",
            "line.ticket_type] = 1",
        ),
    ),
    MoneyMutant(
        "a refund that fails after it was sent stays sent",
        Law.ACCOUNTS,
        242,
        Patch(
            "veltrix.domain.rules.refunds",
            "if body.status is refund.status or",
            "if refund.status is not RefundStatus.SENDING or",
        ),
    ),
    MoneyMutant(
        "a refund that waits for balance counts as sent",
        Law.ACCOUNTS,
        1,
        Patch("veltrix.features.payments.online.refunds", " and not result.awaits_balance", ""),
    ),
    MoneyMutant(
        "money never leaves transit in the journal",
        Law.ACCOUNTS,
        240,
        Patch(
            "veltrix.domain.accounts.journal",
            "sides[_TRANSIT] -= sides.total()",
            "sides[_TRANSIT] -= min(0, sides.total())",
        ),
    ),
    MoneyMutant(
        "a new holder's link lists the buyer's invoices",
        Law.PRIVACY,
        244,
        Patch(
            "veltrix.features.invoices.issuing",
            "self.bills.load(registration, access.order)",
            "self.bills.load(registration, min(orders_of(registration), key=access.order.__eq__))",
        ),
    ),
    MoneyMutant(
        "a rebooking waives earlier fees",
        Law.NEUTRAL,
        240,
        Patch(
            "veltrix.domain.rules.rebooking",
            "if ticket.number in numbers and ticket.price_minor else ticket",
            "if ticket.price_minor else ticket",
        ),
    ),
    MoneyMutant(
        "a cheaper ticket is refunded in full",
        Law.DECISIONS,
        373,
        Patch(
            "veltrix.domain.money.fees",
            "if difference_minor <= 0 or old_ticket.donation or not is_confirmed_ticket(before, old_ticket):",
            "if True:",
        ),
    ),
    MoneyMutant(
        "refunded money stays a sale",
        Law.SALES,
        242,
        Patch(
            "veltrix.features.invoices.uninvoiced_sales",
            "if entry.from_ticket:",
            "if entry.from_ticket and entry.to_ticket:",
        ),
    ),
    MoneyMutant(
        "a percentage of a cancelled event refunds everything",
        Law.DECISIONS,
        145,
        Patch(
            "veltrix.domain.rules.refunds",
            "    tickets_before = after.items\n    paid_before",
            "    if is_event_cancelled:\n"
            "        body = replace(body, percent=UNSET)\n"
            "    tickets_before = after.items\n    paid_before",
        ),
    ),
    MoneyMutant(
        "an amount for a cancelled event is raised to what was promised",
        Law.DECISIONS,
        145,
        Patch(
            "veltrix.domain.rules.refunds",
            "{number: paid_by_ticket[number] for",
            "{number: min(paid_by_ticket[number], max_fees[number]) for",
        ),
    ),
    MoneyMutant(
        "a transferred pass forgets its used visits",
        Law.VISITS,
        93,
        Patch(
            "veltrix.domain.rules.transfers",
            "    contact_ticket_numbers = {",
            "    after.pass_state = UNSET\n    contact_ticket_numbers = {",
        ),
    ),
    MoneyMutant(
        "only new orders get seats",
        Law.PLACES,
        1013,
        Patch(
            "veltrix.domain.rules.seats.assigning",
            "if occupancy and unseated:",
            "if occupancy and unseated and not before:",
        ),
    ),
    MoneyMutant(
        "a rebooking frees its code",
        Law.CODES,
        1338,
        Patch("veltrix.domain.codes", "if ticket.rebooked]", "if False]"),
    ),
)


@contextmanager
def planted(patch: Patch) -> Iterator[None]:
    """Temporarily replace the code object of the patched function, so that no new process is needed."""
    module = importlib.import_module(patch.module)
    source = inspect.getsource(module)
    mutated = patch.apply_to(source)
    (name,) = {name for name, _ in _functions(mutated) - _functions(source)}
    function = reduce(getattr, name.split("."), module)
    original, function.__code__ = function.__code__, _code_of(name, compile(mutated, module.__file__, "exec"))
    try:
        yield
    finally:
        function.__code__ = original


def _functions(source: str) -> set[tuple[str, str]]:
    """Return the qualified name and the syntax tree of each function and method."""
    module = ast.parse(source)
    scopes = {"": module} | {f"{node.name}.": node for node in module.body if isinstance(node, ast.ClassDef)}
    return {
        (prefix + node.name, ast.dump(node))
        for prefix, scope in scopes.items()
        for node in scope.body
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
    }


def _code_of(qualified_name: str, code: CodeType) -> CodeType:
    for name in qualified_name.split("."):
        code = next(inner for inner in code.co_consts if getattr(inner, "co_name", None) == name)
    return code


if __name__ == "__main__":
    for mutant in MUTANTS:
        seeds = range(mutant.seed, mutant.seed + SEEDS_SEARCHED)
        seed = next((seed for seed in seeds if mutant.is_found_in(mutant.story(seed))), None)
        sys.stdout.write(f"{mutant.name}: {seed}\n")
