"""Tests of the safeguards for bank transfers after a backup is restored.

A refund that is owed in the backup may have been sent since. It is therefore "unconfirmed", and stays out of
SEPA refund files until the organizer says whether it was sent. Tickets cost €25.
"""

from __future__ import annotations

from tests.support.console.browsing import running_console
from tests.support.invoices.business import SELLER, invoicing_platform
from tests.support.payments.refund_files import IBAN, RefundFileClient, recorded_refunds
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import notices_of, order_body, running_platform
from tests.support.restores import simulate_restore
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import buyer_notices

TWO_DAYS_TO_PAY = {"payment": {"transfer": TRANSFER_PAYMENT["payment"]["transfer"] | {"days": 2}}}


async def confirm(refund_client, *registrations, sent):
    """State whether the refunds of these registrations (by default, all) were already sent."""
    chosen = (
        {"registrations": [registration["id"] for registration in registrations]} if registrations else {}
    )
    path = f"{refund_client.path}/transfer-refunds/confirm"
    response = await refund_client.platform.organizer.post(path, json={"sent": sent} | chosen)
    assert response.status_code == 204, response.text


async def count_unconfirmed(refund_client):
    return (await refund_client.platform.organizer.get(f"{refund_client.path}/restore-tasks")).json()[
        "unconfirmed_refunds"
    ]


async def test_only_refunds_confirmed_as_unsent_go_into_a_file():
    """A refund confirmed as sent is recorded once, without a mail.

    Payments after the restore need no confirmation.
    """
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await refund_client.create_paid_order("Ada", IBAN)
        bo = await refund_client.create_paid_order("Bo", IBAN)
        await refund_client.refund(ada, bo)
        assert await count_unconfirmed(refund_client) == 0
        await simulate_restore(platform)
        assert await count_unconfirmed(refund_client) == 2
        cy = await refund_client.create_paid_order("Cy", IBAN)
        await refund_client.refund(cy)
        assert (await refund_client.create_file())["people"] == 1
        for _ in range(2):
            await confirm(refund_client, ada, sent=True)
        assert await refund_client.amount_due(ada) == 0
        assert await refund_client.amount_due(bo) == -2500
        assert await count_unconfirmed(refund_client) == 1
        await confirm(refund_client, sent=False)
        await confirm(refund_client, sent=True)
        assert await refund_client.amount_due(bo) == -2500
        assert await count_unconfirmed(refund_client) == 0
        assert await refund_client.transfers(await refund_client.create_file()) == [(IBAN, "25.00")]
        assert (await notices_of(platform))[NoticeKind.REFUNDED] == 0


async def assert_restore_blocks_open_files(refund_client, paths):
    """If the file is discarded, its refunds stay unconfirmed, because a lost file may have included them."""
    platform = refund_client.platform
    await simulate_restore(platform)
    assert await count_unconfirmed(refund_client) == 2
    assert (await platform.organizer.get(paths[0])).json()["type"].endswith("refunds_unconfirmed")
    assert (await platform.organizer.post(f"{paths[0]}/sent")).json()["state"] == "sent"
    assert (await platform.organizer.delete(paths[1])).is_success
    assert [(refund["name"], refund["unconfirmed"]) for refund in await refund_client.refunds()] == [
        ("Bo", True)
    ]
    assert (await notices_of(platform))[NoticeKind.REFUNDED] == 0


async def test_an_open_file_is_not_downloaded_again():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        paths = []
        for name in ("Ada", "Bo"):
            await refund_client.refund(await refund_client.create_paid_order(name, IBAN))
            paths.append(f"{refund_client.path}/refund-files/{(await refund_client.create_file())['id']}")
        await assert_restore_blocks_open_files(refund_client, paths)


async def test_an_open_file_of_rules_10_is_not_downloaded_again():
    """Ada's and Bo's refunds are each in an open file."""
    async with recorded_refunds("bank/open-files") as (refund_client, recorded):
        await assert_restore_blocks_open_files(refund_client, recorded["paths"])


async def test_another_restore_asks_again():
    """The refund may have been sent after the answer."""
    async with running_platform() as platform:
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        await refund_client.refund(await refund_client.create_paid_order("Ada", IBAN))
        await simulate_restore(platform)
        await confirm(refund_client, sent=False)
        await simulate_restore(platform)
        assert await count_unconfirmed(refund_client) == 1


async def test_a_previous_holder_gets_no_second_mail():
    """Mails to previous holders are derived from the money journal's entries, so they must be suppressed
    separately.
    """
    async with running_platform() as platform:
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await refund_client.create_paid_order("Ada", IBAN)
        path = f"/v1/registrations/{ada['id']}/transfer"
        assert (await platform.organizer.post(path, json={"contact": order_body("Bo")["contact"]})).is_success
        await refund_client.refund(ada)
        await simulate_restore(platform)
        await confirm(refund_client, sent=True)
        last = (await platform.ledger.facts(partition=0, after_seq=0, limit=1_000))[-1].fact
        assert len(last.entries) == 1
        assert buyer_notices(last) == []
        assert await refund_client.refunds() == []


async def test_a_short_hold_is_extended_without_a_mail():
    """The buyer may have paid, and must not be asked again."""
    async with running_platform() as platform:
        ada = await order_by_transfer(platform, await platform.open_event(**TWO_DAYS_TO_PAY), "Ada")
        await simulate_restore(platform)
        deadline_ms = (await platform.ledger.registration(ada["id"])).hold_deadline_ms
        assert deadline_ms >= (await platform.service.foundation.stores.restores.last()).holds_until_ms
        assert (await notices_of(platform))[NoticeKind.HOLD_EXTENDED] == 0


async def test_a_bank_transfer_is_matched_by_an_invoice_number_with_a_range():
    """Invoice numbers issued after a restore have an extra part, the range.

    The plain PARTY-0003 would be an invoice lost in the restore, and must not match Cy's.
    """
    async with invoicing_platform(**TRANSFER_PAYMENT) as (platform, event):
        await simulate_restore(platform)
        for name in ("Ada", "Bo", "Cy"):
            response = await platform.register(event, order_body(name, payment="transfer", invoice={}))
        cy = response.json()["registration"]["id"]
        (invoice,) = (await platform.organizer.get(f"/v1/registrations/{cy}/invoices")).json()["items"]
        rows = f"Date,Amount,Payer,Purpose\n2031-01-02,119.00,X,{invoice['number']}\n"
        rows += "2031-01-03,119.00,Y,PARTY-0003\n"
        path = f"/v1/bank-statements?event={event}"
        headers = {"content-type": "text/csv"}
        assert (await platform.organizer.post(path, content=rows, headers=headers)).is_success
        questions = (await platform.organizer.get(f"/v1/payment-questions?event={event}")).json()["items"]
        assert sorted(cy in str(question) for question in questions) == [False, True]


async def test_organizer_confirms_refunds_in_the_console():
    async with running_console() as (platform, _, sign_in):
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        owner = await sign_in()
        ada = await refund_client.create_paid_order("Ada", IBAN)
        bo = await refund_client.create_paid_order("Bo", IBAN)
        await refund_client.refund(ada, bo)
        await simulate_restore(platform)
        overview = await owner.open(f"/console/events/{refund_client.event}")
        assert "2 refunds may have been sent" in overview
        assert "Import your bank files since then again" in overview
        page = await owner.open(f"/console/events/{refund_client.event}/payments/refunds")
        assert "Were these refunds already sent?" in page
        assert "Create refund file" not in page
        assert "Refunds to send" not in page
        await owner.send({"action": "were_sent", "registrations": ada["id"], "money": "€25.00"})
        assert owner.confirmation.startswith("Did the bank send €25.00?")
        page = await owner.send({"action": "were_not_sent"})
        assert "Were these refunds already sent?" not in page
        assert "Create refund file" in page
        assert "Refunds to send" in page
        assert await refund_client.pending_refunds() == [("Bo", 2500, IBAN, None)]


async def test_the_task_to_upload_statements_ends_with_an_upload():
    """An upload for one event does not cover another, and a new restore reopens the task."""
    async with running_platform() as platform:
        events = [await platform.open_event(**TRANSFER_PAYMENT | {"slug": slug}) for slug in ("gala", "ball")]
        rows = "Date,Amount,Payer,Purpose\n2031-01-02,7.00,X,Rent\n"
        headers = {"content-type": "text/csv"}

        async def due_after(path=""):
            assert not path or (await platform.organizer.post(path, content=rows, headers=headers)).is_success
            responses = [
                await platform.organizer.get(f"/v1/events/{event}/restore-tasks") for event in events
            ]
            return [response.json()["statements_due"] for response in responses]

        await simulate_restore(platform)
        assert await due_after("/v1/bank-statements?dry_run=true") == [True, True]
        assert await due_after(f"/v1/bank-statements?event={events[0]}") == [False, True]
        assert await due_after("/v1/bank-statements") == [False, False]
        await simulate_restore(platform)
        assert await due_after() == [True, True]


async def test_organizer_with_invoice_details_is_warned_of_duplicate_invoices():
    async with running_console() as (platform, _, sign_in):
        page = f"/console/events/{await platform.open_event(**TRANSFER_PAYMENT)}"
        owner = await sign_in()
        await simulate_restore(platform)
        assert "creates duplicates" not in await owner.open(page)
        assert (await platform.organizer.put("/v1/invoice-details", json=SELLER)).is_success
        assert "creates duplicates" in await owner.open(page)
