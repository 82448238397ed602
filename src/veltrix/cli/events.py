"""`veltrix event`: lists events."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Any

import typer

from veltrix.cli.common.options import ConfigFile, DataDirectory, Json, platform_config
from veltrix.cli.common.organizers import refuse_alias
from veltrix.domain import limits
from veltrix.ports.paging import all_events

if TYPE_CHECKING:
    from veltrix.config import Config
    from veltrix.ports.queries import EventView

app = typer.Typer(help="List events.", no_args_is_help=True)


@app.command("list")
def list_(
    organizer: Annotated[str | None, typer.Option(metavar="NAME", help="Only events of this one.")] = None,
    file: ConfigFile = None,
    data: DataDirectory = None,
    as_json: Json = False,
) -> None:
    """List events by organizer and start, with their places."""
    config = platform_config(file, data)
    refuse_alias(config, organizer)
    from veltrix.cli.common.output import console, print_json, print_table

    rows = [event_row(view) for view in _events(config, organizer)]
    if as_json:
        print_json(rows)
        return
    if not rows:
        console().print("There are no events.", markup=False)
        return
    from rich.table import Table
    from rich.text import Text

    table = Table(box=None, pad_edge=False, header_style="bold")
    for column in ("Organizer", "Event", "Title", "Starts", "Status", "Places"):
        table.add_column(column, overflow="fold")
    for row in rows:
        # If every ticket needs a private time slot, count those slots instead of people.
        places = row["places"]["private_slots"] or row["places"]
        taken = f"{places['taken']:,} of {places['capacity']:,}"
        starts = row["starts_at"][:16].replace("T", " ")  # YYYY-MM-DD HH:MM
        table.add_row(row["organizer"], row["id"], Text(row["title"]), starts, row["status"], taken)
    print_table(table)


def event_row(view: EventView) -> dict[str, Any]:
    """Return what the list shows of an event."""
    import msgspec

    from veltrix.formats.formatting.formats import format_iso_local
    from veltrix.foundation.schemas.seat_counts import places_out

    event = view.event
    return {
        "organizer": event.organizer,
        "id": event.id,
        "slug": event.spec.slug,
        "title": event.spec.title.best("en"),
        "starts_at": format_iso_local(event.spec.planned_start_ms(), event.spec.time_zone),
        "status": event.status.value,
        "places": msgspec.to_builtins(places_out(view.places)),
        # The sums of all pools, including those of add-ons.
        "taken": sum(pool.taken for pool in view.pools),
        "capacity": sum(pool.capacity for pool in view.pools),
    }


def _events(config: Config, organizer: str | None) -> list[EventView]:
    import asyncio

    from veltrix.ops.stores import opened_trace_stores

    async def read() -> list[EventView]:
        views: list[EventView] = []
        # Of the stores that `veltrix trace` uses, only the queries for events are needed here.
        async with opened_trace_stores(config) as (_, queries, _, _):
            names = [organizer] if organizer else await queries.organizers(limits.ORGANIZERS_SCANNED_MAX)
            for name in names:
                views += [view async for view in all_events(queries, name)]
        return views

    return sorted(
        asyncio.run(read()), key=lambda view: (view.event.organizer, view.event.spec.planned_start_ms())
    )
