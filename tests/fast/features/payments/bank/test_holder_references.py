"""Tests that a bank payment is attributed to the right person after a ticket has changed hands.

Ada orders a €25 ticket and transfers it to Bo. Each holder has their own payment reference (the text to quote
in a bank transfer). Refunds go to the payer, so they show the attribution:
`pending_refunds()` lists them as (name, cents, IBAN, refund file).
"""

import pytest

from tests.support.payments.questions import StatementImporter
from tests.support.payments.refund_files import IBAN, OTHER_IBAN, RefundFileClient
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import order_body, running_platform
from tests.support.series.course_transfers import invoicing_platform, reference_on
from tests.support.site.order_page import amounts_by_kind

pytestmark = pytest.mark.extended

BUYER = {"name": "Ada", "street": "1 Road", "postal_code": "10115", "city": "Berlin", "country": "DE"}


async def transfer_to_bo(platform, *, invoiced, paid_minor=0):
    """Transfer Ada's registration to Bo.

    Return a refund client, the original registration, and the paths of Ada's and Bo's order pages.
    """
    refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
    ada = await order_by_transfer(platform, refund_client.event, "Ada")
    path = f"/v1/registrations/{ada['id']}"
    if paid_minor:
        await refund_client.pay(ada, paid_minor)
    if invoiced:
        assert (await platform.organizer.post(f"{path}/invoices", json={"buyer": BUYER})).is_success
    assert (
        await platform.organizer.post(f"{path}/transfer", json={"contact": order_body("Bo")["contact"]})
    ).is_success
    return (
        refund_client,
        ada,
        f"/r/{platform.signer.order_link(ada['id'], holder=1)}",
        f"/r/{platform.signer.link(ada['id'], holder=2)}",
    )


async def page(platform, path):
    response = await platform.public.get(path)
    assert response.status_code == 200
    return response.text


@pytest.mark.parametrize("invoiced", [False, True])
@pytest.mark.parametrize("payer", ["Ada", "Bo"])
@pytest.mark.parametrize("euros", [25, 30])
async def test_payment_reference_identifies_the_payer(invoiced, payer, euros):
    """The bank account has the other holder's name. An amount of 30 euros needs the organizer's review."""
    async with invoicing_platform() as platform:
        refund_client, ada, adas_page, bos_page = await transfer_to_bo(platform, invoiced=invoiced)
        references = {"Ada": ada["payment"]["reference"], "Bo": reference_on(await page(platform, bos_page))}
        assert references["Ada"] != references["Bo"]
        if invoiced:
            assert reference_on(await page(platform, adas_page)) == references["Ada"]
        other = "Bo" if payer == "Ada" else "Ada"
        importer = StatementImporter(platform)
        await importer.results(f"2031-01-02,{euros}.00,{other},{IBAN},{references[payer]}")
        for question in await importer.questions():  # the payments that need a review
            assert (await importer.answer(question)).is_success
        await refund_client.refund(ada)
        assert await refund_client.pending_refunds() == [(payer, euros * 100, IBAN, None)]
        shown = [f"… {IBAN[-4:]}" in await page(platform, path) for path in (adas_page, bos_page)]
        assert shown == [payer == "Ada", payer == "Bo"]


async def test_a_reference_that_the_organizer_types_names_the_payer():
    """The reference takes precedence although the new holder owes the money."""
    async with invoicing_platform() as platform:
        refund_client, ada, _, _ = await transfer_to_bo(platform, invoiced=False)
        body = {"amount_minor": 2500, "source": "transfer", "reference": ada["payment"]["reference"].lower()}
        assert (
            await platform.organizer.post(f"/v1/registrations/{ada['id']}/payments", json=body)
        ).is_success
        await refund_client.refund(ada)
        assert [name for name, *_ in await refund_client.pending_refunds()] == ["Ada"]


async def test_reference_shared_under_rules_10_does_not_identify_the_payer():
    """Ada ordered by bank transfer, and transferred the unpaid registration to Bo."""
    async with running_platform(snapshot="bank/shared-reference", partitions=3) as platform:
        await platform.wait_for_rules_adoption()
        refund_client = RefundFileClient(platform, platform.recorded["event"])
        ada, bos_page = platform.recorded["ada"], platform.recorded["bos_page"]
        assert reference_on(await page(platform, bos_page)) == ada["payment"]["reference"]
        await refund_client.import_transfer(ada, OTHER_IBAN, 25, "Bo")
        await refund_client.refund(ada)
        assert await refund_client.pending_refunds() == [("Bo", 2500, OTHER_IBAN, None)]


@pytest.mark.parametrize("invoiced", [False, True])
async def test_each_holder_sees_own_and_others_payments_separately(invoiced):
    """Payments by others are shown only if they reduce the reader's debt."""
    async with invoicing_platform() as platform:
        refund_client, _, adas_page, bos_page = await transfer_to_bo(
            platform, invoiced=invoiced, paid_minor=1000
        )
        bo = {"payment": {"reference": reference_on(await page(platform, bos_page))}}
        await refund_client.import_transfer(bo, OTHER_IBAN, 5, "Bo")
        ada_sums = amounts_by_kind(await page(platform, adas_page))
        bo_sums = amounts_by_kind(await page(platform, bos_page))
        assert bo_sums["Paid"] == "€5.00"
        assert bo_sums["Paid by others"] == "€10.00"
        assert bo_sums["To pay"] == "€10.00"
        assert (ada_sums["Paid"], ada_sums.get("Paid by others")) == ("€10.00", "€5.00" if invoiced else None)
        assert "Someone else paid for this ticket" not in await page(platform, bos_page)
