"""`veltrix payments`: compares the provider's payments with those of a running platform."""

from __future__ import annotations

from typing import Annotated, Any
from urllib.parse import urlencode

import typer

from veltrix.cli.common.api_client import URL_DEFAULT, Key, Url, ask_lines
from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import Json

app = typer.Typer(help="Check online payments.", no_args_is_help=True)


@app.callback()
def payments() -> None:
    """Check online payments."""


@app.command("check")
def check(
    event: Annotated[
        str | None, typer.Option("--event", metavar="ID", help="Only this event.  [default: all your events]")
    ] = None,
    since: Annotated[
        str | None,
        typer.Option("--since", metavar="DAY", help="From this day on, as 2031-01-31.  [default: 30 days]"),
    ] = None,
    until: Annotated[
        str | None, typer.Option("--until", metavar="DAY", help="Before this day.  [default: until now]")
    ] = None,
    url: Url = URL_DEFAULT,
    key: Key = "",
    as_json: Json = False,
) -> None:
    """Compare your payment provider's list with the payments here. Names every difference.

    Days are in UTC. Exit code 1 if there are differences.
    """
    from veltrix.cli.common.output import print_json, print_text

    query = {"event": event, "since": _midnight(since), "until": _midnight(until)}
    path = f"/v1/payment-comparison?{urlencode({name: text for name, text in query.items() if text})}"
    found: list[dict[str, Any]] = []
    compared = 0
    for line in ask_lines(path, url, key):
        compared = line["compared"]
        found += line["differences"]
        if not as_json:
            for each in line["differences"]:
                print_text(_told(each))
    if as_json:
        print_json({"compared": compared, "differences": found})
    else:
        many = "payment" if compared == 1 else "payments"
        differ = "1 difference" if len(found) == 1 else f"{len(found) or 'no'} differences"
        print_text(f"Compared {compared:,} {many}: {differ}.")
    if found:
        raise typer.Exit(ExitCode.NEGATIVE)


def _midnight(day: str | None) -> str:
    return f"{day}T00:00:00Z" if day else ""


def _told(line: dict[str, Any]) -> str:
    """A difference in three lines."""
    from veltrix.formatting.formats import amount

    ours, theirs = (amount(line[each], line["currency"], "en") for each in ("ours_minor", "theirs_minor"))
    where = f"\n  registration {line['registration']} of event {line['event']}" if line["event"] else ""
    return (
        f"{line['payment']} ({line['provider_id']}): {line['said']} Here {ours}, there {theirs}.{where}"
        f"\n  {line['remedy']}"
    )
