"""Tests of `GET /v1/registrations/{id}/history`, which shows organizers a registration's changes and mails.

A notice is a planned or sent mail. `record_mail_notices` creates the notices for the changes so far, without
sending them.
"""

import pytest

from tests.support.clock import wall_clock
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import order_body, running_platform
from tests.support.registrations.history import record_mail_notices
from tests.support.rescheduling import event_with_mail, settle
from veltrix.domain import limits
from veltrix.ports.notification.notice_partitions import follow_up_partition
from veltrix.ports.notification.notices import Notice, PlannedNotices


async def history(platform, registration):
    """Return the registration's history entries, oldest first."""
    response = await platform.organizer.get(f"/v1/registrations/{registration}/history")
    assert response.status_code == 200, response.text
    return response.json()["items"][::-1]


async def test_history_lists_every_action_with_its_actor():
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 1}], payment={"at_door": True})
        first = (await platform.register(event, order_body("Bo"))).json()
        created = (await platform.register(event)).json()
        ada = created["registration"]["id"]
        await platform.public.post(f"/v1/registrations/{first['link']}/cancel")
        path = f"/v1/registrations/{ada}"
        for amount_minor in (3000, -500):
            paid = await platform.organizer.post(f"{path}/payments", json={"amount_minor": amount_minor})
            assert paid.status_code == 200, paid.text
        await platform.public.patch(
            f"/v1/registrations/{created['link']}", json={"contact": {"name": "Ada King"}}
        )
        ticket = (await platform.public.get(f"/v1/registrations/{created['link']}")).json()["registration"][
            "seats"
        ][0]["ticket"]
        scan = {"ticket": ticket, "scan_id": "one"}
        assert (await platform.organizer.post(f"/v1/events/{event}/check-ins", json=scan)).status_code == 200
        await platform.organizer.patch(f"{path}/note", json={"text": "Late", "tags": ["vip"]})
        await record_mail_notices(platform)
        entries = await history(platform, ada)
        assert sorted(
            (entry["kind"], entry["by"], entry.get("amount_minor"))
            for entry in entries
            if entry["kind"] != "mail"
        ) == sorted(
            [
                ("registration.waitlisted", "registrant", None),
                ("registration.promoted", "system", None),
                ("registration.payment_recorded", "organizer", 3000),
                ("registration.payment_recorded", "organizer", -500),
                ("registration.changed", "registrant", None),
                ("seat.checked_in", "organizer", None),
                ("note.changed", "organizer", None),
            ],
            key=str,
        )
        mails = [entry for entry in entries if entry["kind"] == "mail"]
        assert {entry["status"] for entry in mails} == {"pending"}
        expected_notices = {"waitlisted", "promoted", "payment_recorded", "refunded", "changed"}
        assert expected_notices == {entry["notice"] for entry in mails}
        others = await history(platform, first["registration"]["id"])
        kinds = [entry["kind"] for entry in others if entry["kind"] != "mail"]
        assert kinds == ["registration.confirmed", "registration.cancelled"]


async def test_history_is_kept_after_a_ticket_transfer():
    async with running_platform() as platform:
        event = await platform.open_event()
        created = (await platform.register(event)).json()
        body = {"contact": {"name": "Bo", "email": "bo@example.org"}}
        transferred = await platform.public.post(f"/v1/registrations/{created['link']}/transfer", json=body)
        assert transferred.status_code == 200, transferred.text
        entries = await history(platform, created["registration"]["id"])
        assert [entry["kind"] for entry in entries] == ["registration.confirmed", "registration.transferred"]
        assert (
            await platform.organizer.get(
                f"/v1/registrations/{transferred.json()['registration']['id']}/history"
            )
        ).status_code == 200
        assert (await platform.public.get(f"/v1/registrations/{created['link']}/history")).status_code == 401


@pytest.mark.parametrize("paid", [True, False])
async def test_payment_reminder_is_hidden_after_payment_or_event_cancellation(paid):
    transfer = {"account_holder": "Acme", "iban": "DE89370400440532013000", "days": 14}
    async with running_platform() as platform:
        event = await platform.open_event(payment={"transfer": transfer})
        registration_id = (await platform.register(event)).json()["registration"]["id"]
        registration = await platform.ledger.registration(registration_id)
        planned = Notice(
            "ntc_1",
            "acme",
            event,
            follow_up_partition(0),
            seq=1,
            kind="payment_due",
            registration=registration_id,
            recipient=registration.person,
            channel="smtp",
            key_id="",
            created_ms=platform.clock.now_ms() + 86_400_000,
        )
        await platform.notices.record(0, 0, 1, PlannedNotices([planned]))
        assert [entry.get("notice") for entry in await history(platform, registration_id)] == [
            None,
            "payment_due",
        ]
        if paid:
            await platform.organizer.post(
                f"/v1/registrations/{registration_id}/payments", json={"amount_minor": 2500}
            )
        else:
            await platform.organizer.post(f"/v1/events/{event}/cancel")
        assert "payment_due" not in [
            entry.get("notice") for entry in await history(platform, registration_id)
        ]


async def test_entries_with_equal_timestamps_are_in_decision_order():
    async with running_platform() as platform:
        wall_clock.freeze()
        created = (await platform.register(await platform.open_event())).json()
        assert (await platform.public.post(f"/v1/registrations/{created['link']}/cancel")).status_code == 200
        await record_mail_notices(platform)
        entries = await history(platform, created["registration"]["id"])
        kinds = [entry["kind"] for entry in entries if entry["kind"] != "mail"]
        assert kinds == ["registration.confirmed", "registration.cancelled"]


@pytest.mark.extended
@pytest.mark.parametrize("paid", [True, False])
async def test_payment_reminder_that_an_outage_prevented_is_shown_only_if_the_order_stayed_unpaid(paid):
    async with event_with_mail(**TRANSFER_PAYMENT) as harness:
        platform = harness.platform
        response = await platform.register(harness.event, order_body(payment="transfer"))
        order = response.json()["registration"]
        await settle()
        if paid:
            body = {"amount_minor": order["payment"]["due_minor"], "source": "transfer"}
            await platform.organizer.post(f"/v1/registrations/{order['id']}/payments", json=body)
        wall_clock.advance(25 * limits.DAY_MS)
        await settle()
        entries = await history(platform, order["id"])
        statuses = [entry["status"] for entry in entries if entry.get("notice") == "payment_due"]
        assert statuses == ([] if paid else ["expired"])
