"""`veltrix person`: exports and erases personal data on a running platform."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Annotated, Any
from urllib.parse import quote

import typer

from veltrix.cli.common.api_client import URL_DEFAULT, Key, Url, ask
from veltrix.cli.common.options import Json

app = typer.Typer(help="Export or erase the data of a person.", no_args_is_help=True)

Email = Annotated[str, typer.Argument(metavar="EMAIL", help="E-mail address of the person.")]
OfEvent = Annotated[
    str | None, typer.Option("--event", metavar="ID", help="Only this event.  [default: all your events]")
]


@app.command("export")
def export(
    email: Email, event: OfEvent = None, url: Url = URL_DEFAULT, key: Key = "", as_json: Json = False
) -> None:
    """Print all data about a person as JSON."""
    from veltrix.cli.common.output import print_json

    print_json(_exported(email, event, url, key))


@app.command("erase")
def erase(
    email: Email,
    event: OfEvent = None,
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

    found = _exported(email, event, url, key)["events"]
    if found and not yes:
        titles = ", ".join(each["title"] for each in found)
        owed = _sums(_owed_to(email, found, url, key))
        first = f"Refund the {owed} first: afterwards you won't know whom to pay. "
        question = f"{first if owed else ''}Erase {email} in {titles}? This cannot be undone."
        typer.confirm(question, abort=True, err=True)
    body = {"email": email}
    erased, covered = [], set[str]()
    for kept in found:
        if kept["event"] not in covered:
            erased.append(ask("POST", f"/v1/events/{kept['event']}/erasures", url, key, body))
            covered.update([kept["event"], *erased[-1].get("other_events", ())])
    if as_json:
        print_json(erased)
    elif not found:
        print_text(f"There is no data about {email}.")
    else:
        print_text(
            f"Erased {email} in {len(covered)} event(s), including the guests whom they registered. "
            "veltrix person export shows the remaining data."
        )
        for each in (invoice for of in erased for invoice in of.get("kept_invoices", ())):
            print_text(f"The law demands that invoice {each['number']} is kept until {each['until']}.")
        for kept in (reference for of in erased for reference in of.get("kept_references", ())):
            print_text(f"The reference “{kept['reference']}” of {kept['registration']} stays in the log.")
        for each in (money for of in erased for money in of.get("not_returned", ())):
            print_text(
                f"You still owe {email} {_sums([each])} for {each['registration']}. "
                "Ask them now where to send it: nobody else knows their address any more."
            )


def _owed_to(email: str, events: list[dict[str, Any]], url: str, key: str) -> Iterator[dict[str, Any]]:
    """What somebody is owed in these events."""
    covered = set[str]()
    for event in events:
        if event["event"] in covered:
            continue
        path = f"/v1/events/{event['event']}/refunds-due?email={quote(email, safe='')}"
        due = ask("GET", path, url, key)
        covered.update(due.get("other_events", ()))
        yield from due["items"]


def _sums(amounts: Iterable[dict[str, Any]]) -> str:
    """The sum in each currency as text; empty if there is none."""
    from veltrix.formatting.formats import amount

    sums: dict[str, int] = {}
    for each in amounts:
        sums[each["currency"]] = sums.get(each["currency"], 0) + each["amount_minor"]
    return ", ".join(amount(minor, currency, "en") for currency, minor in sums.items())


def _exported(email: str, event: str | None, url: str, key: str) -> Any:
    of_event = f"&event={quote(event, safe='')}" if event else ""
    return ask("GET", f"/v1/people/export?email={quote(email, safe='')}{of_event}", url, key)
