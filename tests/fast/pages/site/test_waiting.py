"""Tests pages and forms during an outage of the database or the command log, without JavaScript and in
virtual time.

`database.fail(fault, seconds)` makes the database refuse calls, hang or respond slowly. Event pages are then
served from a preloaded cache, which the short sleeps give time to fill, and orders queue at `/d/…`. Other
requests wait, or get a page that retries by itself and has the `veltrix-waiting` header.
"""

from __future__ import annotations

import asyncio
import html
import re
from unittest.mock import AsyncMock
from urllib.parse import urlencode

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import running_console
from tests.support.failing_database import FAULTS, FailingDatabase
from tests.support.payments.shop import create_held_order, fetch_status, online_shop, start_online_payment
from tests.support.platform import new_idempotency_key, running_platform
from tests.support.site.outline import Outline
from tests.support.site.ticket_form import blank_form, registrations
from veltrix.domain import limits
from veltrix.features.invitations.answers import InvitationAnswers
from veltrix.features.payments.online.lifecycle import PAYER_TAKES_OVER_S
from veltrix.foundation.web.meters import NoMeters
from veltrix.foundation.web.public_path import PublicPath
from veltrix.foundation.web.requests import HttpResponse
from veltrix.ports.errors import OutcomeUnknown, Unavailable
from veltrix.services.registration.service import RegistrationService

pytestmark = pytest.mark.extended

FAILOVER_S = 21
ADA = {"name": "Ada", "email": "ada@example.org", "s0.category": "std"}
WEBHOOK = {"url": "https://example.org/hook", "description": "Two\nlines & <more>"}


@pytest.fixture
def database(monkeypatch):
    return FailingDatabase(monkeypatch)


async def follow_refreshes(client, path):
    """Follow redirects and refreshes, and return the final page. Fail on an error page."""
    while True:
        page = await client.get(path, follow_redirects=True)
        assert page.status_code == 200 or "veltrix-waiting" in page.headers, page.text
        meta = re.search(r'http-equiv="refresh" content="(\d+)"', page.text)
        if not (pause_s := page.headers.get("refresh") or (meta and meta[1])):
            return page
        await asyncio.sleep(int(pause_s))
        path = page.url


def preserved_fields(page):
    """Return the submitted form fields that a waiting page keeps for resubmission."""
    fields = re.findall(r'<textarea name="(.*?)" hidden>\n(.*?)</textarea>', page.text, re.DOTALL)
    return {name: html.unescape(value) for name, value in fields}


async def webhook_form(sign_in):
    owner = await sign_in()
    await owner.open("/console/webhooks/new")
    return owner.client, owner.hidden_fields() | WEBHOOK


async def webhook_count(platform):
    return len((await platform.organizer.get("/v1/endpoints")).json()["items"])


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("restarts_service", [False, True])
async def test_a_new_visitor_orders_during_a_failover(database, fault, restarts_service):
    """The process has never served the event. The ticket appears within 5 s after the recovery."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        assert (await platform.organizer.put("/v1/branding", json={"name": "Acme Hall"})).is_success
        await asyncio.sleep(2)
        event = await platform.open_event(slug="gala")
        if restarts_service:
            await platform.service.stop()
            platform.service = RegistrationService(platform.externals, platform.service.settings)
            await platform.service.start()
            platform.organizer = platform.client(platform.key)
        visitor = platform.client()
        await asyncio.sleep(10)
        database.fail(fault, FAILOVER_S)
        async with asyncio.timeout(FAILOVER_S + 5):
            for path in ("/", "/e/acme", "/e/acme/gala", f"/e/{event}", f"/e/{event}?step=details"):
                page = await asyncio.wait_for(visitor.get(path), 2 * limits.STALE_AFTER_WAIT_S)
                assert page.status_code == 200, path
                assert "Acme Hall" in page.text, path
            ordered = await visitor.post(f"/e/{event}", data=Outline(page.text).hidden | ADA)
            assert (ordered.status_code, database.fault) == (303, fault)
            if fault != "slow":
                assert ordered.headers["location"].startswith("/d/")
            assert "You’re going" in (await follow_refreshes(visitor, ordered.headers["location"])).text
        assert len(await registrations(platform, event)) == 1


async def test_an_event_that_was_cancelled_before_the_outage_is_not_offered(database):
    """Nobody has opened its page since the cancellation."""
    async with running_platform() as platform:
        event = await platform.open_event()
        await asyncio.sleep(2)
        assert (await platform.organizer.post(f"/v1/events/{event}/cancel")).is_success
        await asyncio.sleep(2)
        database.fail("refuses", 5)
        assert 'id="closed"' in (await platform.public.get(f"/e/{event}")).text


async def test_events_beyond_the_preload_limit_get_a_waiting_page(database, monkeypatch):
    """The events that end first are preloaded."""
    monkeypatch.setattr(limits, "EVENTS_PRELOADED_MAX", 1)
    async with running_platform() as platform:
        late, soon = await platform.open_event(ends_at="2031-05-01T23:00"), await platform.open_event()
        await asyncio.sleep(2)
        database.fail("refuses", 5)
        assert (await platform.public.get(f"/e/{soon}")).status_code == 200
        assert "veltrix-waiting" in (await platform.public.get(f"/e/{late}")).headers


@pytest.mark.parametrize("fault", ["refuses", "hangs"])
async def test_personal_pages_wait_instead_of_showing_an_old_status(database, fault):
    """The order page, the payment return page and the console reload themselves, and are counted as
    "waiting".
    """
    outcomes = []
    meters = NoMeters()
    meters.page_sent = outcomes.append
    async with running_console(meters=meters) as (platform, _, sign_in):
        client = (await sign_in()).client
        link = (await platform.register(await platform.open_event())).json()["link"]
        paths = (f"/r/{link}", f"/r/{link}/paid", "/console")
        await asyncio.gather(*map(client.get, paths))
        outcomes.clear()
        database.fail(fault, FAILOVER_S)
        async with asyncio.timeout(FAILOVER_S + 5):
            await asyncio.gather(*map(client.get, paths))
            assert outcomes == ["waiting"] * 3
            pages = await asyncio.gather(*(follow_refreshes(client, path) for path in paths))
        assert all("Party" in page.text for page in pages)
        assert set(outcomes) == {"waiting", "served"}


@pytest.mark.parametrize("fault", ["refuses", "hangs"])
async def test_a_hold_that_runs_out_during_a_failover_can_still_be_paid(database, fault):
    """The outage starts 10 s before the five-minute reservations (holds) end, and extends them by
    `OUTAGE_HOLD_S`.
    """
    async with online_shop(payment={"online": {"minutes": 5}}) as (platform, _, event):
        (_, link), (abandoned, _) = (
            await create_held_order(platform, event),
            await create_held_order(platform, event, "Bob"),
        )
        wall_clock.advance(290_000)
        database.fail(fault, FAILOVER_S)
        async with asyncio.timeout(FAILOVER_S + 5):
            page = await platform.public.post(f"/r/{link}/pay", data={"key": new_idempotency_key()})
        assert 'id="provider"' in page.text
        assert await fetch_status(platform, abandoned) == "held"
        wall_clock.advance(limits.OUTAGE_HOLD_S * 1000)
        await asyncio.sleep(1)
        assert await fetch_status(platform, abandoned) == "expired"


@pytest.mark.parametrize("error", [Unavailable("no leader"), OutcomeUnknown("no leader")], ids=type)
async def test_forms_take_effect_once_while_the_log_elects_a_leader(error):
    """With an unknown outcome, every attempt reaches the log, and is decided only after the election."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        other_event = await platform.open_event()
        owner = await sign_in()
        link = (await platform.register(other_event)).json()["link"]
        await owner.open(f"/console/events/{other_event}/add")
        order = await blank_form(platform, event) | ADA
        await platform.stop_processing()
        platform.log.fault, platform.log.keeps = error, isinstance(error, OutcomeUnknown)
        forms = asyncio.gather(
            platform.public.post(f"/e/{event}", data=order),
            platform.public.post(f"/r/{link}/cancel", data={"key": new_idempotency_key(), "sure": "yes"}),
            owner.client.post(
                owner.page.url,
                data=owner.hidden_fields() | ADA | {"key": "", "category": "std", "email": "b@example.org"},
            ),
        )
        await asyncio.sleep(12)
        platform.log.fault = None
        await platform.start_processing()
        assert [page.status_code for page in await asyncio.wait_for(forms, 5)] == [303] * 3
        await asyncio.sleep(2)
        assert [row["contact"]["name"] for row in await registrations(platform, event)] == ["Ada"]
        assert [row["status"] for row in await registrations(platform, other_event)] == [
            "cancelled",
            "confirmed",
        ]


@pytest.mark.parametrize("fault", FAULTS)
async def test_a_console_form_is_saved_after_a_failover(database, fault):
    """The browser only sees a slow response."""
    async with running_console() as (platform, _, sign_in):
        client, fields = await webhook_form(sign_in)
        database.fail(fault, FAILOVER_S)
        page = await asyncio.wait_for(client.post("/console/webhooks", data=fields), FAILOVER_S + 5)
        assert (page.status_code, await webhook_count(platform)) == (200, 1)


async def test_long_outage_preserves_the_fields_of_same_origin_forms(database):
    """Another site's form is not offered again, and an upload is repeated by the browser."""
    async with running_console() as (platform, _, sign_in):
        client, fields = await webhook_form(sign_in)
        database.fault = "refuses"
        same_origin, foreign, upload = await asyncio.gather(
            client.post("/console/webhooks", data=fields),
            client.post("/console/webhooks", data=fields, headers={"sec-fetch-site": "same-site"}),
            client.post("/console/branding?lang=de", files={"logo": b"x" * 300_000}),
        )
        database.fault = ""
        assert (same_origin.headers["veltrix-waiting"], preserved_fields(same_origin)) == ("1", fields)
        assert (foreign.status_code, preserved_fields(foreign)) == (503, {})
        assert (upload.status_code, upload.headers["location"]) == (307, "/console/branding?lang=de")
        assert await webhook_count(platform) == 0


async def test_a_console_form_that_fails_midway_is_not_submitted_again_automatically(database, monkeypatch):
    """The form may have taken effect. The page says so and keeps the fields."""
    async with running_console() as (platform, _, sign_in):
        client, fields = await webhook_form(sign_in)
        head = platform.ledger.head

        async def fail_afterwards(partition):
            result = await head(partition)
            database.fail("refuses", 60)
            return result

        await platform.stop_processing()
        monkeypatch.setattr(platform.ledger, "head", fail_afterwards)
        page = await client.post("/console/webhooks", data=fields)
        assert preserved_fields(page) == fields
        assert "may not have arrived" in page.text
        assert "veltrix-waiting" not in page.headers
        assert "resubmit.js" not in page.text


async def test_waiting_form_submission_is_dropped_when_the_browser_disconnects(database):
    """A second click on the button abandons the first request."""
    async with running_console() as (platform, _, sign_in):
        client, fields = await webhook_form(sign_in)
        request = client.build_request("POST", "/console/webhooks", data=fields)
        headers = [(name.lower(), value) for name, value in request.headers.raw]
        scope = {
            "type": "http",
            "method": "POST",
            "path": request.url.path,
            "query_string": b"",
            "headers": headers,
        }
        received, sent = asyncio.Queue(), asyncio.Queue()
        received.put_nowait({"type": "http.request", "body": urlencode(fields).encode()})
        asyncio.get_running_loop().call_later(2, received.put_nowait, {"type": "http.disconnect"})
        database.fail("hangs", 4)
        await platform.service.app(scope, received.get, sent.put)
        assert (sent.qsize(), await webhook_count(platform)) == (0, 0)


async def test_stopping_process_returns_a_waiting_page_with_the_submitted_fields():
    """The next attempt reaches another process."""
    async with running_platform() as platform:
        event = await platform.open_event()
        await platform.service.stop()
        page = await platform.public.post(f"/e/{event}", data=ADA)
        assert (page.headers["veltrix-waiting"], preserved_fields(page)) == ("1", ADA)


async def test_a_scan_fails_at_once_so_that_check_in_continues_offline(database):
    """The check-in page treats a 5xx response as being offline, and only `X-Door: closed` as lost access."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        owner = await sign_in()
        link = (await platform.organizer.post(f"/v1/events/{event}/doors", json={})).json()
        await owner.open(link["url"])
        await owner.send({"name": "Gate"})
        database.fail("refuses", 5)
        scan = await owner.client.post(
            f"/door/{event}/scans", json={}, headers={"accept": "application/json"}
        )
        assert scan.status_code == 503
        assert "x-door" not in scan.headers


async def test_a_waiting_payer_does_not_wait_for_the_lease_of_a_dead_worker(monkeypatch):
    """The worker had claimed the payment to open it at the provider."""
    async with online_shop() as (platform, provider, event):
        _, link = await create_held_order(platform, event)
        with monkeypatch.context() as patch:
            patch.setattr(provider, "open", AsyncMock(side_effect=Unavailable("no route")))
            payment = await start_online_payment(platform, link)
        records = platform.service.foundation.stores.payments
        record = await records.get("acme", payment["id"])
        await records.change(
            record, record.value, due_ms=platform.clock.now_ms() + int(limits.WORK_LEASE_S * 1000)
        )
        page = asyncio.create_task(platform.public.get(f"/r/{link}/pay"))
        await asyncio.sleep(PAYER_TAKES_OVER_S - 0.5)
        assert provider.pages == {}
        assert 'id="provider"' in (await asyncio.wait_for(page, 1)).text


async def test_a_payer_keeps_waiting_while_the_start_of_the_payment_is_undecided():
    async with online_shop() as (platform, _, event):
        _, link = await create_held_order(platform, event)
        await platform.stop_processing()
        assert 'id="waiting"' in (await platform.public.get(f"/r/{link}/checkout")).text
        reloaded = await platform.public.get(f"/r/{link}/pay")
        assert 'id="waiting"' in reloaded.text, reloaded.headers.get("location")
        await platform.start_processing()
        await asyncio.sleep(10)
        assert 'id="provider"' in (await platform.public.get(f"/r/{link}/pay")).text


def test_meta_refresh_url_gets_the_public_path_prefix():
    page = HttpResponse(
        status=200, body=b'<meta content="12;url=/r/x/pay"> 1;url=/', content_type=b"text/html"
    )
    prefixed = PublicPath("https://example.org/tickets").add_prefix(page)
    assert prefixed.body == b'<meta content="12;url=/tickets/r/x/pay"> 1;url=/'


async def order_with_new_form(visitor, event, query="n.std=1", **fields):
    page = await visitor.get(f"/e/{event}?step=details&{query}")
    return await visitor.post(f"/e/{event}", data=Outline(page.text).hidden | ADA | fields)


@pytest.mark.parametrize(
    ("uses", "status_code", "reason"),
    [(1, 403, "The access code has no uses left"), (2, 422, "The total has changed, and nothing has been")],
)
async def test_a_queued_order_that_is_refused_leads_back_to_the_event(database, uses, status_code, reason):
    """Two buyers were shown the last uses of a discount.

    Ordering again after the refusal causes no duplicate warning.
    """
    async with running_platform() as platform:
        code = {"code": "FRIEND", "uses": uses, "discount": {"percent": 50}}
        event = await platform.open_event(access_codes=[code])
        visitor = platform.client()
        await asyncio.sleep(2)
        database.fail("refuses", FAILOVER_S)
        await order_with_new_form(platform.client(), event, "n.std=1&code=FRIEND", email="bob@example.org")
        queued = await order_with_new_form(visitor, event, f"n.std={uses}&code=FRIEND")
        await asyncio.sleep(FAILOVER_S)
        page = await visitor.get(queued.headers["location"])
        assert page.status_code == status_code
        assert reason in page.text
        assert f'href="/e/{event}?lang=en"' in page.text
        assert (await order_with_new_form(visitor, event)).headers["location"].startswith("/r/")


async def test_ordering_again_while_an_order_is_queued_shows_a_duplicate_warning(database):
    """A second click on the same form, or an order for another address, joins the queue as before."""
    async with running_platform() as platform:
        event = await platform.open_event()
        visitor = platform.client()
        key = new_idempotency_key()
        await asyncio.sleep(2)
        database.fail("refuses", FAILOVER_S)
        for fields in ({"key": key}, {"key": key}, {"email": "bob@example.org"}):
            queued = await order_with_new_form(visitor, event, **fields)
            assert queued.headers["location"].startswith("/d/")
        for _ in ("during the outage", "afterwards"):
            page = await order_with_new_form(visitor, event)
            assert "You already ordered with this address" in page.text
            await asyncio.sleep(5)
        assert len(await registrations(platform, event)) == 2
        await visitor.post(f"/e/{event}", data=Outline(page.text).hidden | ADA)
        assert len(await registrations(platform, event)) == 3


async def test_a_new_venue_that_is_confirmed_twice_is_saved_once(database):
    """The browser shows the second response, which must not be an error."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(venue="Old Mill")
        owner = await sign_in()
        await platform.register(event)
        before = (await platform.organizer.get(f"/v1/events/{event}")).json()
        await owner.open(path := f"/console/events/{event}/settings/venue")
        owner.page = await owner.client.post(path, data=owner.hidden_fields() | {"venue": "Barn"})
        fields = owner.hidden_fields() | preserved_fields(owner.page) | {"change_note": "The roof leaks."}
        database.fail("refuses", FAILOVER_S)
        assert [(await owner.client.post(path, data=fields)).status_code for _ in range(2)] == [303, 303]
        after = (await platform.organizer.get(f"/v1/events/{event}")).json()
        assert (after["venue"]["values"], after["version"]) == ({"en": "Barn"}, before["version"] + 1)


async def test_an_invitation_is_accepted_when_the_database_fails_midway(database, monkeypatch):
    """The outage begins after the invitation was read, so the form's handler runs again."""
    async with running_platform() as platform:
        event = await platform.open_event()
        invitations = f"/v1/events/{event}/invitations"
        await platform.organizer.post(invitations, json={"addresses": ADA["email"]})
        path = re.search(r"/i/[\w.-]+", (await platform.organizer.get(invitations)).text)[0]
        fields = Outline((await platform.public.get(f"{path}/order?step=details&n.std=1")).text).hidden | ADA
        open_invitation = InvitationAnswers.open

        async def fail_afterwards(answers, link):
            invitation = await open_invitation(answers, link)
            monkeypatch.setattr(InvitationAnswers, "open", open_invitation)
            database.fail("refuses", FAILOVER_S)
            return invitation

        monkeypatch.setattr(InvitationAnswers, "open", fail_afterwards)
        response = await platform.public.post(f"{path}/order", data=fields)
        assert response.status_code == 303
        assert "You’re going" in (await follow_refreshes(platform.public, response.headers["location"])).text
        assert len(await registrations(platform, event)) == 1
