"""Tests that the money journal records a rebooking as a move of money, and not as a second payment.

A rebooking replaces a registration with one for another date of a series. The amount appears in two "move"
entries: out of the old registration and into the new one. Rules 10, which left the snapshots, predate the
journal and used an older kind of rebooking job.
"""

import asyncio

import pytest

from tests.support.journal import platform_journal_problems
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import order_body, running_platform
from tests.support.series.date_changes import create_rebookable_series, submit_date_change

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]
JOB_RESUMED_S = 120
TICKET_TYPES = [{"key": "std", "title": "One evening", "price": {"amount_minor": 3500}}]


async def pay_and_rebook(platform, *amounts_minor):
    """Pay these amounts for one date, and rebook to another."""
    _, events = await create_rebookable_series(platform, categories=TICKET_TYPES, **TRANSFER_PAYMENT)
    created = (await platform.register(events[0], order_body("Ada", payment="transfer"))).json()
    for amount_minor in amounts_minor:
        path = f"/v1/registrations/{created['registration']['id']}/payments"
        assert (await platform.organizer.post(path, json={"amount_minor": amount_minor})).status_code == 200
    response = await submit_date_change(platform, created["link"], events[1])
    assert response.status_code == 303, response.text


async def sums_by_kind(platform):
    """Return the journal's total for each kind of entry, except allocations within a registration."""
    sums = {}
    for row in (await platform.organizer.get("/v1/journal")).json()["items"]:
        if row["entry"] and row["entry"]["kind"] != "allocation":
            sums[row["entry"]["kind"]] = sums.get(row["entry"]["kind"], 0) + row["amount_minor"]
    return sums


@pytest.mark.parametrize("amounts_minor", [(1500, 2000), (1000,)])
async def test_rebooking_is_recorded_as_moves_without_a_second_payment(amounts_minor):
    async with running_platform(partitions=3) as platform:
        await pay_and_rebook(platform, *amounts_minor)
        assert await sums_by_kind(platform) == {"payment": sum(amounts_minor), "move": 2 * sum(amounts_minor)}
        assert await platform_journal_problems(platform) == []


@pytest.mark.parametrize(("payments", "paid_minor"), [("instalments", 3500), ("part-payment", 1000)])
@pytest.mark.parametrize("job", ["rebooking", "begun-rebooking"])
async def test_old_rebooking_is_recorded_as_moves_without_a_second_payment(job, payments, paid_minor):
    """The job has finished, or was stored before its first command and runs after the update."""
    async with running_platform(snapshot=f"journal/{job}-of-{payments}", partitions=3) as platform:
        await asyncio.sleep(JOB_RESUMED_S)
        assert await sums_by_kind(platform) == {"payment": paid_minor, "move": 2 * paid_minor}
        assert await platform_journal_problems(platform) == []


async def test_share_of_a_joint_payment_is_not_recorded_as_a_move():
    """Rules 10 set `moved` both on rebooked money and on one date's share of a joint payment.

    A registration has got 10.00 in each of these ways.
    """
    async with running_platform(snapshot="journal/share-of-joint-payment") as platform:
        assert await sums_by_kind(platform) == {"payment": 2000, "move": 2000}
        assert await platform_journal_problems(platform) == []
