"""Tests that one payment or refund is split across all dates of a booking.

Each date costs €25 and has its own registration, whose account lists its shares of the payments. `rules` is
the version of the decision rules; 10 is the last legacy version.
"""

import pytest

from tests.support.platform import running_platform
from tests.support.series.course_transfers import book_course_by_transfer
from tests.support.series.priced_dates import balances, book_priced_dates

pytestmark = pytest.mark.usefixtures("nothing_is_cached")


async def test_the_shares_of_a_payment_have_one_id():
    """The €40 payment is split 25 + 15 over dates 1 and 2, and the €35 payment 10 + 25 over dates 2 and 3."""
    async with running_platform(partitions=3) as platform:
        _, ids = await book_priced_dates(platform)
        for amount_minor in (4000, 3500):
            await platform.organizer.post(
                f"/v1/registrations/{ids[0]}/dates/payments", json={"amount_minor": amount_minor}
            )
        accounts = [(await platform.ledger.registration(registration)).account for registration in ids]
        first, second = (payment.id for payment in accounts[1].payments)
        assert [[payment.id for payment in account.payments] for account in accounts] == [
            [first],
            [first, second],
            [second],
        ]


async def test_a_cancelled_course_is_refunded_less_its_fee():
    """Half of €150 is refunded. A refund larger than the amount paid is refused."""
    async with running_platform(partitions=3) as platform:
        page_path, ids, _ = await book_course_by_transfer(
            platform, {"returning": True, "refund_steps": [{"hours": 24, "percent": 50}]}
        )
        path = f"/v1/registrations/{ids[0]}/dates"
        link = page_path.split("/r/")[1].partition("?")[0]
        assert (await platform.organizer.post(f"{path}/payments", json={"amount_minor": 15000})).is_success
        cancelled = (await platform.public.post(f"/v1/registrations/{link}/dates/cancel")).json()
        assert cancelled["refund"] == {
            "refund_minor": 7500,
            "undecided": False,
            "keepable_minor": 0,
            "online": False,
        }
        assert (
            await platform.organizer.post(f"{path}/payments", json={"amount_minor": -15001})
        ).status_code == 422
        refunded = (await platform.organizer.post(f"{path}/payments", json={"amount_minor": -7500})).json()
        assert "refund" not in refunded
        assert await balances(platform, ids) == [1250] * 6
