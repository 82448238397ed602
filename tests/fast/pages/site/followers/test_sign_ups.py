"""Tests how a visitor follows an organizer, and what the form withstands."""

import asyncio

import pytest

from tests.support.clock import wall_clock
from tests.support.followers import LATER_SALE, mailed_proof, mailed_texts, sign_up, turn_on
from tests.support.platform import fast_settings, running_platform
from tests.support.series.date_changes import create_rebookable_series
from tests.support.site.ticket_form import words
from veltrix.domain import limits
from veltrix.domain.mail.budget import MailBudget
from veltrix.foundation.commands.mail_limit import Allowance
from veltrix.foundation.jobs.due_times import WORK_SLEEP_MAX_S

ADA = "ada@example.org"
WEEK_MS = 7 * limits.DAY_MS


@pytest.fixture
async def platform():
    async with running_platform(fast_settings(limit_per_recipient=True)) as running:
        await turn_on(running)
        yield running


async def followers(platform, **query):
    return (await platform.organizer.get("/v1/followers", params=query)).json()


async def test_nothing_is_offered_until_the_organizer_turns_it_on(platform):
    event = await platform.open_event(**LATER_SALE)
    assert "/follow/acme" in (await platform.public.get("/e/acme")).text
    assert f"/sale-alert/{event}" in (await platform.public.get(f"/e/{event}")).text
    await turn_on(platform, follow=False, sale_alerts=False)
    assert "/follow/" not in (await platform.public.get("/e/acme")).text
    assert "/sale-alert/" not in (await platform.public.get(f"/e/{event}")).text
    for path in "/follow/acme", f"/sale-alert/{event}", "/follow/nobody", "/follow/%00", "/sale-alert/x":
        assert (await platform.public.post(path, data={"email": ADA})).status_code == 404
    assert await mailed_texts(platform, "/f/") == []


async def test_a_series_offers_following(platform):
    await create_rebookable_series(platform)
    (series,) = (await platform.organizer.get("/v1/series")).json()["items"]
    assert 'action="/follow/acme' in (await platform.public.get(f"/e/acme/{series['id']}")).text


async def test_only_the_button_stores_the_wording_and_the_time(platform):
    await platform.public.post("/follow/acme?lang=de", data={"email": "Ada@Example.org"})
    link = f"/f/{await mailed_proof(platform)}?lang=de"
    page = await platform.public.get(link)
    assert (await followers(platform))["items"] == []
    assert "Sie folgen jetzt acme" in words((await platform.public.post(link)).text)
    (follower,) = (await followers(platform))["items"]
    assert (follower["email"], follower["language"]) == (ADA, "de")
    assert follower["wording"].startswith("Ich möchte E-Mails") and follower["wording"] in words(page.text)
    assert follower["confirmed_at"].startswith("2027-01-13T10:0")


async def requested_link(platform, path="/follow/acme"):
    await platform.public.post(path, data={"email": ADA})
    return f"/f/{await mailed_proof(platform)}"


async def assert_dead(platform, link):
    for method in "GET", "POST":
        page = await platform.public.request(method, link)
        assert page.status_code == 410 and ADA not in page.text and 'href="/e/acme?' in page.text


async def test_a_link_works_once_and_leaves_the_links_of_other_sign_ups(platform):
    alert = await requested_link(platform, f"/sale-alert/{await platform.open_event(**LATER_SALE)}")
    for link in await requested_link(platform), alert:
        assert (await platform.public.post(link)).status_code == 200
        await assert_dead(platform, link)


@pytest.mark.parametrize("ending", ["erasure", "removal", "unsubscription"])
async def test_an_unused_link_ends_with_the_following(platform, ending):
    await sign_up(platform, ADA)
    wall_clock.advance(3_600_000)
    link = await requested_link(platform)
    assert (await platform.public.get(link)).status_code == 200
    (follower,) = (await followers(platform))["items"]
    if ending == "erasure":
        await platform.organizer.post("/v1/people/erasures", json={"email": ADA})
        await asyncio.sleep(3)
    elif ending == "removal":
        await platform.organizer.delete(f"/v1/followers/{follower['id']}")
    else:
        token = platform.signer.unsubscribe_token("acme", follower["id"], "news")
        await platform.public.post(f"/u/acme/news/{token}", data={"category": "news", "choice": "stop"})
    await assert_dead(platform, link)
    assert (await followers(platform))["total"] == 0


async def test_the_form_answers_alike_for_a_follower_and_a_stranger(platform):
    await sign_up(platform, ADA)
    known, unknown = [
        await platform.public.post("/follow/acme", data={"email": email}, follow_redirects=True)
        for email in (ADA, "bo@example.org")
    ]
    assert known.text == unknown.text and "Check your mail" in known.text


async def test_an_invalid_address_is_kept_in_the_form(platform):
    page = await platform.public.post("/follow/acme", data={"email": "ada@"})
    assert page.status_code == 422 and 'value="ada@"' in page.text and 'aria-invalid="true"' in page.text


async def test_nothing_is_left_of_an_unconfirmed_address_after_a_week(platform):
    await platform.public.post("/follow/acme", data={"email": ADA})
    link = f"/f/{await mailed_proof(platform)}"
    (mail,) = await platform.notification_settings.actions(0, 10)
    assert mail.payload
    wall_clock.advance(WEEK_MS)
    await asyncio.sleep(WORK_SLEEP_MAX_S)
    assert (await platform.public.post(link)).status_code == 410
    actions = await platform.notification_settings.actions(0, 10)
    assert actions and not any(action.payload for action in actions)


async def test_a_mailbox_gets_few_links_and_can_still_get_its_tickets_again(platform):
    for number in range(limits.MAILS_PER_MAILBOX_MAX + 3):
        await platform.public.post("/follow/acme", data={"email": f"ada+{number}@example.org"})
        await mailed_texts(platform, "/f/")
        wall_clock.advance(3_600_000)
    assert len(await mailed_texts(platform, "/f/")) == limits.MAILS_PER_MAILBOX_MAX
    assert await platform.service.foundation.submitter.mail_limit.admit(Allowance.LINKS, ADA, "resend")


async def request_links(platform, count):
    return [
        (await platform.public.post("/follow/acme", data={"email": f"r{number}@example.org"})).status_code
        for number in range(count)
    ]


async def test_a_network_is_refused_after_a_burst(platform):
    burst = limits.SIGN_UP_NETWORK_BURST
    assert await request_links(platform, burst + 1) == [303] * burst + [429]


async def test_links_take_only_a_tenth_of_the_sending_limit(platform, monkeypatch):
    async def route(_backlog, _organizer):
        return "email", MailBudget(per_day=50)

    monkeypatch.setattr("veltrix.features.messaging.mail_backlog.MailBacklog.route", route)
    assert await request_links(platform, 7) == [303] * 5 + [429] * 2
    assert len(await mailed_texts(platform, "/f/")) == 5


async def test_the_organizer_pages_through_searches_and_removes_followers(platform):
    for email in ADA, "bo@example.org", "cy@example.org":
        await sign_up(platform, email)
        wall_clock.advance(1000)
    first = await followers(platform, limit=2)
    second = await followers(platform, limit=2, cursor=first["next_cursor"])
    assert [each["email"][:2] for each in first["items"] + second["items"]] == ["cy", "bo", "ad"]
    (ada,) = (await followers(platform, q="ADA"))["items"]
    other = platform.client(await platform.new_key("read", "write", organizer="other"))
    assert (await other.delete(f"/v1/followers/{ada['id']}")).status_code == 404
    assert (await platform.organizer.delete(f"/v1/followers/{ada['id']}")).status_code == 204
    assert (await followers(platform))["total"] == 2
