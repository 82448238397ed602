"""Tests of how pages and the API show pending bank refunds and the accounts that receive them.

A refund goes to the account that paid, unless someone enters another one. Refunds are collected in a SEPA
file for the bank, which is "outdated" once one of its transfers should no longer be sent. Tickets cost €25,
and `member` is a staff member's console session.
"""

import re

import pytest

from tests.support.console.browsing import running_console
from tests.support.payments.refund_files import IBAN, OTHER_IBAN, RefundFileClient
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import order_body

pytestmark = pytest.mark.extended

STRANGER_ACCOUNT = {"account_holder": "Somebody", "iban": OTHER_IBAN}


async def destinations(platform, registration):
    """Return (IBAN, cents, is outdated) for each part of the registration's refund."""
    view = (await platform.organizer.get(f"/v1/registrations/{registration['id']}/refund-account")).json()
    return [(part["account"]["iban"], part["amount_minor"], part["outdated"]) for part in view["refunds"]]


async def test_file_with_an_entered_account_is_outdated_after_an_email_correction():
    """The person's page still shows the file's account, although a later overpayment goes to another."""
    async with running_console() as (platform, _, sign_in):
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await refund_client.create_paid_order("Ada", IBAN)
        member = await sign_in()
        path = f"/v1/registrations/{ada['id']}"
        files = f"{refund_client.path}/refund-files"
        await refund_client.refund(ada)
        link = platform.signer.link(ada["id"], holder=1)
        await platform.public.put(f"/v1/registrations/{link}/refund-account", json=STRANGER_ACCOUNT)
        file = await refund_client.create_file()
        await refund_client.import_transfer(ada, IBAN, euros=5)
        assert file["outdated"] == []
        await platform.organizer.patch(path, json={"contact": {"email": "ada@example.com"}})
        assert (await platform.organizer.get(files)).json()["items"][0]["outdated"] == [ada["id"]]
        (transfer,) = (await platform.organizer.get(f"{files}/{file['id']}/transfers")).json()["items"]
        assert (transfer["account"], transfer["outdated"]) == (STRANGER_ACCOUNT, True)
        assert (await platform.organizer.get(f"{path}/refund-account")).json()["account"] == STRANGER_ACCOUNT
        assert await destinations(platform, ada) == [(OTHER_IBAN, 2500, True), (IBAN, 500, False)]
        for page in (f"people/{ada['id']}", "payments/refunds"):
            text = await member.open(f"/console/events/{refund_client.event}/{page}")
            assert OTHER_IBAN in text
            assert "outdated" in text.lower()
        assert "Download the file" not in text
        await member.send({"action": "sent", "file": file["id"]})
        assert "This file for €25 is outdated" in member.confirmation


async def test_a_refund_to_two_accounts_names_both():
    """The second iteration checks the same after the refund was put into a file."""
    async with running_console() as (platform, _, sign_in):
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        member = await sign_in()
        ada = await order_by_transfer(platform, refund_client.event, "Ada")
        await refund_client.import_transfer(ada, IBAN, euros=10)
        await refund_client.import_transfer(ada, OTHER_IBAN, 15, "Her Mother")
        await refund_client.refund(ada)
        for _ in range(2):
            assert await destinations(platform, ada) == [(IBAN, 1000, False), (OTHER_IBAN, 1500, False)]
            page = (await platform.public.get(f"/r/{platform.signer.link(ada['id'], holder=1)}?lang=en")).text
            assert "DE89 … 3000 (€10), FR14 … 2606 (€15)" in page
            text = await member.open(f"/console/events/{refund_client.event}/people/{ada['id']}")
            assert IBAN in text
            assert OTHER_IBAN in text
            assert "Not the account that paid" not in text
            await refund_client.create_file()


async def assert_returned_refund_is_owed_again(refund_client, member, file, ada, bo):
    """The bank returns Bo's refund, which is the second transfer of the sent file."""
    platform, path = refund_client.platform, f"{refund_client.path}/refund-files/{file}"
    page = f"/console/events/{refund_client.event}/payments/refunds?file={file}"
    assert "Returned by the bank" in await member.open(page)
    await member.send({"action": "returned", "file": file, "transfer": "2"})
    assert member.confirmation.startswith("Did the bank return the €25?")
    assert (await platform.organizer.post(f"{path}/returned", json={"transfer": 3})).status_code == 404
    assert await refund_client.pending_refunds() == [("Bo", 2500, None, None)]
    await platform.organizer.put(f"/v1/registrations/{bo['id']}/refund-account", json=STRANGER_ACCOUNT)
    second = await refund_client.create_file()
    assert await refund_client.transfers(second) == [(OTHER_IBAN, "25.00")]
    await platform.organizer.post(f"{refund_client.path}/refund-files/{second['id']}/sent")
    assert (await platform.organizer.post(f"{path}/returned", json={"transfer": 2})).json()["returned"]
    assert await refund_client.amount_due(ada) == 0
    assert await refund_client.amount_due(bo) == 0


async def test_a_refund_that_the_bank_returns_is_owed_again():
    async with running_console() as (platform, _, sign_in):
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await refund_client.create_paid_order("Ada", IBAN)
        bo = await refund_client.create_paid_order("Bo", IBAN)
        await refund_client.refund(ada, bo)
        file = (await refund_client.create_file())["id"]
        path = f"{refund_client.path}/refund-files/{file}"
        assert (await platform.organizer.post(f"{path}/returned", json={"transfer": 2})).status_code == 404
        await platform.organizer.post(f"{path}/sent")
        await assert_returned_refund_is_owed_again(refund_client, await sign_in(), file, ada, bo)


async def test_a_refund_of_rules_10_that_the_bank_returns_is_owed_again():
    """The file with Ada's and Bo's refunds was sent."""
    async with running_console(snapshot="bank/sent-file") as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        recorded = platform.recorded
        refund_client = RefundFileClient(platform, recorded["event"])
        await assert_returned_refund_is_owed_again(
            refund_client, await sign_in(), recorded["file"], recorded["ada"], recorded["bo"]
        )


async def test_the_erasure_warning_has_refunds_in_transferred_registrations():
    """Such refunds are still owed to the previous holder."""
    async with running_console() as (platform, _, sign_in):
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        member = await sign_in()
        ada = await refund_client.create_paid_order("Ada", IBAN)
        await refund_client.pay(ada, 700)
        body = {"contact": order_body("Bo")["contact"]}
        await platform.organizer.post(f"/v1/registrations/{ada['id']}/transfer", json=body)
        again = await order_by_transfer(platform, refund_client.event, "Ada")
        await member.open(f"/console/events/{refund_client.event}/people/{again['id']}")
        await member.send({"action": "erase"})
        assert member.confirmation.startswith("Erase the data of Ada, who is owed €7?")


async def test_the_erasure_warning_has_refunds_in_an_unsent_file():
    """The erasure would remove the payer's account from the file."""
    async with running_console() as (platform, _, sign_in):
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        member = await sign_in()
        ada = await refund_client.create_paid_order("Ada", IBAN)
        await refund_client.refund(ada)
        file = await refund_client.create_file()
        await member.open(f"/console/events/{refund_client.event}/people/{ada['id']}")
        await member.send({"action": "erase"})
        assert member.confirmation.startswith("Erase the data of Ada, who is owed €25?")
        await platform.organizer.post(f"{refund_client.path}/refund-files/{file['id']}/sent")
        due = await platform.organizer.get(
            f"{refund_client.path}/refunds-due", params={"email": "ada@example.org"}
        )
        assert due.json()["items"] == []


async def test_saving_an_unchanged_address_changes_nothing():
    """The form of a cancelled registration is prefilled with the address."""
    async with running_console() as (platform, _, sign_in):
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        member = await sign_in()
        ada = await refund_client.create_paid_order("Ada", IBAN)
        await refund_client.refund(ada)
        await member.open(f"/console/events/{refund_client.event}/people/{ada['id']}")
        await member.send({"action": "address", "address": "ada@example.org"})
        assert member.page.status_code == 200


async def test_console_separates_overpayment_from_refund_awaiting_a_decision():
    """Ada paid €33 for a €25 ticket.

    The extra €8 is owed whether or not the organizer decides to refund the ticket.
    """
    async with running_console() as (platform, _, sign_in):
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        member = await sign_in()
        ada = await order_by_transfer(platform, refund_client.event, "Ada")
        await refund_client.pay(ada, 3300)
        await refund_client.cancel(ada)
        text = await member.open(f"/console/events/{refund_client.event}/people/{ada['id']}")
        assert "Refund €25, or keep it?" in text
        assert re.search(r'Undecided\s*</div>\s*<span class="number">€25.00', text)
        assert re.search(r'To refund\s*</div>\s*<span class="number">€8.00', text)
        assert "€25 undecided" in await member.open(
            f"/console/events/{refund_client.event}/people?status=cancelled"
        )
