"""Steps that change the VAT of ticket types which have been sold."""

from tests.support.money_stories.player import Player
from tests.support.money_stories.snapshot import Event, Json
from tests.support.money_stories.steps import Chooser, skip_unless

_FOOD = {"title": "Food", "amount_minor": 1000, "tax_percent": 7}


async def include_food(player: Player, choose: Chooser):
    """Give tickets two rates."""
    player.narrate("Tickets include food at 7 %.")
    for event in player.occurrences:
        await _change(player, event, lambda kind: {"tax_parts": [_FOOD] * (kind["key"] in ("std", "vip"))})


async def correct_vat(player: Player, choose: Chooser):
    event, percent = choose(_events_with_sales(player)), choose([5, 16, 21])
    player.narrate(f"The VAT of {event} is corrected to {percent} %.")
    await _change(player, event, lambda _: {"tax_percent": percent})


async def change_later_vat(player: Player, choose: Chooser):
    event, percent = choose(_events_with_sales(player)), choose([5, 10, 20])
    player.narrate(f"The VAT of {event} becomes {percent} % for later sales.")
    await _change(player, event, lambda _: {"tax_percent": percent}, keep_sold_vat=True)


async def raise_split_prices(player: Player, choose: Chooser):
    event = choose(_events_with_sales(player))
    skip_unless(any(kind["tax_parts"] for kind in await _ticket_types(player, event)))

    def raised(kind: Json) -> Json:
        return {"price": {"amount_minor": kind["price"]["amount_minor"] + 500}} if kind["tax_parts"] else {}

    player.narrate(f"At {event}, tickets with two rates cost 5.00 more.")
    await _change(player, event, raised)


def _events_with_sales(player: Player) -> list[Event]:
    return list(dict.fromkeys(registration.event for registration in player.snapshot.registrations))


async def _ticket_types(player: Player, event: Event) -> list[Json]:
    return (await player.read(f"/v1/events/{event.id}"))["categories"]


async def _change(player: Player, event: Event, changes_of, **options: bool) -> None:
    kinds = [kind | changes_of(kind) for kind in await _ticket_types(player, event)]
    await player.attempt(None, f"/v1/events/{event.id}", {"categories": kinds, **options}, "PATCH")


VAT_CHANGES = (correct_vat, change_later_vat, raise_split_prices)
