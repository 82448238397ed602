"""Tests for resending lost tickets by e-mail without revealing who is registered.

The web service does not send the mail itself. It queues an "admin action" for the notification service, so
these tests inspect that queue on the in-memory platform.
"""

from __future__ import annotations

import re

from tests.support.platform import order_body, running_platform
from veltrix.domain import limits
from veltrix.ports.notification.admin_actions import AdminActionKind
from veltrix.ports.notification.notices import NoticeFilter

ADA = {"email": " Ada@Example.org"}


async def test_response_is_identical_for_known_unknown_and_repeated_addresses():
    async with running_platform() as platform:
        event = await platform.open_event()
        created = (await platform.register(event, order_body("Ada"))).json()
        assert f'href="/tickets/{event}' in (await platform.public.get(f"/e/{event}")).text
        responses = [
            await platform.public.post(f"/tickets/{event}", data={"email": email})
            for email in ("ada@example.org", "nobody@example.org", "ADA@example.org")
        ]
        assert (
            len(
                {
                    (response.status_code, response.headers["location"], response.text)
                    for response in responses
                }
            )
            == 1
        )
        text = (await platform.public.get(responses[0].headers["location"])).text
        assert "If there are tickets for this address, an e-mail is on its way." in text
        actions = await platform.notification_settings.actions(after_seq=0, limit=10)
        assert len(actions) == 2  # Ada's repeated request queues no third action
        ada_address_hash = (await platform.ledger.registration(created["registration"]["id"])).person
        assert actions[0].addresses == (ada_address_hash,)
        assert (actions[0].kind, actions[0].wanted) == (AdminActionKind.TICKETS, NoticeFilter(event=event))


async def test_api_resends_tickets_and_returns_404_for_an_unknown_event():
    async with running_platform() as platform:
        event = await platform.open_event()
        response = await platform.public.post(f"/v1/events/{event}/tickets", json=ADA)
        assert (response.status_code, response.content) == (204, b"")
        assert len(await platform.notification_settings.actions(after_seq=0, limit=10)) == 1
        assert (await platform.public.post("/v1/events/evt_x/tickets", json=ADA)).status_code == 404


async def test_invalid_address_is_redisplayed_with_an_error():
    async with running_platform() as platform:
        event = await platform.open_event()
        page = await platform.public.post(f"/tickets/{event}", data={"email": "ada"})
        assert page.status_code == 422
        assert re.search(r'id="email-error">\S', page.text)
        assert 'value="ada"' in page.text


async def test_distinct_addresses_are_rate_limited_per_client_and_event(monkeypatch):
    """After the limit is reached, an address that was already requested and another event still work."""
    monkeypatch.setattr(limits, "TICKET_REQUEST_INTERVAL_S", 600)
    monkeypatch.setattr(limits, "TICKET_REQUEST_BURST", 10)
    async with running_platform() as platform:
        event = await platform.open_event()
        responses = [
            await platform.public.post(f"/tickets/{event}", data={"email": f"a{number}@example.org"})
            for number in range(limits.TICKET_REQUEST_BURST + 1)
        ]
        assert [response.status_code for response in responses] == [303] * limits.TICKET_REQUEST_BURST + [429]
        assert int(responses[-1].headers["retry-after"]) > 0
        for event_id, email in ((event, "a1@example.org"), (await platform.open_event(), "a10@example.org")):
            assert (
                await platform.public.post(f"/tickets/{event_id}", data={"email": email})
            ).status_code == 303
