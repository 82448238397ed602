"""An unpaid multi-visit pass cannot book visits."""

from tests.support.house import a_house, person
from tests.support.payments.transfers import TERMS
from tests.support.series.passes import a_sale, book


async def test_unpaid_pass_refusal_mentions_payment_and_not_check_in():
    async with a_house() as house:
        await house.adopted()
        series, sale = await a_sale(house, payment=TERMS["payment"])
        (offer,) = (await house.organizer.get(f"/v1/events/{sale}")).json()["categories"]
        link = (await house.register(sale, person(category=offer["key"], payment="transfer"))).json()["link"]
        occurrence = (await house.organizer.get(f"/v1/series/{series}/dates")).json()["items"][0]["event"]
        refusal = (await book(house, link, occurrence)).json()
        assert refusal["type"].endswith("not_confirmed")
        assert ("paid" in refusal["detail"], "checked in" in refusal["detail"]) == (True, False)
