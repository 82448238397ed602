"""The history of a registration."""

import pytest

from tests.support.clock import wall_clock
from tests.support.house import a_house, person
from tests.support.registrations.history import mail
from veltrix.ports.notification.notice_partitions import follow_up_partition
from veltrix.ports.notification.notices import Notice, Planned


async def history(house, registration):
    """What happened, the oldest first."""
    answer = await house.organizer.get(f"/v1/registrations/{registration}/history")
    assert answer.status_code == 200, answer.text
    return answer.json()["items"][::-1]


async def test_a_history_has_everything_and_by_whom():
    """What people, organizers and the system did, with payments, check-ins, notes and mails."""
    async with a_house() as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 1}], payment={"at_door": True})
        first = (await house.register(event, person("Bo"))).json()
        made = (await house.register(event)).json()
        ada = made["registration"]["id"]
        await house.public.post(f"/v1/registrations/{first['link']}/cancel")
        path = f"/v1/registrations/{ada}"
        for amount_minor in (3000, -500):
            paid = await house.organizer.post(f"{path}/payments", json={"amount_minor": amount_minor})
            assert paid.status_code == 200, paid.text
        await house.public.patch(f"/v1/registrations/{made['link']}", json={"contact": {"name": "Ada King"}})
        ticket = (await house.public.get(f"/v1/registrations/{made['link']}")).json()["registration"][
            "seats"
        ][0]["ticket"]
        scan = {"ticket": ticket, "scan_id": "one"}
        assert (await house.organizer.post(f"/v1/events/{event}/check-ins", json=scan)).status_code == 200
        await house.organizer.patch(f"{path}/note", json={"text": "Late", "tags": ["vip"]})
        await mail(house)
        found = await history(house, ada)
        assert sorted(
            (each["kind"], each["by"], each.get("amount_minor")) for each in found if each["kind"] != "mail"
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
        mails = [each for each in found if each["kind"] == "mail"]
        assert {each["status"] for each in mails} == {"pending"}
        told = {"waitlisted", "promoted", "payment_recorded", "refunded", "changed"}
        assert told == {each["notice"] for each in mails}
        others = await history(house, first["registration"]["id"])
        kinds = [each["kind"] for each in others if each["kind"] != "mail"]
        assert kinds == ["registration.confirmed", "registration.cancelled"]


async def test_a_history_goes_on_when_a_registration_changes_hands():
    """It has the time of its earlier holder, also for an organizer who cannot see who that was."""
    async with a_house() as house:
        event = await house.open_event()
        made = (await house.register(event)).json()
        body = {"contact": {"name": "Bo", "email": "bo@example.org"}}
        passed = await house.public.post(f"/v1/registrations/{made['link']}/transfer", json=body)
        assert passed.status_code == 200, passed.text
        found = await history(house, made["registration"]["id"])
        assert [each["kind"] for each in found] == ["registration.confirmed", "registration.transferred"]
        assert (
            await house.organizer.get(f"/v1/registrations/{passed.json()['registration']['id']}/history")
        ).status_code == 200
        assert (await house.public.get(f"/v1/registrations/{made['link']}/history")).status_code == 401


@pytest.mark.parametrize("paid", [True, False])
async def test_a_reminder_to_pay_is_only_shown_while_something_is_due(paid):
    """It is planned with the reservation. Who has paid gets none, and nobody for a cancelled event."""
    transfer = {"account_holder": "Acme", "iban": "DE89370400440532013000", "days": 14}
    async with a_house() as house:
        event = await house.open_event(payment={"transfer": transfer})
        made = (await house.register(event)).json()["registration"]["id"]
        about = await house.ledger.registration(made)
        planned = Notice("ntc_1", "acme", event, follow_up_partition(0), 1, "payment_due", made, about.person,
                         "smtp", "", house.clock.now_ms() + 86_400_000)  # fmt: skip
        await house.notices.record(0, 0, 1, Planned([planned]))
        assert [each.get("notice") for each in await history(house, made)] == [None, "payment_due"]
        if paid:
            await house.organizer.post(f"/v1/registrations/{made}/payments", json={"amount_minor": 2500})
        else:
            await house.organizer.post(f"/v1/events/{event}/cancel")
        assert "payment_due" not in [each.get("notice") for each in await history(house, made)]


async def test_facts_of_one_millisecond_keep_their_order():
    """The history follows the order of the decisions where timestamps are equal."""
    async with a_house() as house:
        wall_clock.freeze()
        made = (await house.register(await house.open_event())).json()
        assert (await house.public.post(f"/v1/registrations/{made['link']}/cancel")).status_code == 200
        await mail(house)
        entries = await history(house, made["registration"]["id"])
        kinds = [entry["kind"] for entry in entries if entry["kind"] != "mail"]
        assert kinds == ["registration.confirmed", "registration.cancelled"]
