"""`veltrix person`: exports and erases personal data on a running platform."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Annotated, Any
from urllib.parse import quote

import typer

from veltrix.cli.common.api_client import URL_DEFAULT, Key, Url, request_json
from veltrix.cli.common.options import Json

app = typer.Typer(help="Export or erase the data of a person.", no_args_is_help=True)

Email = Annotated[str, typer.Argument(metavar="EMAIL", help="E-mail address of the person.")]
EventOption = Annotated[
    str | None, typer.Option("--event", metavar="ID", help="Only this event.  [default: all your events]")
]


@app.command("export")
def export(
    email: Email, event: EventOption = None, url: Url = URL_DEFAULT, key: Key = "", as_json: Json = False
) -> None:
    """Print all data about a person as JSON."""
    from veltrix.cli.common.output import print_json

    print_json(_fetch_export(email, event, url, key))


@app.command("erase")
def erase(
    email: Email,
    event: EventOption = None,
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask for confirmation.")] = False,
    url: Url = URL_DEFAULT,
    key: Key = "",
    as_json: Json = False,
) -> None:
    """Erase the personal data of a person permanently. Their seats stay taken.

    This includes the guests whom they registered. If others registered the person, only the person is erased.
    An event includes the other dates of their orders there.
    """
    from veltrix.cli.common.output import print_json, print_text

    events = _fetch_export(email, event, url, key)["events"]
    if events and not yes:
        titles = ", ".join(item["title"] for item in events)
        owed = _format_totals(_owed_to(email, events, url, key))
        refund_warning = f"Refund the {owed} first: afterwards you won't know whom to pay. "
        question = f"{refund_warning if owed else ''}Erase {email} in {titles}? This cannot be undone."
        typer.confirm(question, abort=True, err=True)
    body = {"email": email}
    erasures = []
    erased_events = set[str]()
    for entry in events:
        if entry["event"] not in erased_events:
            erasures.append(request_json("POST", f"/v1/events/{entry['event']}/erasures", url, key, body))
            # An erasure also covers the person's orders at other occurrences of a series.
            erased_events.update([entry["event"], *erasures[-1].get("other_events", ())])
    if as_json:
        print_json(erasures)
    elif not events:
        print_text(f"There is no data about {email}.")
    else:
        print_text(
            f"Erased {email} in {len(erased_events)} event(s), including the guests whom they registered. "
            "veltrix person export shows the remaining data."
        )
        for invoice in _entries_of(erasures, "kept_invoices"):
            print_text(f"The law demands that invoice {invoice['number']} is kept until {invoice['until']}.")
        for entry in _entries_of(erasures, "kept_references"):
            print_text(f"The reference “{entry['reference']}” of {entry['registration']} stays in the log.")
        for debt in _entries_of(erasures, "not_returned"):
            print_text(
                f"You still owe {email} {_format_totals([debt])} for {debt['registration']}. "
                "Ask them now where to send it: nobody else knows their address any more."
            )


def _entries_of(erasures: list[dict[str, Any]], field: str) -> Iterator[dict[str, Any]]:
    """Yield the entries of one optional list field in the API's responses to all erasures."""
    for erasure in erasures:
        yield from erasure.get(field, ())


def _owed_to(email: str, events: list[dict[str, Any]], url: str, key: str) -> Iterator[dict[str, Any]]:
    """Yield the refunds that are due to the person in these events."""
    covered_events = set[str]()
    for event in events:
        if event["event"] in covered_events:
            continue
        path = f"/v1/events/{event['event']}/refunds-due?email={quote(email, safe='')}"
        due = request_json("GET", path, url, key)
        covered_events.update(due.get("other_events", ()))
        yield from due["items"]


def _format_totals(amounts: Iterable[dict[str, Any]]) -> str:
    """Format the total in each currency. Return an empty string if there are no amounts."""
    from veltrix.formats.formatting.formats import amount

    sums: dict[str, int] = {}
    for item in amounts:
        sums[item["currency"]] = sums.get(item["currency"], 0) + item["amount_minor"]
    return ", ".join(amount(minor, currency, "en") for currency, minor in sums.items())


def _fetch_export(email: str, event: str | None, url: str, key: str) -> Any:
    event_filter = f"&event={quote(event, safe='')}" if event else ""
    return request_json("GET", f"/v1/people/export?email={quote(email, safe='')}{event_filter}", url, key)
