"""Changes of a date and all later ones: with one mail for each person, and without touching what was changed
by hand.
"""

from __future__ import annotations

import asyncio

import pytest

from tests.support.house import a_house, notices_of, person, strong_key
from tests.support.payments.shop import a_shop, eventually, noticed
from tests.support.payments.shop import begun as begun_payment
from tests.support.series.bookings import book, booking
from tests.support.series.changes import letters, moved_later
from tests.support.series.date_changes import registration
from tests.support.series.priced_dates import PRICED, TIMES
from tests.support.series.series import a_series, dates, settled
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import addressees, fan_out
from veltrix.series.occurrence_generator import OccurrenceGenerator
from veltrix.series.updates import SeriesUpdates
from veltrix.web.problems import Problem


async def test_all_later_dates_follow_one_with_one_mail_for_each_person():
    """Also those that are made later. Whoever has several dates reads of all in the same mail."""
    async with a_house() as house:
        series = await a_series(house)
        found = await dates(house, series)
        for place, name in ((0, "Ada"), (2, "Ada"), (3, "Ada"), (4, "Bo")):
            assert (await house.register(found[place]["event"], person(name))).status_code == 201
        begins, ends = "2031-04-01T18:00", "2031-04-01T20:30"
        shown = await moved_later(house, series, 2, starts_at=begins, ends_at=ends, venue="Quay 12")
        assert (sorted(shown["fields"]), shown["mails"]) == (["ends_at", "starts_at", "venue"], True)
        assert [each["event"] for each in shown["dates"]] == [each["event"] for each in found[3:]]
        now = await dates(house, series)
        assert [each["starts_at"][11:] for each in now] == ["19:00", "19:00", *["18:00"] * 4]
        assert not any(each["by_hand"] for each in now)
        last = (await house.organizer.get(f"/v1/events/{found[5]['event']}")).json()
        assert (last["ends_at"], last["venue"]["values"]["en"]) == ("2031-04-22T20:30", "Quay 12")
        told = letters(house)
        assert sorted(to for to, *_ in told) == ["ada@example.org", "bo@example.org"]
        (ada,) = (text for to, _, text in told if to == "ada@example.org")
        assert ada.count("/r/r1") == 1, "the date that was changed first told her itself"
        await house.organizer.patch(f"/v1/series/{series}", json={"dates": ["2031-05-06T19:00"]})
        await settled(house, series)
        assert (await dates(house, series))[-1]["starts_at"] == "2031-05-06T18:00"


async def test_the_mail_about_later_dates_offers_the_full_price_back():
    """Unless the organizer does not."""
    async with a_house() as house:
        event = await house.open_event(**TIMES, **PRICED)
        series = await a_series(house, event=event)
        found = [each["event"] for each in await dates(house, series)]
        for place in (1, 2):
            assert (await house.register(found[place], person("Ada"))).status_code == 201
        offers = (("Quay 12", {"full_refund_until": None}, 0), ("Quay 13", {}, 2))
        for venue, more, offered in offers:
            body = {"event": found[1], "patch": {"venue": venue} | more}
            before = len(letters(house))
            assert (await house.organizer.post(f"/v1/series/{series}/changes", json=body)).is_success
            await settled(house, series)
            ((_, subject, text),) = letters(house)[before:]
            assert subject.startswith(f"New place: {venue} – ")
            assert text.count("cancel for a full refund") == offered, venue


async def test_one_mail_tells_of_a_date_and_the_later_ones():
    """If they are changed at once. What only this date has stays its own."""
    async with a_house() as house:
        series = await a_series(house)
        found = [each["event"] for each in await dates(house, series)]
        for place, name in ((2, "Ada"), (3, "Ada"), (2, "Bo")):
            assert (await house.register(found[place], person(name))).status_code == 201
        await house.organizer.patch(f"/v1/events/{found[2]}", json={"seats_per_registration": 2})
        body = {"event": found[2], "patch": {"starts_at": "2031-04-01T18:00"}}
        wrong = await house.organizer.post(
            f"/v1/series/{series}/changes", json=body | {"patch": {"starts_at": "soon"}}
        )
        assert wrong.status_code == 422, wrong.text
        key, begun = {"idempotency-key": strong_key()}, []
        for _ in range(2):
            answer = await house.organizer.post(f"/v1/series/{series}/changes", json=body, headers=key)
            begun.append((answer.status_code, answer.json()["id"]))
            await settled(house, series)
        assert begun == [(201, begun[0][1])] * 2
        now = await dates(house, series)
        assert [each["starts_at"][11:] for each in now] == ["19:00", "19:00", *["18:00"] * 4]
        last = (await house.organizer.get(f"/v1/events/{found[5]}")).json()
        assert last["seats_per_registration"] == 10
        letter = {to: text.count("/r/r1") for to, _, text in letters(house)}
        assert letter == {"ada@example.org": 2, "bo@example.org": 1}
        facts = [each.fact for each in await house.ledger.facts(0, -1, 1_000)]
        assert [fan_out(each) for each in facts if each.event == found[2] and fan_out(each)] == []


async def test_dates_changed_by_hand_stay():
    """They are listed, and change only if they are named."""
    async with a_house() as house:
        series = await a_series(house)
        found = await dates(house, series)
        for place in (3, 4):
            other = {"venue": "The old mill"}
            await house.organizer.patch(f"/v1/events/{found[place]['event']}", json=other)
        shown = await moved_later(house, series, 1, seats_per_registration=2)
        by_hand = [each["event"] for each in shown["by_hand"]]
        assert (shown["fields"], shown["mails"]) == (["seats_per_registration"], False)
        assert by_hand == [found[3]["event"], found[4]["event"]]

        async def limits_now():
            events = [await house.organizer.get(f"/v1/events/{each['event']}") for each in found]
            return [each.json()["seats_per_registration"] for each in events]

        assert await limits_now() == [10, 2, 2, 10, 10, 2]
        assert letters(house) == []
        body = {"event": found[1]["event"], "also": by_hand[:1]}
        again = await house.organizer.post(f"/v1/series/{series}/changes", json=body)
        assert again.json()["errors"][0]["field"] == "/event", "it does not differ any more"
        await house.organizer.patch(f"/v1/events/{found[1]['event']}", json={"seats_per_registration": 3})
        begun = await house.organizer.post(f"/v1/series/{series}/changes", json=body)
        assert begun.status_code == 201, begun.text
        await settled(house, series)
        assert await limits_now() == [10, 3, 3, 3, 10, 3]
        assert [each["by_hand"] for each in await dates(house, series)] == [False] * 3 + [True] * 2 + [False]


async def test_the_rest_of_a_series_is_cancelled_with_one_mail():
    """It then has no later dates."""
    async with a_house() as house:
        series = await a_series(house)
        found = await dates(house, series)
        for place in (1, 3, 4):
            await house.register(found[place]["event"], person("Ada"))
        body = {"event": found[3]["event"], "what": "cancel"}
        begun = await house.organizer.post(f"/v1/series/{series}/changes", json=body)
        assert begun.status_code == 201, begun.text
        await settled(house, series)
        now = await dates(house, series)
        assert [each["status"] for each in now] == ["open"] * 3 + ["cancelled"] * 3
        assert not any(each["extra"] for each in now)
        ((_, subject, text),) = letters(house)
        assert (subject, text.count("/r/r1")) == ("Cancelled: Party", 2)
        assert ("a refund of what you paid" in " ".join(text.split()), "give your ticket" in text) == (
            True,
            False,
        )


async def test_online_refunds_for_the_rest_of_a_series_have_no_mail_each(monkeypatch):
    """The one mail says that the money goes back, which it also does if the first attempt breaks off."""
    cancel, troubles = SeriesUpdates._cancel, [Problem("overloaded")]

    async def breaks_off(self, running, date, *, cancelled):
        if troubles:
            await self._requests.send(running, "POST", f"/v1/events/{date.event}/cancel", key="first")
            raise troubles.pop()
        await cancel(self, running, date, cancelled=cancelled)

    monkeypatch.setattr(SeriesUpdates, "_cancel", breaks_off)
    async with a_shop(**TIMES) as (house, provider, event):
        series = await a_series(house, event=event)
        events = [each["event"] for each in await dates(house, series)][3:]
        made = (await book(house, booking(events))).json()
        payment = await begun_payment(house, made["dates"][0]["link"])
        assert provider.pay(payment["id"])
        await noticed(house, payment["id"])

        async def confirmed():
            return [subject for _, subject, _ in letters(house) if "3 dates" in subject]

        await eventually(confirmed)
        body = {"event": events[0], "what": "cancel", "refund": True}
        assert (await house.organizer.post(f"/v1/series/{series}/changes", json=body)).status_code == 201
        await settled(house, series)

        async def returned():
            found = [await registration(house, each["link"]) for each in made["dates"]]
            return not any(each["payment"]["paid_minor"] for each in found)

        await eventually(returned)
        facts = await house.ledger.facts(0, 0, 1000)
        assert NoticeKind.REFUNDED not in {told.kind for each in facts for told in addressees(each.fact)}
        text = " ".join(letters(house)[-1][2].split())
        assert "What you paid will be refunded, unless your bank has already reversed it" in text


async def test_cash_that_goes_back_for_the_rest_of_a_series_has_no_mail_each():
    """It is owed for each date."""
    async with a_house() as house:
        series = await a_series(house, event=await house.open_event(**TIMES, **PRICED))
        events = [each["event"] for each in await dates(house, series)][3:]
        links = [
            each["link"] for each in (await book(house, booking(events, payment="at_door"))).json()["dates"]
        ]
        first = (await registration(house, links[0]))["id"]
        await house.organizer.post(f"/v1/registrations/{first}/dates/payments", json={"amount_minor": 7500})
        body = {"event": events[0], "what": "cancel", "refund": True}
        assert (await house.organizer.post(f"/v1/series/{series}/changes", json=body)).status_code == 201
        await settled(house, series)
        assert [(await registration(house, each))["payment"]["due_minor"] for each in links] == [-2500] * 3
        assert NoticeKind.REFUND_OWED not in await notices_of(house)
        assert not any(fan_out(each.fact) for each in await house.ledger.facts(0, 0, 1000))


async def test_a_date_knows_when_it_was_before():
    """So that people can be told which date moved. Other changes do not touch that."""
    async with a_house() as house:
        series = await a_series(house)
        event = (await dates(house, series))[1]["event"]

        async def moved_from(**changes):
            changed = await house.organizer.patch(f"/v1/events/{event}", json=changes)
            assert changed.status_code == 200, changed.text
            return (await house.ledger.event(event)).event.spec.series.moved_from

        assert await moved_from(venue="Quay 12") is None
        assert await moved_from(starts_at="2031-03-25T18:00") == "2031-03-25T19:00"
        assert await moved_from(venue="Quay 13") == "2031-03-25T19:00"
        assert await moved_from(starts_at="2031-03-25T18:30") == "2031-03-25T18:00"


async def test_a_new_link_for_later_dates_is_news_only_to_those_who_may_join():
    """Not to the waitlist, and the mail is about the link."""
    async with a_house() as house:
        await house.adopted()
        event = await house.open_event(**TIMES, pools=[{"key": "main", "capacity": 1}])
        series = await a_series(house, event=event)
        second = (await dates(house, series))[1]["event"]
        for name in "Ada", "Bo":
            assert (await house.register(second, person(name))).is_success
        before = len(letters(house))
        body = {"event": second, "patch": {"join_url": "https://meet.example.org/new"}}
        assert (await house.organizer.post(f"/v1/series/{series}/changes", json=body)).is_success
        await settled(house, series)
        ((to, subject, text),) = letters(house)[before:]
        assert (to, subject.partition(":")[0]) == ("ada@example.org", "New link to join")
        assert "meet.example.org/new" in text


@pytest.mark.parametrize("delay_s", [0.2, 4])
async def test_changes_in_quick_succession_reach_every_date(monkeypatch, delay_s):
    """An update does not mistake the work of another for manual edits, even if the other is slow."""
    save = OccurrenceGenerator.update_occurrence

    async def save_slowly(*arguments):
        await asyncio.sleep(delay_s)
        return await save(*arguments)

    async with a_house() as house:
        series = await a_series(house)
        first = (await dates(house, series))[0]["event"]
        monkeypatch.setattr(OccurrenceGenerator, "update_occurrence", save_slowly)
        for patch in ({"seats_per_registration": 2}, {"seats_per_registration": 3}, {"venue": "Quay 12"}):
            body = {"event": first, "patch": patch, "merge": True}
            assert (await house.organizer.post(f"/v1/series/{series}/changes", json=body)).is_success
            await asyncio.sleep(delay_s / 2)
        await asyncio.sleep(20 * delay_s)
        await settled(house, series)
        for date in await dates(house, series):
            event = (await house.organizer.get(f"/v1/events/{date['event']}")).json()
            assert not date["by_hand"]
            assert (event["seats_per_registration"], event["venue"]["values"]["en"]) == (3, "Quay 12")


async def test_later_dates_are_those_that_take_place_later():
    """A postponed date follows changes to the dates before it, and its cancellation spares them."""
    async with a_house() as house:
        series = await a_series(house)
        first, second, *_, last = [date["event"] for date in await dates(house, series)]
        times = {"starts_at": "2031-04-16T19:00", "ends_at": "2031-04-16T21:00"}
        assert (await house.organizer.patch(f"/v1/events/{first}", json=times)).is_success
        for body in (
            {"event": second, "patch": {"seats_per_registration": 2}, "merge": True},
            {"event": first, "what": "cancel"},
        ):
            assert (await house.organizer.post(f"/v1/series/{series}/changes", json=body)).is_success
            await settled(house, series)
        assert (await house.organizer.get(f"/v1/events/{last}")).json()["status"] == "cancelled"
        assert (await house.organizer.patch(f"/v1/series/{series}", json={})).is_success
        await settled(house, series)
        assert [date["status"] for date in await dates(house, series)] == ["open"] * 4 + ["cancelled"]
        assert (await house.organizer.get(f"/v1/events/{first}")).json()["seats_per_registration"] == 2
