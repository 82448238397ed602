"""An unpaid multi-visit pass cannot book visits."""

from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import order_body, running_platform
from tests.support.series.passes import book, create_pass_sale


async def test_unpaid_pass_refusal_mentions_payment_and_not_check_in():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        series, sale = await create_pass_sale(platform, payment=TRANSFER_PAYMENT["payment"])
        (offer,) = (await platform.organizer.get(f"/v1/events/{sale}")).json()["categories"]
        link = (
            await platform.register(sale, order_body(ticket_type=offer["key"], payment="transfer"))
        ).json()["link"]
        occurrence = (await platform.organizer.get(f"/v1/series/{series}/dates")).json()["items"][0]["event"]
        refusal = (await book(platform, link, occurrence)).json()
        assert refusal["type"].endswith("not_confirmed")
        assert "paid" in refusal["detail"]
        assert "checked in" not in refusal["detail"]
