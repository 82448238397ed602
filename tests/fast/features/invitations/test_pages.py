"""Tests of the invitation pages (`/i/<link>`) and the public page (`/e/…`) of an invitation-only event.

`inviter` is an organizer with a three-seat event, and `invite()` returns the link token of Ada's
invitation. `/r/…` is the private page of an order. In the checkout form, "n.std" is the number of standard
tickets, "s0.…" and "s1.…" describe each ticket, "q.…" answers a question, and "key" is an idempotency key.
"""

import re

import pytest

from tests.support.invitations import GRACE, PAID, inviting_organizer
from tests.support.outages import in_simulated_time

pytestmark = pytest.mark.extended

FOOD_FORM = {"questions": [{"key": "food", "label": "Food?", "required": True}]}


def hidden_fields(page):
    return dict(re.findall(r'<input type="hidden" name="([^"]+)" value="([^"]*)"', page.text))


def heading(page):
    return " ".join(re.search(r"<h1[^>]*>(.*?)</h1>", page.text, re.DOTALL)[1].split())


async def submit_acceptance(inviter, link, **fields):
    page = await inviter.platform.public.get(f"/i/{link}")
    return await inviter.platform.public.post(f"/i/{link}/order", data=hidden_fields(page) | fields)


@pytest.mark.parametrize("method", ["GET", "HEAD"])
@in_simulated_time
async def test_opening_invitation_links_changes_nothing_and_is_not_cached(method):
    """Mail scanners open links automatically."""
    async with inviting_organizer(invited_only=True) as inviter:
        link = await inviter.invite()
        platform = inviter.platform
        for answer in ("none", "yes"):
            command_count = await platform.log_length()
            for path in ("", "?answer=no", "/order", "/order?step=details&js=1"):
                page = await platform.public.request(method, f"/i/{link}{path}")
                assert page.status_code == 200
                assert page.headers["cache-control"] == "no-store"
                assert page.headers["x-robots-tag"] == "noindex"
                assert page.headers["referrer-policy"] == "no-referrer"
            assert (await inviter.answers(), await platform.log_length()) == ({"ada": answer}, command_count)
            await inviter.accept(link)
        public_page = await platform.public.get(f"/e/{inviter.event}?step=details&js=1")
        assert "ada@" not in public_page.text


@in_simulated_time
async def test_invitee_accepts_and_declines_without_exposing_the_order_link():
    """Only the browser that ordered gets the order's link; a forwarded invitation never shows it."""
    async with inviting_organizer(invited_only=True) as inviter:
        link = await inviter.invite(message="Do <b>come</b>.", companions=1)
        public = inviter.platform.public
        page = await public.get(f"/i/{link}")
        assert heading(page) == "Will you join us, Ada Lovelace?"
        assert "Do &lt;b&gt;come" in page.text
        assert page.text.count("<option") == 2
        details = await submit_acceptance(inviter, link, **{"n.std": "2"})
        assert re.search(r'name="s1.attendee"[^>]* required', details.text), "the companion must be named"
        names = {"name": "Ada", "email": "ada@example.org", "s1.attendee": "Ben"}
        ordered = await public.post(f"/i/{link}/order", data=hidden_fields(details) | names)
        assert ordered.headers["location"].startswith("/r/")
        for path in ("", "?answer=no", "/order"):
            assert "/r/" not in (await public.get(f"/i/{link}{path}")).text
        replayed = await public.post(
            f"/i/{link}/order", data=hidden_fields(page) | {"key": "f" * 16 + "0123456789abcdef"}
        )
        assert replayed.status_code == 409
        assert "/r/" not in replayed.text
        assert heading(await public.get(f"/i/{link}")) == "You’re coming"
        assert "This cancels all 2 tickets." in (await public.get(f"/i/{link}?answer=no")).text
        await public.post(f"/i/{link}", data={"answer": "no"})
        assert heading(await public.get(f"/i/{link}")) == "Thanks for letting us know"
        assert (await submit_acceptance(inviter, link)).status_code == 303
        assert await inviter.answers() == {"ada": "yes"}


@in_simulated_time
async def test_invitee_without_a_name_must_enter_one():
    async with inviting_organizer() as inviter:
        link = await inviter.invite(GRACE)
        assert (await submit_acceptance(inviter, link, name=" ")).status_code == 422
        assert (await submit_acceptance(inviter, link, name="Grace Hopper")).status_code == 303


@pytest.mark.parametrize(("changes", "extra_fields"), [(PAID, {}), ({"form": FOOD_FORM}, {"q.food": "Fish"})])
@in_simulated_time
async def test_price_or_questions_lead_to_a_prefilled_checkout_with_fixed_address(changes, extra_fields):
    async with inviting_organizer(invited_only=True, **changes) as inviter:
        link = await inviter.invite()
        public = inviter.platform.public
        assert f'href="/i/{link}/order?lang=en"' in (await public.get(f"/i/{link}")).text
        form = await public.get(f"/i/{link}/order?step=details&n.std=1")
        assert 'value="Ada Lovelace"' in form.text
        assert re.search(r'<input(?=[^>]*value="ada@example.org")[^>]* readonly', form.text)
        fields = hidden_fields(form) | {"name": "Ada", "s0.category": "std", **extra_fields}
        assert (
            await public.post(f"/i/{link}/order", data=fields | {"email": "eve@example.org"})
        ).status_code == 422
        assert (
            await public.post(f"/i/{link}/order", data=fields | {"email": "ada@example.org"})
        ).status_code == 303
        assert await inviter.answers() == {"ada": "yes"}


@pytest.mark.parametrize("waitlist", [None, {"size": 2}])
@in_simulated_time
async def test_full_event_offers_its_waitlist_if_any_and_allows_declining(waitlist):
    async with inviting_organizer(waitlist=waitlist) as inviter:
        link = await inviter.invite()
        public = inviter.platform.public
        await inviter.register("Bob", tickets=3)
        page = await public.get(f"/i/{link}")
        assert ("/order" in page.text) == bool(waitlist)
        assert "No, I can’t come" in page.text
        if waitlist:
            await submit_acceptance(inviter, link)
            assert heading(await public.get(f"/i/{link}")) == "You’re on the waitlist"


@in_simulated_time
async def test_invited_only_event_is_unlisted_and_rejects_public_registration():
    async with inviting_organizer(invited_only=True) as inviter:
        public = inviter.platform.public
        await inviter.platform.open_event(slug="open", title="Open day")
        for path in ("/e/acme", "/e/acme/calendar.ics"):
            listed = (await public.get(path)).text
            assert "Open day" in listed
            assert inviter.event not in listed
        for query in ("", "?step=details&n.std=1"):
            page = (await public.get(f"/e/{inviter.event}{query}")).text
            assert "For invited people only." in page
            assert 'name="email"' not in page
            assert "noindex" in page
        fields = {
            "name": "Eve",
            "email": "eve@example.org",
            "s0.category": "std",
            "key": "0123456789abcdef" * 2,
        }
        assert (await public.post(f"/e/{inviter.event}", data=fields)).status_code == 403
        assert (await public.post(f"/line/{inviter.event}", data=fields)).status_code == 403


@in_simulated_time
async def test_page_explains_a_revoked_invitation_or_cancelled_event():
    async with inviting_organizer() as inviter:
        revoked_link = await inviter.invite(GRACE)
        link = await inviter.invite()
        platform = inviter.platform
        await platform.organizer.delete(f"{inviter.event_path}/invitations/1")
        page = await platform.public.get(f"/i/{revoked_link}")
        assert page.status_code == 404
        assert "This invitation is not valid" in page.text
        await platform.organizer.post(f"{inviter.event_path}/cancel")
        page = await platform.public.get(f"/i/{link}")
        assert "cancelled" in heading(page)
        assert "<form" not in page.text


@in_simulated_time
async def test_invited_people_need_no_approval():
    async with inviting_organizer(needs_approval=True) as inviter:
        link = await inviter.invite()
        public = inviter.platform.public
        assert "Send application" in (await public.get(f"/e/{inviter.event}")).text
        assert "Send application" not in (await public.get(f"/i/{link}/order")).text
        await submit_acceptance(inviter, link)
        assert heading(await public.get(f"/i/{link}")) == "You’re coming"


@pytest.mark.parametrize("query", ["", "?answer=no"])
@in_simulated_time
async def test_accepted_unpaid_invitation_asks_for_payment_and_points_to_the_order(query):
    async with inviting_organizer(**PAID) as inviter:
        link = await inviter.invite()
        await inviter.accept(link)
        page = await inviter.platform.public.get(f"/i/{link}{query}")
        assert heading(page) == "Reserved, please pay"
        assert "Get the link to your order" in page.text or "ask the organizer for its link" in page.text
