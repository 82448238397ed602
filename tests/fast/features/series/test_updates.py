"""Tests updating or cancelling one date of a series together with all later ones.

Each person gets one combined mail, with a link (`/r/r1…`) per affected registration. Manually edited dates
(`by_hand`) are preserved. `fan_out` and `addressees` return the ordinary mails that a fact would cause, which
must not be sent as well. The sample series has six Tuesdays from 18 March 2031.
"""

from __future__ import annotations

import asyncio

import pytest

from tests.support.payments.shop import eventually, online_shop, send_payment_webhook, start_online_payment
from tests.support.platform import new_idempotency_key, notices_of, order_body, running_platform
from tests.support.series.bookings import book, booking_body
from tests.support.series.changes import change_later_dates, series_mails
from tests.support.series.date_changes import fetch_registration
from tests.support.series.priced_dates import PRICED, TIMES
from tests.support.series.series import create_weekly_series, fetch_dates, wait_for_series
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import addressees, fan_out
from veltrix.features.series.occurrence_generator import OccurrenceGenerator
from veltrix.features.series.updates import SeriesUpdates
from veltrix.foundation.web.problems import Problem

pytestmark = pytest.mark.extended


async def test_update_applies_to_later_and_future_dates_with_one_mail_per_person():
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        occurrences = await fetch_dates(platform, series)
        for index, name in ((0, "Ada"), (2, "Ada"), (3, "Ada"), (4, "Bo")):
            assert (await platform.register(occurrences[index]["event"], order_body(name))).status_code == 201
        begins, ends = "2031-04-01T18:00", "2031-04-01T20:30"
        preview = await change_later_dates(
            platform, series, index=2, starts_at=begins, ends_at=ends, venue="Quay 12"
        )
        assert (sorted(preview["fields"]), preview["mails"]) == (["ends_at", "starts_at", "venue"], True)
        assert [date["event"] for date in preview["dates"]] == [date["event"] for date in occurrences[3:]]
        updated = await fetch_dates(platform, series)
        assert [date["starts_at"][11:] for date in updated] == ["19:00", "19:00", *["18:00"] * 4]
        assert not any(date["by_hand"] for date in updated)
        last = (await platform.organizer.get(f"/v1/events/{occurrences[5]['event']}")).json()
        assert (last["ends_at"], last["venue"]["values"]["en"]) == ("2031-04-22T20:30", "Quay 12")
        sent_mails = series_mails(platform)
        assert sorted(to for to, *_ in sent_mails) == ["ada@example.org", "bo@example.org"]
        (ada_text,) = (text for to, _, text in sent_mails if to == "ada@example.org")
        assert ada_text.count("/r/r1") == 1, "the first changed date has a separate mail"
        await platform.organizer.patch(f"/v1/series/{series}", json={"dates": ["2031-05-06T19:00"]})
        await wait_for_series(platform, series)
        assert (await fetch_dates(platform, series))[-1]["starts_at"] == "2031-05-06T18:00"


async def test_update_mail_offers_a_full_refund_unless_disabled():
    async with running_platform() as platform:
        event = await platform.open_event(**TIMES, **PRICED)
        series = await create_weekly_series(platform, event=event)
        occurrences = [item["event"] for item in await fetch_dates(platform, series)]
        for index in (1, 2):
            assert (await platform.register(occurrences[index], order_body("Ada"))).status_code == 201
        cases = (("Quay 12", {"full_refund_until": None}, 0), ("Quay 13", {}, 2))
        for venue, options, expected_offers in cases:
            body = {"event": occurrences[1], "patch": {"venue": venue} | options}
            before = len(series_mails(platform))
            assert (await platform.organizer.post(f"/v1/series/{series}/changes", json=body)).is_success
            await wait_for_series(platform, series)
            ((_, subject, text),) = series_mails(platform)[before:]
            assert subject.startswith(f"New place: {venue} – ")
            assert text.count("cancel for a full refund") == expected_offers, venue


async def test_patching_a_date_and_later_ones_sends_one_mail_and_copies_only_the_patch():
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        occurrences = [item["event"] for item in await fetch_dates(platform, series)]
        for index, name in ((2, "Ada"), (3, "Ada"), (2, "Bo")):
            assert (await platform.register(occurrences[index], order_body(name))).status_code == 201
        await platform.organizer.patch(f"/v1/events/{occurrences[2]}", json={"seats_per_registration": 2})
        body = {"event": occurrences[2], "patch": {"starts_at": "2031-04-01T18:00"}}
        wrong = await platform.organizer.post(
            f"/v1/series/{series}/changes", json=body | {"patch": {"starts_at": "soon"}}
        )
        assert wrong.status_code == 422, wrong.text
        key = {"idempotency-key": new_idempotency_key()}
        results = []
        for _ in range(2):
            response = await platform.organizer.post(f"/v1/series/{series}/changes", json=body, headers=key)
            results.append((response.status_code, response.json()["id"]))
            await wait_for_series(platform, series)
        assert results == [(201, results[0][1])] * 2
        updated = await fetch_dates(platform, series)
        assert [item["starts_at"][11:] for item in updated] == ["19:00", "19:00", *["18:00"] * 4]
        last = (await platform.organizer.get(f"/v1/events/{occurrences[5]}")).json()
        assert last["seats_per_registration"] == 10
        link_counts = {to: text.count("/r/r1") for to, _, text in series_mails(platform)}
        assert link_counts == {"ada@example.org": 2, "bo@example.org": 1}
        facts = [item.fact for item in await platform.ledger.facts(partition=0, after_seq=-1, limit=1_000)]
        assert [fan_out(item) for item in facts if item.event == occurrences[2] and fan_out(item)] == []


async def test_manually_edited_dates_are_updated_only_if_listed():
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        occurrences = await fetch_dates(platform, series)
        for index in (3, 4):
            new_venue = {"venue": "The old mill"}
            await platform.organizer.patch(f"/v1/events/{occurrences[index]['event']}", json=new_venue)
        preview = await change_later_dates(platform, series, index=1, seats_per_registration=2)
        by_hand = [item["event"] for item in preview["by_hand"]]
        assert (preview["fields"], preview["mails"]) == (["seats_per_registration"], False)
        assert by_hand == [occurrences[3]["event"], occurrences[4]["event"]]

        async def ticket_limits():
            events = [await platform.organizer.get(f"/v1/events/{item['event']}") for item in occurrences]
            return [item.json()["seats_per_registration"] for item in events]

        assert await ticket_limits() == [10, 2, 2, 10, 10, 2]
        assert series_mails(platform) == []
        body = {"event": occurrences[1]["event"], "also": by_hand[:1]}
        again = await platform.organizer.post(f"/v1/series/{series}/changes", json=body)
        assert again.json()["errors"][0]["field"] == "/event", "the date has no changes left to copy"
        await platform.organizer.patch(
            f"/v1/events/{occurrences[1]['event']}", json={"seats_per_registration": 3}
        )
        response = await platform.organizer.post(f"/v1/series/{series}/changes", json=body)
        assert response.status_code == 201, response.text
        await wait_for_series(platform, series)
        assert await ticket_limits() == [10, 3, 3, 3, 10, 3]
        assert [item["by_hand"] for item in await fetch_dates(platform, series)] == [False] * 3 + [
            True
        ] * 2 + [False]


async def test_the_rest_of_a_series_is_cancelled_with_one_mail():
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        occurrences = await fetch_dates(platform, series)
        for index in (1, 3, 4):
            await platform.register(occurrences[index]["event"], order_body("Ada"))
        body = {"event": occurrences[3]["event"], "what": "cancel"}
        response = await platform.organizer.post(f"/v1/series/{series}/changes", json=body)
        assert response.status_code == 201, response.text
        await wait_for_series(platform, series)
        updated = await fetch_dates(platform, series)
        assert [item["status"] for item in updated] == ["open"] * 3 + ["cancelled"] * 3
        assert not any(item["extra"] for item in updated)
        ((_, subject, text),) = series_mails(platform)
        assert (subject, text.count("/r/r1")) == ("Cancelled: Party", 2)
        assert "switch to another date if one is offered." in " ".join(text.split())
        assert "refund" not in text, "the tickets were free"
        assert "give your ticket" not in text


async def test_cancelling_later_dates_refunds_online_payments_without_extra_mails(monkeypatch):
    """The refund must also happen if the first attempt is interrupted."""
    cancel = SeriesUpdates._cancel
    failures = [Problem("overloaded")]

    async def cancel_then_fail_once(self, running, date, *, cancelled):
        if failures:
            await self._requests.send(running, "POST", f"/v1/events/{date.event}/cancel", item_key="first")
            raise failures.pop()
        await cancel(self, running, date, cancelled=cancelled)

    monkeypatch.setattr(SeriesUpdates, "_cancel", cancel_then_fail_once)
    async with online_shop(**TIMES) as (platform, provider, event):
        series = await create_weekly_series(platform, event=event)
        events = [item["event"] for item in await fetch_dates(platform, series)][3:]
        created = (await book(platform, booking_body(events))).json()
        payment = await start_online_payment(platform, created["dates"][0]["link"])
        assert provider.pay(payment["id"])
        await send_payment_webhook(platform, payment["id"])

        async def confirmation_subjects():
            return [subject for _, subject, _ in series_mails(platform) if "3 dates" in subject]

        await eventually(confirmation_subjects)
        body = {"event": events[0], "what": "cancel", "refund": True}
        assert (await platform.organizer.post(f"/v1/series/{series}/changes", json=body)).status_code == 201
        await wait_for_series(platform, series)

        async def is_refunded():
            registrations = [await fetch_registration(platform, item["link"]) for item in created["dates"]]
            return not any(item["payment"]["paid_minor"] for item in registrations)

        await eventually(is_refunded)
        facts = await platform.ledger.facts(partition=0, after_seq=0, limit=1000)
        assert NoticeKind.REFUNDED not in {notice.kind for item in facts for notice in addressees(item.fact)}
        text = " ".join(series_mails(platform)[-1][2].split())
        assert "What you paid will be refunded, unless your bank has already reversed it" in text


async def test_cancelling_later_dates_marks_cash_as_owed_without_extra_mails():
    async with running_platform() as platform:
        series = await create_weekly_series(platform, event=await platform.open_event(**TIMES, **PRICED))
        events = [item["event"] for item in await fetch_dates(platform, series)][3:]
        links = [
            item["link"]
            for item in (await book(platform, booking_body(events, payment="at_door"))).json()["dates"]
        ]
        first = (await fetch_registration(platform, links[0]))["id"]
        await platform.organizer.post(
            f"/v1/registrations/{first}/dates/payments", json={"amount_minor": 7500}
        )
        body = {"event": events[0], "what": "cancel", "refund": True}
        assert (await platform.organizer.post(f"/v1/series/{series}/changes", json=body)).status_code == 201
        await wait_for_series(platform, series)
        assert [(await fetch_registration(platform, item))["payment"]["due_minor"] for item in links] == [
            -2500
        ] * 3
        assert NoticeKind.REFUND_OWED not in await notices_of(platform)
        assert not any(
            fan_out(item.fact) for item in await platform.ledger.facts(partition=0, after_seq=0, limit=1000)
        )


async def test_rescheduled_date_records_its_previous_start():
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        event = (await fetch_dates(platform, series))[1]["event"]

        async def moved_from(**changes):
            changed = await platform.organizer.patch(f"/v1/events/{event}", json=changes)
            assert changed.status_code == 200, changed.text
            return (await platform.ledger.event(event)).event.spec.series.moved_from

        assert await moved_from(venue="Quay 12") is None
        assert await moved_from(starts_at="2031-03-25T18:00") == "2031-03-25T19:00"
        assert await moved_from(venue="Quay 13") == "2031-03-25T19:00"
        assert await moved_from(starts_at="2031-03-25T18:30") == "2031-03-25T18:00"


async def test_new_join_link_is_not_mailed_to_the_waitlist():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**TIMES, pools=[{"key": "main", "capacity": 1}])
        series = await create_weekly_series(platform, event=event)
        second = (await fetch_dates(platform, series))[1]["event"]
        for name in "Ada", "Bo":
            assert (await platform.register(second, order_body(name))).is_success
        before = len(series_mails(platform))
        body = {"event": second, "patch": {"join_url": "https://meet.example.org/new"}}
        assert (await platform.organizer.post(f"/v1/series/{series}/changes", json=body)).is_success
        await wait_for_series(platform, series)
        ((to, subject, text),) = series_mails(platform)[before:]
        assert (to, subject.partition(":")[0]) == ("ada@example.org", "Current link to join")
        assert "meet.example.org/new" in text


@pytest.mark.parametrize("delay_s", [0.2, 4])
async def test_changes_in_quick_succession_reach_every_date(monkeypatch, delay_s):
    """An update must not mistake the changes of an earlier, still running update for manual edits."""
    save = OccurrenceGenerator.update_occurrence

    async def save_slowly(*arguments):
        await asyncio.sleep(delay_s)
        return await save(*arguments)

    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        first = (await fetch_dates(platform, series))[0]["event"]
        monkeypatch.setattr(OccurrenceGenerator, "update_occurrence", save_slowly)
        for patch in ({"seats_per_registration": 2}, {"seats_per_registration": 3}, {"venue": "Quay 12"}):
            body = {"event": first, "patch": patch, "merge": True}
            assert (await platform.organizer.post(f"/v1/series/{series}/changes", json=body)).is_success
            await asyncio.sleep(delay_s / 2)
        await asyncio.sleep(20 * delay_s)
        await wait_for_series(platform, series)
        for date in await fetch_dates(platform, series):
            event = (await platform.organizer.get(f"/v1/events/{date['event']}")).json()
            assert not date["by_hand"]
            assert (event["seats_per_registration"], event["venue"]["values"]["en"]) == (3, "Quay 12")


async def test_later_dates_are_selected_by_actual_start_after_a_postponement():
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        first, second, *_, last = [date["event"] for date in await fetch_dates(platform, series)]
        times = {"starts_at": "2031-04-16T19:00", "ends_at": "2031-04-16T21:00"}
        assert (await platform.organizer.patch(f"/v1/events/{first}", json=times)).is_success
        for body in (
            {"event": second, "patch": {"seats_per_registration": 2}, "merge": True},
            {"event": first, "what": "cancel"},
        ):
            assert (await platform.organizer.post(f"/v1/series/{series}/changes", json=body)).is_success
            await wait_for_series(platform, series)
        assert (await platform.organizer.get(f"/v1/events/{last}")).json()["status"] == "cancelled"
        assert (await platform.organizer.patch(f"/v1/series/{series}", json={})).is_success
        await wait_for_series(platform, series)
        assert [date["status"] for date in await fetch_dates(platform, series)] == ["open"] * 4 + [
            "cancelled"
        ]
        assert (await platform.organizer.get(f"/v1/events/{first}")).json()["seats_per_registration"] == 2


async def test_patch_of_a_cancelled_date_gets_a_documented_refusal():
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        event = (await fetch_dates(platform, series))[0]["event"]
        await platform.organizer.post(f"/v1/events/{event}/cancel", json={})
        body = {"event": event, "patch": {"venue": "Quay 12"}}
        response = await platform.organizer.post(f"/v1/series/{series}/changes", json=body)
        assert (response.status_code, response.json()["refusal"]) == (409, "event_cancelled")
        paths = (await platform.public.get("/openapi.json")).json()["paths"]
        assert "409" in paths["/v1/series/{series}/changes"]["post"]["responses"]
