"""Tests that the audit tolerates the VAT histories that release 1.1.0 lost, and nothing else.

In the snapshot, Ada and Bo ordered at 19%. The rate then became 7% for new sales only, which the event's row
has forgotten.
"""

import asyncio
from contextlib import asynccontextmanager
from unittest.mock import AsyncMock, patch

import pytest

from tests.support.invoices.business import post_payment
from tests.support.platform import running_platform
from veltrix.domain.events.event import VatHistory
from veltrix.domain.history.vat import without_vat_history
from veltrix.domain.values import replace
from veltrix.features.upgrades.vat_repair import VatRepair
from veltrix.ops.audit import audit

SETTLED_S = 5


@asynccontextmanager
async def before_the_repair(*, has_history=False):
    """Yield a platform that sells but is never repaired. With `has_history`, the row has lost nothing."""
    with patch.object(VatRepair, "_repair", AsyncMock()):
        async with running_platform(snapshot="vat/lost", deciding=False) as platform:
            if has_history:
                events = [numbered.fact.event_after for numbered in await platform.ledger.facts(0, 0, 100)]
                *_, event = filter(None, events)
                platform.ledger._tables.events[event.id].event = event
            await platform.start_processing()
            await platform.wait_for_rules_adoption()
            yield platform


async def audit_of(platform):
    return await audit(platform.log, platform.ledger, lambda *_: None)


def change_charge(**fields):
    def falsify(order):
        (charge,) = order.account.charges
        order.account = replace(order.account, charges=(replace(charge, **fields),))

    return falsify


def change_ticket(order):
    order.items = (replace(order.items[0], holder=2),)


@pytest.mark.parametrize(("has_history", "rate_bp"), [(False, 700), (True, 1900)])
async def test_commands_between_the_seal_and_the_repair_are_replayed_with_the_row_that_they_saw(
    has_history, rate_bp
):
    async with before_the_repair(has_history=has_history) as platform:
        event, ada = platform.recorded["event"], platform.recorded["ada"]
        await post_payment(platform, ada, 100)
        (charge,) = (await platform.ledger.registration(ada)).account.charges
        assert [rate for rate, _ in charge.rates] == [rate_bp]
        assert (await audit_of(platform)).passed

        (await platform.organizer.patch(f"/v1/events/{event}", json={"title": "Renamed"})).raise_for_status()
        assert (await audit_of(platform)).passed


@pytest.mark.parametrize(
    "falsify",
    [change_charge(amount_minor=100), change_charge(rates=((500, 1),)), change_ticket],
    ids=["amount", "rate", "ticket"],
)
async def test_the_audit_finds_an_order_that_is_falsified_in_both_its_row_and_its_fact(falsify):
    async with before_the_repair() as platform:
        ada = platform.recorded["ada"]
        assert (await audit_of(platform)).passed
        commit = platform.ledger.commit

        async def falsified_commit(changes):
            for order in changes.registrations:
                falsify(order)
                assert changes.facts[-1].fact.registration == order
            await commit(changes)

        platform.ledger.commit = falsified_commit
        await post_payment(platform, ada, 100)
        difference = (await audit_of(platform)).difference
        assert difference.table == "registrations"
        assert ada in difference.ledger


async def test_the_audit_finds_a_history_that_was_never_recorded():
    async with before_the_repair() as platform:
        event = platform.recorded["event"]
        commit = platform.ledger.commit

        async def falsified_commit(changes):
            invented = VatHistory(corrected=("std",))
            rows = [replace(row, event=replace(row.event, vat=invented)) for row in changes.events]
            await commit(replace(changes, events=rows))

        platform.ledger.commit = falsified_commit
        await platform.register(event)
        assert (await audit_of(platform)).difference.table == "events"


async def test_the_audit_accepts_no_loss_after_the_repair():
    async with running_platform(snapshot="vat/lost") as platform:
        await platform.wait_for_rules_adoption()
        await asyncio.sleep(SETTLED_S)
        assert (await audit_of(platform)).passed
        row = platform.ledger._tables.events[platform.recorded["event"]]
        row.event = without_vat_history(row.event)
        assert (await audit_of(platform)).difference.table == "events"
