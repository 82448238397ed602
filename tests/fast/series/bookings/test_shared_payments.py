"""One payment or refund for all occurrences of a booking, under the current rules and version 10."""

import pytest

from tests.support.house import a_house
from tests.support.series.course_transfers import booked
from tests.support.series.priced_dates import a_course, balances
from veltrix.domain.decider import NEWEST_RULES

pytestmark = pytest.mark.usefixtures("nothing_is_cached")


async def test_the_shares_of_a_payment_have_one_id():
    async with a_house(partitions=3) as house:
        _, ids = await a_course(house)
        for amount_minor in (4000, 3500):
            await house.organizer.post(
                f"/v1/registrations/{ids[0]}/dates/payments", json={"amount_minor": amount_minor}
            )
        accounts = [(await house.ledger.registration(registration)).account for registration in ids]
        first, second = (payment.id for payment in accounts[1].payments)
        assert [[payment.id for payment in account.payments] for account in accounts] == [
            [first],
            [first, second],
            [second],
        ]


@pytest.mark.parametrize("rules", [10, NEWEST_RULES])
async def test_a_cancelled_course_is_refunded_less_its_fee(rules):
    """Half of €150 is refunded. A refund larger than the amount paid is refused."""
    async with a_house(partitions=3, rules_version=rules) as house:
        page_path, ids, _ = await booked(
            house, {"returning": True, "refund_steps": [{"hours": 24, "percent": 50}]}
        )
        path, link = f"/v1/registrations/{ids[0]}/dates", page_path.split("/r/")[1].partition("?")[0]
        assert (await house.organizer.post(f"{path}/payments", json={"amount_minor": 15000})).is_success
        cancelled = (await house.public.post(f"/v1/registrations/{link}/dates/cancel")).json()
        assert cancelled["refund"] == {
            "refund_minor": 7500,
            "undecided": False,
            "keepable_minor": 0,
            "online": False,
        }
        assert (
            await house.organizer.post(f"{path}/payments", json={"amount_minor": -15001})
        ).status_code == 422
        refunded = (await house.organizer.post(f"{path}/payments", json={"amount_minor": -7500})).json()
        assert ("refund" in refunded, await balances(house, ids)) == (False, [1250] * 6)
