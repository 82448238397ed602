"""People who lost their tickets get them again, and nobody learns who is registered."""

from __future__ import annotations

import re

from tests.support.house import a_house, person
from veltrix.domain import limits
from veltrix.ports.notification.admin_actions import AdminActionKind
from veltrix.ports.notification.notices import Wanted

ADA = {"email": " Ada@Example.org"}


async def test_the_answer_is_the_same_for_everybody():
    """An address that is registered, one that is not, and one that asks twice: all read the same."""
    async with a_house() as house:
        event = await house.open_event()
        made = (await house.register(event, person("Ada"))).json()
        assert f'href="/tickets/{event}' in (await house.public.get(f"/e/{event}")).text
        answers = [
            await house.public.post(f"/tickets/{event}", data={"email": email})
            for email in ("ada@example.org", "nobody@example.org", "ADA@example.org")
        ]
        assert len({(each.status_code, each.headers["location"], each.text) for each in answers}) == 1
        text = (await house.public.get(answers[0].headers["location"])).text
        assert "If there are tickets for this address, an e-mail is on its way." in text
        asked = await house.notification_settings.actions(0, 10)
        assert len(asked) == 2  # asking again at once does nothing
        ada = (await house.ledger.registration(made["registration"]["id"])).person
        assert asked[0].addresses == (ada,)
        assert (asked[0].kind, asked[0].wanted) == (AdminActionKind.TICKETS, Wanted(event=event))


async def test_the_api_sends_them_too():
    """With the same silence; events that are not published are unknown."""
    async with a_house() as house:
        event = await house.open_event()
        answer = await house.public.post(f"/v1/events/{event}/tickets", json=ADA)
        assert (answer.status_code, answer.content) == (204, b"")
        assert len(await house.notification_settings.actions(0, 10)) == 1
        assert (await house.public.post("/v1/events/evt_x/tickets", json=ADA)).status_code == 404


async def test_a_wrong_address_is_marked():
    """What was typed stays in the field."""
    async with a_house() as house:
        event = await house.open_event()
        page = await house.public.post(f"/tickets/{event}", data={"email": "ada"})
        assert page.status_code == 422
        assert re.search(r'id="email-error">\S', page.text)
        assert 'value="ada"' in page.text


async def test_nobody_asks_for_a_whole_list_of_addresses(monkeypatch):
    """After some, a client has to wait, but not for another event or for the same address once more."""
    monkeypatch.setattr(limits, "TICKETS_ASKED_S", 600)
    monkeypatch.setattr(limits, "TICKETS_ASKED_MAX", 10)
    async with a_house() as house:
        event = await house.open_event()
        answers = [
            await house.public.post(f"/tickets/{event}", data={"email": f"a{number}@example.org"})
            for number in range(limits.TICKETS_ASKED_MAX + 1)
        ]
        assert [each.status_code for each in answers] == [303] * limits.TICKETS_ASKED_MAX + [429]
        assert int(answers[-1].headers["retry-after"]) > 0
        for where, email in ((event, "a1@example.org"), (await house.open_event(), "a10@example.org")):
            assert (await house.public.post(f"/tickets/{where}", data={"email": email})).status_code == 303
