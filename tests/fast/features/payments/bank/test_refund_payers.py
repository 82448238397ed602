"""Tests that a bank refund goes once to the person who paid, and is flagged unless it uses the paying
account.

Refunds are collected in a SEPA refund file, which reserves its money. Under rules 10, of release 0.7.0, it
did not. Money for a cancelled ticket is "undecided" until the organizer keeps or refunds it.
Tickets cost €25, and owed refunds are listed as (name, cents, IBAN, file id).
"""

import pytest

from tests.support.console.browsing import running_console
from tests.support.payments.refund_files import IBAN, OTHER_IBAN, RefundFileClient, recorded_refunds
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import EVENT, order_body, running_platform
from tests.support.series import courses
from tests.support.series.bookings import book, booking_body
from tests.support.series.date_changes import create_rebookable_series, notice_kinds, submit_date_change
from tests.support.series.date_changes import fetch_registration as shown
from veltrix.domain.commands import BeginRefund, EndRefund
from veltrix.domain.identifiers import received_id
from veltrix.domain.statement import statement_of
from veltrix.foundation.web.problems import Problem

pytestmark = pytest.mark.extended

THIRD_IBAN = "DE02120300000000202051"


async def open_event_with_refund_client(platform):
    return RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))


async def link_of(platform, registration):
    """Return the order page token of the registration's current holder."""
    return platform.signer.link(
        registration["id"], (await platform.ledger.registration(registration["id"])).holder
    )


async def enter_account(platform, ref, iban):
    body = {"account_holder": "Somebody", "iban": iban}
    return await platform.public.put(f"/v1/registrations/{ref}/refund-account", json=body)


async def refund_balances(platform, registration):
    """Return the registration's non-zero refund amounts in cents, by state."""
    stored = await platform.ledger.registration(registration["id"])
    statement = statement_of((await platform.ledger.event(stored.event)).event, stored)
    amounts = {
        "undecided": statement.undecided_minor,
        "owed": statement.owed_minor,
        "sending": statement.sending_minor,
        "refunded": statement.refunded_minor,
    }
    return {state: cents for state, cents in amounts.items() if cents != 0}


async def test_refund_is_listed_only_after_the_fee_is_decided():
    async with running_platform() as platform:
        refund_client = await open_event_with_refund_client(platform)
        ada = await refund_client.create_paid_order("Ada", IBAN)
        await refund_client.cancel(ada)
        assert await refund_client.pending_refunds() == []
        assert (await refund_client.create_file())["type"].endswith("no_refund_by_file")
        await refund_client.waive_fee(ada)
        assert await refund_client.pending_refunds() == [("Ada", 2500, IBAN, None)]


async def test_file_reserves_its_money_until_it_is_sent_or_discarded():
    async with running_platform() as platform:
        refund_client = await open_event_with_refund_client(platform)
        ada = await refund_client.create_paid_order("Ada", IBAN)
        await refund_client.refund(ada)
        file = await refund_client.create_file()
        assert await refund_balances(platform, ada) == {"sending": 2500}
        by_hand = await platform.organizer.post(
            f"/v1/registrations/{ada['id']}/payments", json={"amount_minor": -2500}
        )
        assert by_hand.json()["type"].endswith("refund_in_progress")
        await platform.organizer.delete(f"{refund_client.path}/refund-files/{file['id']}")
        assert await refund_balances(platform, ada) == {"owed": 2500}
        await platform.organizer.post(
            f"{refund_client.path}/refund-files/{(await refund_client.create_file())['id']}/sent"
        )
        assert await refund_balances(platform, ada) == {"refunded": 2500}


@pytest.mark.parametrize("appended", [False, True], ids=["before", "after"])
@pytest.mark.parametrize(
    ("step", "expected", "states"),
    [
        ("make", {"sending": 2500}, ["open"]),
        ("sent", {"refunded": 2500}, ["sent"]),
        ("discard", {"owed": 2500}, []),
    ],
)
async def test_interrupted_step_is_finished_in_the_background(monkeypatch, step, expected, states, appended):
    """The request fails before or after its command is appended to the log."""
    async with running_platform() as platform:
        refund_client = await open_event_with_refund_client(platform)
        gateway = platform.service.foundation.submitter.gateway
        ada = await refund_client.create_paid_order("Ada", IBAN)
        await refund_client.refund(ada)
        files = path = f"{refund_client.path}/refund-files"
        if step != "make":
            path += f"/{(await refund_client.create_file())['id']}" + "/sent" * (step == "sent")
        append = gateway.append_and_wait

        async def interrupted(envelope, *arguments):
            assert isinstance(envelope.body, BeginRefund | EndRefund)
            if appended:
                await append(envelope, *arguments)
            raise Problem("unavailable")

        with monkeypatch.context() as patch:
            patch.setattr(gateway, "append_and_wait", interrupted)
            response = await platform.organizer.request("DELETE" if step == "discard" else "POST", path)
        assert response.status_code == 503
        await platform.service.features.bank_refunds.files.schedule_unreserved_files()
        await platform.service.features.bank_refunds.files.work.run_round()
        assert await refund_balances(platform, ada) == expected
        assert [file["state"] for file in (await platform.organizer.get(files)).json()["items"]] == states


async def test_new_file_omits_money_refunded_concurrently(monkeypatch):
    async with running_platform() as platform:
        refund_client = await open_event_with_refund_client(platform)
        records = platform.service.foundation.stores.refund_files.records
        ada = await refund_client.create_paid_order("Ada", IBAN)
        bo = await refund_client.create_paid_order("Bo", OTHER_IBAN)
        await refund_client.refund(ada, bo)
        add = records.add

        async def add_late(record):
            await refund_client.pay(ada, -2500)
            return await add(record)

        monkeypatch.setattr(records, "add", add_late)
        assert await refund_client.transfers(await refund_client.create_file()) == [(OTHER_IBAN, "25.00")]


@pytest.mark.parametrize("is_sent", [True, False])
async def test_file_of_release_0_7_is_reserved_after_the_upgrade(is_sent):
    """The file's entry has no payment id, and includes Ada's undecided money.

    That money stays undecided if the file is discarded.
    """
    async with recorded_refunds("bank/file-with-undecided-money") as (refund_client, recorded):
        platform, ada = refund_client.platform, recorded["ada"]
        stores = platform.service.foundation.stores
        assert await refund_client.pending_refunds() == [("Ada", 2500, IBAN, "refund-1")]
        await platform.service.features.bank_refunds.files.schedule_unreserved_files()
        await platform.service.features.bank_refunds.files.work.run_round()
        assert await refund_balances(platform, ada) == {"sending": 2500}
        assert await refund_client.transfers({"id": "refund-1"}) == [(IBAN, "25.00")]
        path = f"{refund_client.path}/refund-files/refund-1"
        await (platform.organizer.post(f"{path}/sent") if is_sent else platform.organizer.delete(path))
        assert await refund_balances(platform, ada) == (
            {"refunded": 2500} if is_sent else {"undecided": 2500}
        )
        assert not (await stores.refund_files.records.get("acme", "refund-1")).value.entries[0].refused


async def test_an_account_that_was_entered_under_rules_10_gets_the_refund():
    """Ada paid from one account, and entered another for her refund."""
    async with recorded_refunds("bank/entered-account") as (refund_client, _):
        (refund,) = await refund_client.refunds()
        assert (refund["account"]["iban"], refund["paid_from"][0]["iban"]) == (OTHER_IBAN, IBAN)


async def test_two_accounts_get_their_own_money():
    async with running_platform() as platform:
        refund_client = await open_event_with_refund_client(platform)
        ada = await order_by_transfer(platform, refund_client.event, "Ada")
        await refund_client.import_transfer(ada, IBAN, euros=10)
        await refund_client.import_transfer(ada, OTHER_IBAN, 15, "Her Mother")
        await refund_client.refund(ada)
        assert await refund_client.pending_refunds() == [
            ("Ada", 1000, IBAN, None),
            ("Ada", 1500, OTHER_IBAN, None),
        ]
        file = await refund_client.create_file()
        assert await refund_client.transfers(file) == [(IBAN, "10.00"), (OTHER_IBAN, "15.00")]
        sent = await platform.organizer.post(f"{refund_client.path}/refund-files/{file['id']}/sent")
        assert not sent.json()["refused"]
        assert await refund_client.pending_refunds() == []


async def test_a_refund_stays_the_payers_when_all_tickets_are_transferred():
    """The new holder's account is only for their own money. The payer can enter another one."""
    async with running_platform() as platform:
        refund_client = await open_event_with_refund_client(platform)
        ada = await order_by_transfer(platform, refund_client.event, "Ada", tickets=2)
        await refund_client.import_transfer(ada, IBAN, euros=50)
        path = f"/v1/registrations/{ada['id']}"
        await platform.organizer.post(f"{path}/cancel", json={"seat": ada["seats"][1]["number"]})
        await refund_client.waive_fee(ada)
        await platform.organizer.post(f"{path}/transfer", json={"contact": order_body("Bo")["contact"]})
        bo = await link_of(platform, ada)
        assert (await enter_account(platform, bo, OTHER_IBAN)).status_code == 204
        (refund,) = await refund_client.refunds()
        assert await refund_client.pending_refunds() == [("Ada", 2500, IBAN, None)]
        assert refund["previous_holder"] is True
        assert "DE89 … 3000" not in (await platform.public.get(f"/r/{bo}")).text
        body = {"account_holder": "Bo", "iban": OTHER_IBAN}
        for_ada = await platform.public.put(
            f"/v1/registrations/{bo}/refund-account?order={refund['order']}", json=body
        )
        assert for_ada.json()["type"].endswith("organizers_only")
        assert (
            await enter_account(platform, platform.signer.order_link(ada["id"], holder=1), THIRD_IBAN)
        ).status_code == 204
        await refund_client.refund(ada)
        assert await refund_client.transfers(await refund_client.create_file()) == [(THIRD_IBAN, "50.00")]


@pytest.mark.parametrize(
    ("iban", "account_holder", "payer"),
    [
        (IBAN, "A. L.", "Ada"),
        (THIRD_IBAN, "Kim und Ada", "Ada"),
        (THIRD_IBAN, "Example Engines Ltd", "Ada"),
        (OTHER_IBAN, "BO", "Bo"),
    ],
)
async def test_a_transfer_that_is_not_due_is_refunded_to_its_sender(iban, account_holder, payer):
    """Without a reference, the account or name identifies the sender. The fallback is the previous payer."""
    async with running_platform() as platform:
        refund_client = await open_event_with_refund_client(platform)
        ada = await refund_client.create_paid_order("Ada", IBAN)
        body = {"contact": order_body("Bo")["contact"]}
        await platform.organizer.post(f"/v1/registrations/{ada['id']}/transfer", json=body)
        bo = await link_of(platform, ada)
        await enter_account(platform, bo, OTHER_IBAN)
        await refund_client.import_transfer(
            ada | {"payment": {"reference": "tickets"}}, iban, 10, account_holder
        )
        assert await refund_client.pending_refunds() == [(payer, 1000, iban, None)]
        assert (f"… {iban[-4:]}" in (await platform.public.get(f"/r/{bo}")).text) == (payer == "Bo")


@pytest.mark.parametrize("new_holder", ["Bo", "Ada Bo"])
async def test_payment_with_the_buyers_reference_after_a_ticket_transfer_is_the_buyers(new_holder):
    async with running_platform() as platform:
        refund_client = await open_event_with_refund_client(platform)
        ada = await order_by_transfer(platform, refund_client.event, "Ada")
        contact = order_body("Bo")["contact"] | {"name": new_holder}
        await platform.organizer.post(f"/v1/registrations/{ada['id']}/transfer", json={"contact": contact})
        await refund_client.import_transfer(ada, IBAN, 25, "Ada Bo")
        await refund_client.refund(ada)
        await enter_account(platform, await link_of(platform, ada), OTHER_IBAN)
        assert await refund_client.pending_refunds() == [("Ada", 2500, IBAN, None)]


async def test_refund_to_a_different_account_is_flagged_until_erasure():
    async with running_console() as (platform, _, sign_in):
        refund_client = await open_event_with_refund_client(platform)
        ada = await refund_client.create_paid_order("Ada", IBAN)
        await refund_client.refund(ada)
        member = await sign_in()
        history = f"/v1/registrations/{ada['id']}/history"
        page = f"/console/events/{refund_client.event}/payments/refunds"
        await enter_account(platform, await link_of(platform, ada), IBAN)
        assert "Not the account that paid" not in await member.open(page)
        await enter_account(platform, await link_of(platform, ada), OTHER_IBAN)
        (refund,) = await refund_client.refunds()
        assert refund["paid_from"] == [{"account_holder": "Ada Löwe", "iban": IBAN}]
        for path in (page, f"/console/events/{refund_client.event}/people/{ada['id']}"):
            text = await member.open(path)
            assert "Not the account that paid" in text
            assert IBAN in text
            assert OTHER_IBAN in text
        entries = (await platform.organizer.get(history)).json()["items"]
        assert [(entry["by"], entry["iban"], entry["paid_from"]) for entry in entries if "iban" in entry] == [
            ("registrant", OTHER_IBAN, [IBAN])
        ]
        await platform.organizer.post(f"{refund_client.path}/erasures", json={"email": "ada@example.org"})
        accounts = platform.service.foundation.stores.refund_accounts
        assert await accounts.entered("acme", [refund["order"]]) == {}
        assert IBAN not in (await platform.organizer.get(history)).text


async def assert_rebooking_leaves_money_in_file(refund_client, ada, file, other_date):
    platform = refund_client.platform
    assert (await submit_date_change(platform, await link_of(platform, ada), other_date)).status_code == 303
    (new,) = (await platform.organizer.get(f"/v1/events/{other_date}/registrations")).json()["items"]
    assert await RefundFileClient(platform, other_date).amount_due(new) == 2500
    sent = await platform.organizer.post(f"{refund_client.path}/refund-files/{file}/sent")
    assert not sent.json()["refused"]
    assert await refund_balances(platform, ada) == {"refunded": 2500}


async def test_money_in_a_refund_file_cannot_pay_for_a_rebooking():
    async with running_platform() as platform:
        _, events = await create_rebookable_series(
            platform, categories=EVENT["categories"], **TRANSFER_PAYMENT
        )
        refund_client = RefundFileClient(platform, events[0])
        ada = await refund_client.create_paid_order("Ada", IBAN)
        await platform.organizer.post(f"{refund_client.path}/cancel")
        await refund_client.waive_fee(ada)
        file = await refund_client.create_file()
        await assert_rebooking_leaves_money_in_file(refund_client, ada, file["id"], events[1])


async def test_money_in_a_refund_file_of_rules_10_cannot_pay_for_a_rebooking():
    """Ada's date of a series was cancelled, and her refund is in an open file."""
    async with recorded_refunds("bank/file-for-cancelled-date") as (refund_client, recorded):
        await assert_rebooking_leaves_money_in_file(
            refund_client, recorded["ada"], recorded["file"], recorded["other_date"]
        )


async def test_paying_and_entered_accounts_follow_a_rebooking():
    async with running_platform() as platform:
        _, events = await create_rebookable_series(
            platform, categories=EVENT["categories"], **TRANSFER_PAYMENT
        )
        ada = await RefundFileClient(platform, events[0]).create_paid_order("Ada", IBAN)
        refund_client = RefundFileClient(platform, events[1])
        await enter_account(platform, await link_of(platform, ada), OTHER_IBAN)
        await submit_date_change(platform, await link_of(platform, ada), events[1])
        await refund_client.refund(
            *(await platform.organizer.get(f"{refund_client.path}/registrations")).json()["items"]
        )
        (refund,) = await refund_client.refunds()
        assert (refund["account"]["iban"], refund["paid_from"][0]["iban"]) == (OTHER_IBAN, IBAN)


async def test_two_registrations_on_one_date_are_listed_once():
    """One date of the booking is rebooked to the booking's other date."""
    async with running_platform() as platform:
        _, events = await create_rebookable_series(
            platform, categories=EVENT["categories"], **TRANSFER_PAYMENT
        )
        dates = (await book(platform, booking_body(events[:2], payment="at_door"))).json()["dates"]
        first, second = ({"id": platform.signer.read_link(date["link"]).registration} for date in dates)
        refund_client = RefundFileClient(platform, events[1])
        for registration in (first, second):
            payment = {"amount_minor": 2500, "source": "transfer"}
            await platform.organizer.post(f"/v1/registrations/{registration['id']}/payments", json=payment)
        await refund_client.refund(second)
        assert (await submit_date_change(platform, dates[0]["link"], events[1])).status_code == 303
        registrations = (await platform.organizer.get(f"{refund_client.path}/registrations")).json()["items"]
        await refund_client.refund(*(other for other in registrations if other["id"] != second["id"]))
        assert await refund_client.pending_refunds() == [("Ada", 5000, None, None)]
        path = f"{refund_client.path}/transfer-refunds"
        cursor = (await platform.organizer.get(path, params={"limit": 1})).json()["next_cursor"]
        assert (await platform.organizer.get(path, params={"cursor": cursor})).json()["items"] == []


async def test_rules_10_file_is_outdated_only_for_money_refunded_otherwise():
    """Ada's and Bo's refunds are in an open file, and Bo was then refunded by hand."""
    async with recorded_refunds("bank/outdated-file") as (refund_client, recorded):
        platform, bo = refund_client.platform, recorded["bo"]
        for _ in range(2):
            (file,) = (await platform.organizer.get(f"{refund_client.path}/refund-files")).json()["items"]
            assert file["outdated"] == [bo["id"]]
            await platform.service.features.bank_refunds.files.schedule_unreserved_files()
            await platform.service.features.bank_refunds.files.work.run_round()


@pytest.mark.parametrize("was_entered", [True, False])
@pytest.mark.parametrize(("payment", "paid_from"), [("imported", IBAN), ("by-hand", "")])
async def test_refund_after_a_0_7_ticket_transfer_goes_to_the_paying_account(payment, paid_from, was_entered):
    """Ada paid, and transferred her registration to Bo, who enters his account before or after the update.

    If the paying account is unknown, the holder's account is used and flagged.
    """
    snapshot = f"bank/ticket-transfer-{payment}{'-entered' if was_entered else ''}"
    async with running_console(snapshot=snapshot) as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        refund_client, ada = RefundFileClient(platform, platform.recorded["event"]), platform.recorded["ada"]
        await refund_client.refund(ada)
        bo = await link_of(platform, ada)
        if not was_entered:
            await enter_account(platform, bo, OTHER_IBAN)
        (refund,) = await refund_client.refunds()
        assert (refund["unknown_payer"], refund["other_account"]) == (True, not paid_from)
        text = await (await sign_in()).open(f"/console/events/{refund_client.event}/payments/refunds")
        assert "Paid by a previous ticket holder" in text
        assert ("Not the account that paid" in text) == (not paid_from)
        text = await (await sign_in()).open(f"/console/events/{refund_client.event}/people/{ada['id']}")
        assert ("Not the account that paid" in text) == (not paid_from)
        text = (await platform.public.get(f"/r/{bo}")).text
        assert "… 3000" not in text
        assert ("is refunded to them" in text) == bool(paid_from)
        assert await refund_client.transfers(await refund_client.create_file()) == [
            (paid_from or OTHER_IBAN, "25.00")
        ]


async def test_the_refund_of_a_transferred_ticket_has_its_payers_reference():
    """The payer has never seen the new holder's reference."""
    async with running_platform() as platform:
        refund_client = await open_event_with_refund_client(platform)
        ada = await refund_client.create_paid_order("Ada", IBAN)
        ticket_number = ada["seats"][0]["number"]
        body = {"contact": order_body("Bo")["contact"], "seat": ticket_number}
        await platform.organizer.post(f"/v1/registrations/{ada['id']}/transfer", json=body)
        await refund_client.refund({"id": received_id(ada["id"], ticket_number)})
        file = await platform.organizer.get(
            f"{refund_client.path}/refund-files/{(await refund_client.create_file())['id']}"
        )
        assert f"<Ustrd>{ada['payment']['reference']} " in file.text


async def test_a_new_holder_is_not_notified_of_a_payment_for_the_buyers_other_occurrences():
    """The buyer's reference is that of the first occurrence, which they have transferred unpaid."""
    async with running_platform() as platform:
        _, events = await courses.create_course_series(
            platform, **TRANSFER_PAYMENT | {"categories": EVENT["categories"]}
        )
        created = (await book(platform, booking_body(events, payment="transfer"))).json()
        first, *kept = [await shown(platform, date["link"]) for date in created["dates"]]
        body = {"contact": order_body("Bo")["contact"]}
        assert (
            await platform.organizer.post(f"/v1/registrations/{first['id']}/transfer", json=body)
        ).is_success
        before = await notice_kinds(platform)
        await RefundFileClient(platform, events[0]).import_transfer(first, IBAN, 25 * len(kept))
        assert (await shown(platform, created["dates"][-1]["link"]))["payment"]["paid_minor"] == 2500
        assert [
            kind for event, kind in (await notice_kinds(platform))[len(before) :] if event == events[0]
        ] == []
