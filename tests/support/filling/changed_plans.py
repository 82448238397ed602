"""Creates sample data for events that are translated, moved, postponed or cancelled after a sale."""

from __future__ import annotations

from tests.support.filling.announcements import CLUB
from tests.support.filling.platform import RemotePlatform
from tests.support.slots import programme_item

PRICE = {"amount_minor": 2000, "currency": "EUR"}


async def change_plans(platform: RemotePlatform) -> None:
    await _banquet(platform)
    await _night_tours(platform)
    await _abandoned_match(platform)
    await _postponed_gala(platform)
    await _abandoned_fair(platform)
    await _smaller_party(platform)
    await _cancelled_slot(platform)


async def _banquet(platform: RemotePlatform) -> None:
    """Sell a group ticket for a table and donations. Then translate the event and withdraw a ticket type."""
    event = await platform.create_event(
        CLUB,
        "banquet",
        venue="Town hall",
        hall="[room]\n#1-2, #Rose: 1-4",  # tables 1, 2 and "Rose", with four seats each
        categories=[
            {"key": "seat", "price": PRICE},
            {"key": "table", "price": PRICE, "admits": 4},
            {"key": "donation", "price": PRICE, "admits": 0},
        ],
        payment={"at_door": True},
        programme=[{"time": "10:00", "title": "Brunch", "next_date": True}],  # on the next morning
        seats_per_registration=10,
    )
    path = f"/v1/events/{event}"
    host = await platform.register_guest(event, "Tabea Table", "table", "donation")
    await platform.register_guest(event, "Donna Donor", "donation")
    venue = {"default": "en", "values": {"en": "Town hall", "de": "Rathaus"}}
    await platform.api(CLUB, "PATCH", path, {"venue": venue})
    await platform.api(CLUB, "PATCH", f"{path}/categories/seat", {"closes_at": "2020-01-01T00:00:00Z"})
    await platform.api(CLUB, "POST", f"{path}/doors", {"label": "Bar", "may_sell": True, "may_refund": False})
    # Upgrade tests later open this link anonymously, and expect these German words on its page.
    platform.record_example(who="", ref=host["link"])
    platform.read_later("", f"/r/{host['link']}?lang=de", has=["Rathaus", "Tisch"])


async def _night_tours(platform: RemotePlatform) -> None:
    """Postpone time slots past midnight, add an earlier slot, and draft a message to one slot."""
    event = await platform.create_event(
        CLUB,
        "night",
        starts_at="2031-06-10T20:00",
        ends_at="2031-06-10T23:30",
        programme=[programme_item("entry", "22:00", "seat")],
    )
    path = f"/v1/events/{event}"
    await platform.register_guest(event, "Nico Night", {"category": "seat", "slot": "entry/2"})
    await platform.api(
        CLUB, "PATCH", path, {"programme": [programme_item("entry", "21:30", "seat", count=4)]}
    )
    await platform.api(CLUB, "POST", f"{path}/reschedule", {"starts_at": "2031-06-17T23:00"})
    await platform.wait_for_jobs(CLUB, event)
    texts = {"en": {"subject": "Your tour", "text": "Bring a lamp."}}
    await platform.api(CLUB, "POST", f"{path}/messages", {"texts": texts, "to": {"slot": "entry/2"}})
    platform.read_later(CLUB, f"{path}/registrations?slot=entry/2")


async def _abandoned_match(platform: RemotePlatform) -> None:
    """Reschedule an event so that a used ticket is valid again. Then cancel it and refund unused tickets."""
    event = await platform.create_event(
        CLUB, "match", categories=[{"key": "seat", "price": PRICE}], payment={"at_door": True}
    )
    path = f"/v1/events/{event}"
    sale = {"scan_id": "match-sale", "seats": [{"category": "seat"}], "paid_by": "at_door", "check_in": True}
    order = (await platform.api(CLUB, "POST", f"{path}/door-sales", sale))["registration"]
    change = {"starts_at": "2031-06-17T09:00", "revalidate_tickets": True, "change_note": "Heavy rain."}
    await platform.api(CLUB, "POST", f"{path}/reschedule", change)
    await platform.wait_for_jobs(CLUB, event)
    await platform.api(CLUB, "POST", f"{path}/cancel")
    await platform.post_action(order, "money-returns", {"unused": True}, who=CLUB)


async def _postponed_gala(platform: RemotePlatform) -> None:
    """Postpone an event with refund terms and an invited donor, set a new date, and postpone it again."""
    event = await platform.create_event(
        CLUB,
        "gala",
        categories=[{"key": "seat", "price": PRICE}, {"key": "donation", "price": PRICE, "admits": 0}],
        access_codes=[{"code": "FRIENDS", "discount": {"amount_minor": 500, "skips_groups": True}}],
        payment={"at_door": True},
        refund_steps=[{"hours": 48, "percent": 50}],
        seats_per_registration=2,
    )
    path = f"/v1/events/{event}"
    guest = await platform.register_guest(event, "Posy Postponed")
    await platform.post_action(guest["id"], "payments", {"amount_minor": PRICE["amount_minor"]}, who=CLUB)
    await platform.api(CLUB, "POST", f"{path}/invitations", {"addresses": "dora@example.org"})
    (invitation,) = (await platform.api(CLUB, "GET", f"{path}/invitations"))["items"]
    token = invitation["url"].rpartition("/")[2]
    await platform.register_guest(event, "Dora Donor", "donation", invitation=token)
    await platform.api(CLUB, "POST", f"{path}/postpone", {"full_refund": False})
    await platform.wait_for_jobs(CLUB, event)
    await platform.api(CLUB, "POST", f"{path}/reschedule", {"starts_at": "2031-07-10T09:00"})
    await platform.wait_for_jobs(CLUB, event)
    await platform.post_action(guest["id"], "seats", {"category": "seat"}, who=CLUB)  # gets its own terms
    texts = {"en": {"subject": "Next week", "text": "Bring a hat."}}
    schedule = {"when": "at", "time": "2031-07-03T08:00:00Z"}
    await platform.api(CLUB, "POST", f"{path}/messages", {"texts": texts, "send": schedule})
    await platform.api(CLUB, "POST", f"{path}/postpone", {"change_note": "The roof leaks."})
    await platform.wait_for_jobs(CLUB, event)
    platform.record_example("", ref=guest["link"])


async def _abandoned_fair(platform: RemotePlatform) -> None:
    """Keep half of a cancelled donation. Then postpone the event, and cancel it without a new date."""
    event = await platform.create_event(
        CLUB,
        "fair",
        categories=[{"key": "seat", "price": PRICE}, {"key": "donation", "price": PRICE, "admits": 0}],
        payment={"at_door": True},
        refund_steps=[{"hours": 48, "percent": 50}],
        returning=True,
        seats_per_registration=2,
    )
    donor = await platform.register_guest(event, "Kea Kept", "seat", "donation")
    await platform.post_action(donor["id"], "payments", {"amount_minor": 2 * PRICE["amount_minor"]}, who=CLUB)
    await platform.post_action(donor["link"], "cancel")
    await platform.api(CLUB, "POST", f"/v1/events/{event}/postpone", {})
    await platform.wait_for_jobs(CLUB, event)
    await platform.api(CLUB, "POST", f"/v1/events/{event}/cancel")


async def _smaller_party(platform: RemotePlatform) -> None:
    """Limit a ticket type during the sale. Cancel two tickets at once, and move the others to that type."""
    room = {"key": "room", "capacity": 20}
    seat, box = ({"key": key, "pools": ["room"]} for key in ("seat", "box"))
    event = await platform.create_event(
        CLUB, "revue", pools=[room], categories=[seat, box], seats_per_registration=4
    )
    order = await platform.register_guest(event, "Parry Party", *["seat"] * 4)
    limit = {
        "pools": [room, {"key": "box", "capacity": 2}],
        "categories": [seat, box | {"pools": ["room", "box"]}],
    }
    await platform.api(CLUB, "PATCH", f"/v1/events/{event}", limit)
    await platform.post_action(order["id"], "cancel", {"seat": 3, "together": [4]}, who=CLUB)
    move = {"seat": 1, "category": "box", "whole_category": True}
    await platform.post_action(order["id"], "move", move, who=CLUB)


async def _cancelled_slot(platform: RemotePlatform) -> None:
    """Move slots past the event's end, leave one slot over, and cancel a booked slot with a note."""
    event = await platform.create_event(
        CLUB, "cave", ends_at="2031-06-10T12:00", programme=[programme_item("entry", "10:00", "seat")]
    )
    path = f"/v1/events/{event}"
    guest = await platform.register_guest(event, "Carlo Cave", {"category": "seat", "slot": "entry/1"})
    corrected = programme_item("entry", "11:45", "seat", closed=[3], surplus=[3])
    await platform.api(CLUB, "PATCH", path, {"programme": [corrected]})
    cancellation = {"slots": ["entry/1"], "note": "The cave is flooded."}
    await platform.api(CLUB, "POST", f"{path}/slots/cancel", cancellation)
    await platform.wait_for_jobs(CLUB, event)
    platform.read_later("", f"/r/{guest['link']}", has=["The cave is flooded."])
    platform.read_later(CLUB, f"{path}/slots/bookings?ended=true")
