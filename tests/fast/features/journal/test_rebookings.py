"""Tests that the money journal records a rebooking as a move of money, and not as a second payment.

A rebooking replaces a registration with one for another date of a series. The amount appears in two "move"
entries: out of the old registration and into the new one. Version 10 of the business rules predates the
journal, and used an older kind of rebooking job.
"""

import pytest

from tests.support.journal import platform_journal_problems
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import order_body, running_platform
from tests.support.series.date_changes import create_rebookable_series, fetch_registration, submit_date_change
from veltrix.domain import limits
from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.commands import RecordPayment

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]
TICKET_TYPES = [{"key": "std", "title": "One evening", "price": {"amount_minor": 3500}}]


async def pay_and_rebook(platform, *amounts_minor):
    """Pay these amounts for one date, rebook to another, and return the new registration."""
    _, events = await create_rebookable_series(platform, categories=TICKET_TYPES, **TRANSFER_PAYMENT)
    created = (await platform.register(events[0], order_body("Ada", payment="transfer"))).json()
    for amount_minor in amounts_minor:
        path = f"/v1/registrations/{created['registration']['id']}/payments"
        assert (await platform.organizer.post(path, json={"amount_minor": amount_minor})).status_code == 200
    response = await submit_date_change(platform, created["link"], events[1])
    assert response.status_code == 303, response.text
    return await fetch_registration(platform, response.headers["location"].split("/r/")[1].partition("?")[0])


async def sums_by_kind(platform):
    """Return the journal's total for each kind of entry, except allocations within a registration."""
    sums = {}
    for row in (await platform.organizer.get("/v1/journal")).json()["items"]:
        if row["entry"] and row["entry"]["kind"] != "allocation":
            sums[row["entry"]["kind"]] = sums.get(row["entry"]["kind"], 0) + row["amount_minor"]
    return sums


@pytest.mark.parametrize("amounts_minor", [(1500, 2000), (1000,)])
@pytest.mark.parametrize(
    ("rules", "job"), [(10, "old"), (limits.NEWEST_RULES, "old"), (limits.NEWEST_RULES, "new")]
)
async def test_rebooking_is_recorded_as_moves_without_a_second_payment(
    rules, job, amounts_minor, monkeypatch
):
    """A rebooking job of the old kind may still run after the rules upgrade."""
    async with running_platform(partitions=3, rules_version=rules) as platform:
        if job == "old":
            monkeypatch.setattr(
                platform.service.features.series.rebooking, "_gateway", GatewayWithoutJournal()
            )
        await pay_and_rebook(platform, *amounts_minor)
        assert await sums_by_kind(platform) == {"payment": sum(amounts_minor), "move": 2 * sum(amounts_minor)}
        assert await platform_journal_problems(platform) == []


class GatewayWithoutJournal:
    """A stub that reports rules without a journal, so that the old kind of rebooking job is chosen."""

    async def has_journal(self, partition):
        return False


async def test_share_of_a_joint_payment_is_not_recorded_as_a_move():
    """Rules version 10 sets `moved` both on rebooked money and on one date's share of a joint payment."""
    async with running_platform(rules_version=10) as platform:
        rebooked = await platform.ledger.registration((await pay_and_rebook(platform, 1000))["id"])
        foundation = platform.service.foundation
        record_share = RecordPayment(
            rebooked.id,
            rebooked.person,
            amount_minor=1000,
            reference="",
            source=MoneySource.BY_HAND,
            moved=True,
        )
        assert await foundation.system_commands.submit_one(
            await foundation.event_cache.latest(rebooked.event), record_share
        )
        assert await sums_by_kind(platform) == {"payment": 2000, "move": 2000}
