"""Tests of how an order's page lists groups and workshops among its tickets and in its history."""

from tests.support.console.browsing import running_console
from tests.support.platform import order_body
from tests.support.registrations.history import record_mail_notices
from tests.support.site.order_page import main_text
from tests.support.site.purchases import SUMMIT, SUMMIT_ORDER
from tests.support.slots import escape_room


async def test_a_team_is_one_line_that_expands_while_its_members_differ():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**escape_room())
        body = order_body() | {"seats": [{"category": "team", "slot": "lab/1"}]}
        order = (await platform.register(event, body)).json()["registration"]
        member, path = await sign_in(), f"/console/events/{event}/people/{order['id']}"
        page = await member.open(path)
        group, _, members = page.partition("<details>")
        assert group.count('id="ticket-') == 1
        assert "6 people" in members and "<b>Ticket 6</b>" in members
        assert members.count("open=transfer&amp;seat=") == 5
        for ticket in order["seats"]:
            scan = {"ticket": ticket["ticket"], "scan_id": f"scan-{ticket['number']}"}
            (await platform.organizer.post(f"/v1/events/{event}/check-ins", json=scan)).raise_for_status()
            page = await member.open(path)
            assert ("<details open>" in page) == (ticket["number"] < 6)
        assert page.count("Checked in") == page.count("6 × Checked in") == 1


async def test_the_history_names_the_workshop_that_a_ticket_had_at_the_time():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**SUMMIT | {"payment": {"at_door": True}})
        order = (await platform.register(event, SUMMIT_ORDER)).json()["registration"]
        number = next(ticket["number"] for ticket in order["seats"] if ticket.get("slot") == "soldering/1")
        for action, change in (
            ("move", {"category": "slots", "slot": "welding/1"}),
            ("move", {"category": "slots", "slot": "soldering/1"}),
            ("cancel", {}),
            ("addons", {"seat": 1, "category": "slots", "slot": "welding/1"}),
        ):
            path = f"/v1/registrations/{order['id']}/{action}"
            (await platform.organizer.post(path, json={"seat": number} | change)).raise_for_status()
        await record_mail_notices(platform)
        text = main_text(await (await sign_in()).open(f"/console/events/{event}/people/{order['id']}"))
        for entry in ("changed: Welding", "changed: Soldering", "cancelled: Soldering", "added: Welding"):
            assert f"{entry}, Sat 5 Apr" in text
