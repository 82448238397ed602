"""Command sequences for rare cases of seating plans, time slots and day tickets.

Their decisions are recorded at a release and replayed by later versions, so they need no assertions, and many
commands are invalid on purpose.
"""

from __future__ import annotations

from random import Random
from typing import Any

from msgspec import UNSET

from tests.support.domain.partition import Partition, event_spec, make_ticket_type, text
from tests.support.draws import draw_spec
from tests.support.released.invalid_events import refuse_creations
from tests.support.released.rare_decisions import AS_HOLDER, AT_DOOR, DAYS, MEAL, STD, VIP, Sale
from veltrix.domain import commands, limits
from veltrix.domain.commands import Actor, ChosenAddOn
from veltrix.domain.events.event import PoolSpec
from veltrix.domain.events.programme import ProgrammeItem, SlotRow
from veltrix.domain.seats.hall import parse_hall
from veltrix.domain.values import replace

HALL = """\N{BYTE ORDER MARK}= Empty

= Stalls
[MAIN]
Best B
A \N{EN DASH} B: 1-5 __ 6-9
C: 1c 2w 3W 4c 5, 6a 7x 8w
= Balcony
2-1, 4: 7-1/2 [box] 2-4/2
"""
"""A seating plan that uses every feature of the plan syntax (see docs/api/seating.md).

"= Stalls" begins a section, "[box]" selects a capacity pool, and "C: …" lists the seats of row C. "_" is an
aisle and "/2" skips every other number. The suffixes w, c and x mark wheelchair, companion and blocked seats.
"""


def _item(key: str = "entry", time: str = "10:00", **fields: Any) -> ProgrammeItem:
    """Return a programme item, by default with three ten-minute slots ("entry/1" to "entry/3") for two
    people each.
    """
    return ProgrammeItem(
        time,
        text("Slots"),
        slots=replace(SlotRow(key, minutes=10, count=3, capacity=2, ticket_types=("std",)), **fields),
    )


def _plan(hall: str) -> dict[str, Any]:
    """Return the event settings for this seating plan, with five additional standing places."""
    capacities = {"standing": 5} | parse_hall(hall).capacities
    return {"hall": hall, "pools": tuple(PoolSpec(*pool) for pool in capacities.items())}


def _theatre(partition: Partition) -> Sale:
    plan = _plan(HALL)
    ticket_types = tuple(make_ticket_type(pool.key, pool.key) for pool in plan["pools"])
    return Sale(partition, ticket_types=ticket_types, choose_seats=True, **plan)


def invalid_plans(partition: Partition) -> None:
    halls = [
        *("", "\a", "stage", "?: 1", "A:"),  # no seats, or invalid syntax
        "A: 1\nA: 2",  # a repeated row
        "A: 1 1",  # a repeated seat
        "A: 1c",  # a companion seat without a wheelchair space
        "A: 1\nbest B",  # an unknown best row
        "A: 1",  # the event lacks the plan's pool
        # The remaining plans exceed size limits.
        " " * (limits.HALL_MAX_BYTES + 1),
        f"A: 0-{limits.ROW_CELLS_MAX}",
        f"0-{limits.HALL_ROWS_MAX}: 1",
        f"1-{limits.HALL_ROWS_MAX}: {'_' * limits.ROW_CELLS_MAX}",
    ]
    numbered_addon = event_spec(hall="[main]\nA: 1-10", ticket_types=(STD, MEAL))
    refuse_creations(partition, [*(event_spec(hall=hall) for hall in halls), numbered_addon])


def full_house(partition: Partition) -> None:
    """Fill the hall in several ways, because branch coverage does not capture how seats are scored."""
    seats = [*parse_hall(HALL).seats, "unknown"]
    for seed in range(4):
        random = Random(seed)
        sale = _theatre(partition)
        for _ in range(16):
            party = ["main"] * random.randint(1, 6) + random.choice([[], [], ["wheelchair"], ["box"]])
            # The share of tickets that request a specific seat rises with the seed, from 0 to 3/8.
            wishes = tuple(random.choice(seats) if random.random() < seed / 8 else None for _ in party)
            sale.order(*party, seats=wishes)


def changed_seats(partition: Partition) -> None:
    """Edit the seating plan after seats were sold, then change the order's seats and ticket types."""
    sale = _theatre(partition)
    order = sale.order("main", "wheelchair", "standing", seats=("Stalls/A/1", "Stalls/C/2", "Stalls/A/2"))
    # Remove a sold space's companion seat, remove a sold seat, number the standing area, unblock a seat.
    for old, new in (("1c 2w", "2w"), ("1-5 ", "2-5 "), ("7x", "[standing] 7"), ("7x", "7")):
        sale.change(**_plan(HALL.replace(old, new)))
    sale.submit(commands.CheckIn(sale.ticket_number(order), holder=1, scan_id="scan-1"))
    for seat in ("Stalls/A/1", "Stalls/A/3"):
        sale.submit(commands.ChangeSeats(order, (sale.ticket_number(order),), (seat,)), **AS_HOLDER)
    for key in ("box", "standing"):
        sale.submit(commands.Move(order, sale.ticket_number(order, 1), key))


def invalid_slots(partition: Partition) -> None:
    programmes = [
        *((_item(ticket_types=keys),) for keys in ((), ("unknown",), ("std", "meal"))),
        *((item,) for item in (_item("?"), _item(closed=(4,)), _item(day="day-1"), _item(place=text("")))),
        (_item(), _item()),
        tuple(_item(key, minutes=1, count=limits.SLOTS_MAX // 2 + 1) for key in ("first", "second")),
    ]
    specs = [event_spec(ticket_types=(STD, MEAL), programme=programme) for programme in programmes]
    specs += [event_spec(ticket_types=(STD, replace(other, valid_days=("day-1",)))) for other in (VIP, MEAL)]
    refuse_creations(partition, [*specs, draw_spec(programme=(_item(),))])


def changed_slots(partition: Partition) -> None:
    """Book and change valid and invalid slots, edit booked slots, and try again after the event has begun."""
    max_addons = limits.TIMED_ADDONS_PER_TICKET_MAX
    meals = _item("meal", ticket_types=("meal",), count=max_addons + 1)
    rows = _item(), meals, _item("night", "01:00", ticket_types=("vip",), count=1)
    sale = Sale(partition, programme=rows)
    slots = ("entry/1", *(f"meal/{number + 1}" for number in range(max_addons + 1)))
    sale.order(addons=(ChosenAddOn(ticket_number=0, ticket_type="meal"),) * (max_addons + 1), slots=slots)
    sale.order("vip")
    order = sale.paid_order("std", "std", slots=("entry/1",) * 2)
    for slot in ("entry/9", "entry/3"):
        sale.submit(commands.AddTicket(order, "std", slot=slot))
        sale.submit(commands.ChooseAddOn(order, sale.ticket_number(order), "meal", slot))
    sale.submit(commands.AddTicket(order, "std"))
    for others in (
        (99,),  # an unknown ticket number
        (sale.ticket_number(order, 1), sale.ticket_number(order, 2)),
        (sale.ticket_number(order, 1),),
    ):
        sale.submit(
            commands.Move(order, sale.ticket_number(order), "std", slot="entry/2", together=others),
            **AS_HOLDER,
        )
    for entry in (_item(count=2), _item(closed=(2,)), _item(place=text("Gate"))):
        sale.change(programme=(entry, *rows[1:]))
    partition.now_ms = partition.event(sale.event).spec.starts_ms() + 15 * 60_000
    sale.submit(commands.Move(order, sale.ticket_number(order), "std", slot="entry/3"), **AS_HOLDER)
    sale.order(actor=Actor.ORGANIZER)


def day_tickets(partition: Partition) -> None:
    ticket_types = (
        replace(STD, valid_days=()),
        replace(VIP, valid_days=("day-2",)),
        replace(MEAL, addon_to=()),
    )
    lunch = _item("lunch", ticket_types=("meal",), day="day-1", count=1)
    sale = Sale(
        partition,
        days=DAYS,
        ends_local=DAYS[-1].ends_local,
        ticket_types=ticket_types,
        programme=(lunch, ProgrammeItem("15:00", text("Talk"))),
    )
    order, _ = (
        sale.order(key, payment=AT_DOOR, addons=(ChosenAddOn(ticket_number=0, ticket_type="meal"),))
        for key in ("std", "vip")
    )
    sale.submit(commands.Move(order, sale.ticket_number(order), "vip"))
    partition.now_ms = DAYS[0].planned_start_ms("Europe/Berlin")
    for key in (UNSET, "day-1", "lunch"):
        sale.submit(
            commands.CheckIn(sale.ticket_number(order), 1, f"scan-{partition.envelope_count}", list_key=key)
        )


SCENARIOS = (invalid_plans, full_house, changed_seats, invalid_slots, changed_slots, day_tickets)
