"""Tests who gets news, what the mail says, and that nobody gets it twice or waits for it."""

import asyncio
from dataclasses import replace

import pytest

from tests.support.messaging.harness import message_harness
from tests.support.messaging.news import create_news, ended, follow, member_list, send_news
from tests.support.outages import advance_hours, in_simulated_time, simulated_platform
from tests.support.platform import order_body
from veltrix.domain import limits
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.ports.errors import Unavailable
from veltrix.ports.notification.notices import NoticeFilter

FORM = {"questions": [{"key": "news", "label": "Write to me", "kind": "permission"}]}


async def attend(platform, year, **answers):
    times = {"starts_at": f"{year}-05-01T10:00", "ends_at": f"{year}-05-01T18:00"}
    event = await platform.open_event(
        form=FORM, pools=[{"key": "main", "capacity": 9}], slug=f"y{year}", title=f"Course {year}", **times
    )
    for name, agrees in answers.items():
        (await platform.register(event, order_body(name, answers={"news": agrees}))).raise_for_status()


async def news_notices(platform):
    return await platform.notices.search(NoticeFilter(kind="message"), None, 1_000)


async def test_each_person_of_all_groups_gets_one_mail_that_says_why():
    async with message_harness() as harness:
        platform = harness.platform
        await follow(platform, "ada")
        await follow(platform, "uwe", language="de")
        await attend(platform, 2029, Ada=True, Bob=True, Eve=False, Kim=True)
        await attend(platform, 2030, Bob=False, Kim=True)
        choir = await member_list(
            platform,
            {"email": "Ada@example.org"},
            {"email": "max@example.org", "name": "Max <i>"},
            {"email": "old@example.org", "last_day": "2020-01-01"},
        )
        to = {"followers": True, "attendees": True, "membership_lists": [choir]}
        preview = (await platform.organizer.post("/v1/news-preview", json={"to": to})).json()
        mails = await send_news(harness, to=to, events=[harness.event])
        assert (preview["people"], mails.keys()) == (4, {"ada", "uwe", "kim", "max"})
        assert "Hello," in mails["ada"].text and "because you follow us" in mails["ada"].text
        assert mails["uwe"].message["subject"] == "Neues vom Halbjahr"
        assert "Hello Kim," in mails["kim"].text and "registered for Course 2030" in mails["kim"].text
        assert "on our list “Choir <b>”" in mails["max"].text
        assert "Max &lt;i&gt;" in mails["max"].html and "Choir &lt;b&gt;" in mails["max"].html
        for part in (mails["ada"].text, mails["ada"].html):
            assert "Party" in part and f"/e/{harness.event}?ref=news-" in part


async def test_a_repeated_step_and_a_restart_make_one_notice_each():
    """Every step fails once after it has done its work, as if its process had died before saving."""
    async with message_harness() as harness:
        platform, names = harness.platform, [f"fan{number}" for number in range(150)]
        await follow(platform, *names)
        kind, failed = platform.service.jobs.kinds["news"], set()

        async def dying_step(context):
            position = context.progress.last_recipient
            next_step = await kind.step(context)
            if context.progress.last_recipient != position and position not in failed:
                failed.add(position)
                raise Unavailable("the process died")
            return next_step

        platform.service.jobs.register(replace(kind, step=dying_step))
        news = await create_news(harness)
        while len(failed) < 2:  # noqa: ASYNC110 - there is no event to await
            await asyncio.sleep(0.1)
        await platform.service.stop()
        await platform.start_registration()
        assert (await ended(harness, news))["message"]["people"] == len(names)
        assert len(await news_notices(platform)) == len(names)
        assert harness.received_texts().keys() == set(names)


async def test_a_ticket_overtakes_news_that_is_queued(monkeypatch):
    monkeypatch.setattr(limits, "MESSAGE_PORTION_MIN", 400)
    async with message_harness() as harness:
        deliver, mailbox = harness.mailbox.send, harness.mailbox

        async def send_slowly(mail):
            await asyncio.sleep(5)
            return await deliver(mail)

        monkeypatch.setattr(type(mailbox), "send", lambda _, mail: send_slowly(mail))
        await follow(harness.platform, *(f"fan{number}" for number in range(400)))
        news = await create_news(harness)
        await harness.until(lambda: news_notices(harness.platform))
        await harness.register("Ada")
        await ended(harness, news)
        recipients = [mail.recipient for mail in mailbox.tries]
        assert len(recipients) == 401 and recipients.index("ada@example.org") < 200


@in_simulated_time
async def test_members_get_it_within_the_daily_limit_and_followers_do_not_wait():
    async with message_harness(start_platform=simulated_platform) as harness:
        platform = harness.platform
        quota = platform.service.features.news.quota
        await quota.take("acme", limits.INVITATIONS_PER_DAY - 1)
        await follow(platform, "ada", "bob")
        choir = await member_list(
            platform, *({"email": f"member{number}@example.org"} for number in range(3))
        )
        to = {"followers": True, "membership_lists": [choir]}
        preview = (await platform.organizer.post("/v1/news-preview", json={"to": to})).json()
        assert (preview["people"], preview["delayed"]) == (5, 2)
        news = await create_news(harness, to=to)
        await asyncio.sleep(30)
        assert {"ada", "bob"} < harness.received_texts().keys() and len(harness.received_texts()) == 3
        await advance_hours(24, retries=1)
        assert (await ended(harness, news))["deliveries"]["delivered"] == 5


async def test_queued_mails_are_dropped_if_the_person_is_erased_or_the_news_is_stopped():
    async with message_harness(sending=False) as harness:
        platform = harness.platform
        await follow(platform, "ada", "bob")
        stopped = await create_news(harness)
        await asyncio.sleep(5)
        assert (await platform.organizer.delete(f"/v1/news/{stopped['message']['id']}")).status_code == 204
        news = await create_news(harness)
        await asyncio.sleep(5)
        await platform.service.foundation.stores.followers.remove("acme", "bob@example.org")
        await harness.notification.start()
        await ended(harness, news)
        assert harness.received_texts().keys() == {"ada"}


async def test_scheduled_news_waits_and_is_stopped_by_the_cancellation_of_a_presented_event():
    async with message_harness() as harness:
        platform = harness.platform
        await follow(platform, "ada")
        time = format_timestamp(platform.clock.now_ms() + 60_000)
        news = await create_news(harness, send={"when": "at", "time": time}, events=[harness.event])
        await asyncio.sleep(30)
        await platform.organizer.post(f"/v1/events/{harness.event}/cancel")
        assert (await ended(harness, news))["message"]["reason"] == "cancelled"
        assert not harness.received_texts()


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"to": {}}, "/to"),
        ({"to": {"membership_lists": ["mls_none"]}}, "/to/membership_lists/0"),
        ({"events": ["evt_none"]}, "/events/0"),
        ({"send": {"when": "before_start", "hours": 2}}, "/send/when"),
        ({"texts": {"en": {"subject": "Hi", "text": "{{ title }}"}}}, "/texts/en/text"),
        ({"texts": {"en": {"subject": "{{ name }}", "text": "Hi"}}}, "/texts/en/subject"),
    ],
)
async def test_bad_input_names_its_field(changes, field):
    async with message_harness(sending=False) as harness:
        assert [error["field"] for error in (await create_news(harness, 422, **changes))["errors"]] == [field]


async def test_news_and_the_messages_of_an_event_are_apart():
    async with message_harness(sending=False) as harness:
        api = harness.platform.organizer
        news = (await create_news(harness, send=None))["message"]["id"]
        message = (await harness.create_message())["message"]["id"]
        for path, own, other in (("/v1/news", news, message), (harness.path, message, news)):
            assert [item["id"] for item in (await api.get(path)).json()["items"]] == [own]
            assert (await api.get(f"{path}/{other}")).status_code == 404


async def test_a_series_is_offered_once_and_its_link_keeps_the_source():
    async with message_harness() as harness:
        api = harness.platform.organizer
        body = {"event": await harness.platform.open_event(title="Yoga"), "rule": "FREQ=WEEKLY;COUNT=3"}
        (await api.post("/v1/series", json=body)).raise_for_status()
        await asyncio.sleep(10)
        offered = [event["id"] for event in (await api.get("/v1/news-events")).json()["events"]]
        assert sorted(offered) == sorted([harness.event, body["event"]])
        await follow(harness.platform, "ada")
        text = (await send_news(harness, events=[body["event"]]))["ada"].text
        link = next(word for word in text.split() if word.endswith("-news-of-the-term"))
        page = await harness.platform.public.get(link[link.index("/e/") :], follow_redirects=True)
        assert page.is_success and "Yoga" in page.text and "ref=news" in page.text


async def test_queued_mails_have_the_new_time_of_a_rescheduled_event():
    async with message_harness(sending=False) as harness:
        await follow(harness.platform, "ada")
        news = await create_news(harness, events=[harness.event])
        await asyncio.sleep(5)
        times = {"starts_at": "2031-06-07T11:25", "ends_at": "2031-06-07T18:00"}
        (await harness.platform.organizer.patch(f"/v1/events/{harness.event}", json=times)).raise_for_status()
        await harness.notification.start()
        await ended(harness, news)
        assert "11:25" in harness.received_texts()["ada"]


async def test_an_event_that_is_reached_from_news_links_to_the_other_events():
    async with message_harness(sending=False) as harness:
        referral = (await create_news(harness, send=None))["message"]["referral"]
        public, path = harness.platform.public, f"/e/{harness.event}"
        link = f'href="/e/acme?lang=en&amp;ref={referral}"'
        assert link in (await public.get(path, params={"ref": referral})).text
        assert 'href="/e/acme' not in (await public.get(path)).text
