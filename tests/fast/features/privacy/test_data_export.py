"""Tests for the GDPR export of a person's data, requested by the organizer or through the person's private
order link.

For each event, the export lists registrations, `decisions` (the person's requests with their outcomes) and
`notices` (mails to the person). `choices` are the person's mail preferences.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from typing import Any

import pytest

from tests.support.platform import Platform, order_body, running_platform, until
from tests.support.series.bookings import book, booking_body, open_dates
from veltrix.formats.encoding.encryption import AddressHashes
from veltrix.ports.notification.notices import Notice, NoticeStatus, PlannedNotices, Result
from veltrix.ports.notification.settings import Reason, Suppression


@pytest.fixture
async def platform() -> AsyncIterator[Platform]:
    async with running_platform() as platform:
        yield platform


async def export(platform: Platform, **query: str) -> dict[str, Any]:
    """Request a person's data export as the organizer."""
    response = await platform.organizer.get("/v1/people/export", params=query)
    assert response.status_code == 200, response.text
    body: dict[str, Any] = response.json()
    return body


async def create_history(platform: Platform) -> tuple[str, dict[str, Any]]:
    """Give Ada a registration, a name change, a refused request, a mail and an unsubscription.

    Bob's registration and two notices to other recipients must stay out of her export.
    """
    event = await platform.open_event(
        one_per_email=True, form={"questions": [{"key": "diet", "label": "Diet"}]}
    )
    created = (await platform.register(event, order_body("Ada", answers={"diet": "vegan"}))).json()
    await platform.public.patch(
        f"/v1/registrations/{created['link']}", json={"contact": {"name": "Ada King"}}
    )
    await platform.register(event, order_body("Ada"))
    await platform.register(event, order_body("Bob"))
    person_hash = (await export(platform, email="ada@example.org"))["events"][0]["person"]
    registration = created["registration"]["id"]
    for number, (recipient, channel) in enumerate(
        [(person_hash, "spool"), ("somebody", "spool"), ("ep_1", "webhook")], 1
    ):
        notice = Notice(
            f"ntc_{number:032d}",
            "acme",
            event,
            partition=0,
            seq=number,
            kind="confirmed",
            registration=registration,
            recipient=recipient,
            channel=channel,
            key_id="k",
            created_ms=5,
        )
        await platform.notices.record(0, number - 1, number, PlannedNotices([notice]))
    for claimed in await platform.notices.claim(now_ms=10**15, limit=9, lease_ms=1000):
        result = Result(
            claimed.notice.id, claimed.fence, NoticeStatus.ACCEPTED, "", at_ms=10, outcome="accepted"
        )
        await platform.notices.finish([result])
    address = AddressHashes.from_secret(platform.signer.secret).of("acme", "ada@example.org")
    await platform.notification_settings.suppress(
        [Suppression("acme", address, "reminder", Reason.UNSUBSCRIBE, created_ms=7)]
    )
    return event, created


async def test_export_has_all_data_of_the_person_and_nobody_else(platform: Platform):
    event, created = await create_history(platform)
    report = await export(platform, email=" ADA@example.org ")
    [event_data] = report["events"]
    assert event_data["event"] == event
    assert [
        (registration["status"], registration["contact"]["name"])
        for registration in event_data["registrations"]
    ] == [("confirmed", "Ada King")]
    decisions = [
        (decision["request"], decision["outcome"], decision["refusal"])
        for decision in event_data["decisions"]
    ]
    assert decisions == [
        ("register", "accepted", None),
        ("change_answers", "accepted", None),
        ("register", "refused", "already_registered"),
    ]
    names = [decision["data"]["name"] for decision in event_data["decisions"]]
    assert names == ["Ada", "Ada King", "Ada"]
    assert event_data["decisions"][0]["data"]["answers"] == {"diet": "vegan"}
    [notice] = event_data["notices"]
    assert (notice["registration"], notice["status"]) == (created["registration"]["id"], "accepted")
    assert [attempt["outcome"] for attempt in notice["attempts"]] == ["accepted"]
    assert [(choice["category"], choice["reason"]) for choice in report["choices"]] == [
        ("reminder", "unsubscribe")
    ]
    assert (report["email"], report["bounced"]) == ("ada@example.org", False)
    assert "bob" not in str(report).lower()


async def test_export_covers_all_or_one_of_the_organizers_events(platform: Platform):
    events = [await platform.open_event() for _ in range(3)]
    for event in events[:2]:
        await platform.register(event, order_body("Ada"))
    report = await export(platform, email="ada@example.org")
    assert {event_data["event"] for event_data in report["events"]} == set(events[:2])
    single_event = await export(platform, email="ada@example.org", event=events[1])
    assert [event_data["event"] for event_data in single_event["events"]] == [events[1]]
    assert (await export(platform, email="nobody@example.org"))["events"] == []
    other = platform.client(await platform.new_key("read", organizer="other"))
    query = {"email": "ada@example.org"}
    assert (await other.get("/v1/people/export", params=query)).json()["events"] == []
    response = await other.get("/v1/people/export", params=query | {"event": events[0]})
    assert response.status_code == 404
    assert (await platform.public.get("/v1/people/export", params=query)).status_code == 401
    for invalid_query in ({}, {"email": "no address"}):
        assert (await platform.organizer.get("/v1/people/export", params=invalid_query)).status_code in (
            400,
            422,
        )


async def test_a_link_shows_its_registration_only(platform: Platform):
    """Anyone can get a link by registering with another person's address."""
    event = await platform.open_event()
    first = (await platform.register(event, order_body("Ada"))).json()
    second = (await platform.register(event, order_body("Ada"))).json()
    report = (await platform.public.get(f"/v1/registrations/{second['link']}/export")).json()
    [event_data] = report["events"]
    assert [registration["id"] for registration in event_data["registrations"]] == [
        second["registration"]["id"]
    ]
    assert {decision["registration"] for decision in event_data["decisions"]} == {
        second["registration"]["id"]
    }
    assert first["registration"]["id"] not in str(report)
    assert report["email"] == "ada@example.org"


async def test_ticket_link_exports_only_that_attendees_data(platform: Platform):
    await platform.wait_for_rules_adoption()
    diet = {"key": "diet", "label": "Diet", "scope": "seat"}
    event = await platform.open_event(form={"questions": [diet, {"key": "firm", "label": "Firm"}]})
    guests = [
        {
            "category": "std",
            "attendee": {"name": name, "email": f"{name}@example.org"},
            "answers": {"diet": name},
        }
        for name in ("gus", "hal")
    ]
    body = order_body("Ada", answers={"firm": "Ada Ltd"}, metadata={"from": "Ada's campaign"})
    created = (await platform.register(event, body | {"seats": [{"category": "std"}, *guests]})).json()
    registration = created["registration"]["id"]
    link = platform.signer.ticket_link(registration, 2, holder=1)  # Gus's: ticket 2, first holder
    changed = await platform.public.patch(
        f"/v1/registrations/{link}", json={"answers": {"diet": "gus: rice"}}
    )
    assert changed.status_code == 200, changed.text
    report = (await platform.public.get(f"/v1/registrations/{link}/export")).json()
    [event_data] = report["events"]
    assert [(ticket["number"], ticket["name"], ticket["answers"]) for ticket in event_data["seats"]] == [
        (2, "gus", {"diet": "gus: rice"})
    ]
    assert [(decision["request"], decision["data"]["name"]) for decision in event_data["decisions"]] == [
        ("change_answers", "gus")
    ]
    assert (report["email"], event_data["registrations"]) == ("gus@example.org", [])
    assert not re.search(r"\bada\b|\bhal\b", str(report).lower())  # ids may have these letters
    contact_export = (await platform.public.get(f"/v1/registrations/{created['link']}/export")).text
    assert "gus: rice" not in contact_export, "the contact named the guest, but sees none of their answers"


async def test_exports_after_a_transfer_separate_old_and_new_holder(platform: Platform):
    event = await platform.open_event()
    created = (await platform.register(event, order_body("Ada"))).json()
    transferred = await platform.public.post(
        f"/v1/registrations/{created['link']}/transfer",
        json={"contact": {"name": "Bob", "email": "bob@example.org"}},
    )
    assert transferred.is_success, transferred.text
    bob = await export(platform, email="bob@example.org")
    assert [decision["request"] for decision in bob["events"][0]["decisions"]] == ["transfer"]
    assert "ada@" not in str(bob).lower()
    ada = await export(platform, email="ada@example.org")
    assert [decision["request"] for decision in ada["events"][0]["decisions"]] == ["register"]
    assert ada["events"][0]["registrations"] == []
    assert (await platform.public.get(f"/v1/registrations/{created['link']}/export")).status_code in (
        403,
        410,
    )
    registration = await platform.ledger.registration(created["registration"]["id"])
    new_link = platform.signer.link(registration.id, registration.holder)
    new_holder_export = (await platform.public.get(f"/v1/registrations/{new_link}/export")).text.lower()
    assert "bob@" in new_holder_export
    assert "ada@" not in new_holder_export


async def test_export_after_erasure_has_no_personal_data(platform: Platform):
    event, created = await create_history(platform)
    await platform.organizer.post(f"/v1/events/{event}/erasures", json={"email": "ada@example.org"})
    registration = created["registration"]["id"]

    async def erased() -> bool:
        response = await platform.organizer.get(f"/v1/registrations/{registration}")
        return bool(response.json()["erased"])

    for _ in range(200):
        if await erased():
            break
        await until(lambda: True)
    report = await export(platform, email="ada@example.org")
    [event_data] = report["events"]
    assert all(decision["data"] is None for decision in event_data["decisions"])
    assert sum(decision["erased"] for decision in event_data["decisions"]) == 3
    assert event_data["registrations"][0]["contact"] is None
    for personal_text in ("King", "vegan"):
        assert personal_text not in str(report)


async def test_a_link_exports_all_dates_of_its_order(platform: Platform) -> None:
    """Ada books three dates together and a fourth separately, then transfers the third (`passing_on` allows
    that).

    Neither holder gets the other's data, and the separate order is excluded.
    """
    await platform.wait_for_rules_adoption()
    *events, other = await open_dates(platform, [5] * 4, passing_on=True)
    links = [date["link"] for date in (await book(platform, booking_body(events))).json()["dates"]]
    assert (await platform.register(other)).is_success
    body = {"contact": order_body("Gus")["contact"]}
    transferred = await platform.public.post(f"/v1/registrations/{links[2]}/transfer", json=body)
    assert transferred.is_success, transferred.text
    response = await platform.public.get(f"/v1/registrations/{links[0]}/export")
    registration_counts = {
        event_data["event"]: len(event_data["registrations"]) for event_data in response.json()["events"]
    }
    assert registration_counts == dict(zip(events, [1, 1, 0], strict=True))
    assert "Gus" not in response.text
    registration = await platform.ledger.registration(platform.signer.read_link(links[2]).registration)
    response = await platform.public.get(
        f"/v1/registrations/{platform.signer.link(registration.id, registration.holder)}/export"
    )
    assert [event_data["event"] for event_data in response.json()["events"]] == events[2:]
    assert "ada@" not in response.text
