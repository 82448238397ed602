"""`veltrix payments`: checks a payment provider account, and reconciles its payments with Veltrix's records.

A difference is a payment on which the two disagree; its key `said` holds the description. An open item is a
problem that the organizer must resolve, such as money that is unaccounted for.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any
from urllib.parse import urlencode

import typer

from veltrix.cli.common.api_client import URL_DEFAULT, Key, Url, request_json, stream_json_lines
from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import ConfigFile, DataDirectory, Json, load_config

if TYPE_CHECKING:
    from veltrix.ops.open_items import OpenItem

app = typer.Typer(help="Check online payments.", no_args_is_help=True)


@app.callback()
def payments() -> None:
    """Check online payments."""


@app.command("check")
def check(
    event: Annotated[
        str | None, typer.Option("--event", metavar="ID", help="Only this event.  [default: all]")
    ] = None,
    since: Annotated[
        str | None,
        typer.Option("--since", metavar="DAY", help="From this day on, as 2031-01-31.  [default: 30 days]"),
    ] = None,
    until: Annotated[
        str | None, typer.Option("--until", metavar="DAY", help="Before this day.  [default: until now]")
    ] = None,
    file: ConfigFile = None,
    data: DataDirectory = None,
    url: Url = URL_DEFAULT,
    key: Key = "",
    as_json: Json = False,
) -> None:
    """Compare the providers' payments with those here.

    With an API key, asks the platform about its organizer. Otherwise reads the stores, which may be in use,
    for all organizers, and also names money that is unaccounted for. Days are in UTC. Exit code 1 if anything
    is named.
    """
    from dataclasses import asdict

    from veltrix.cli.common.open_items import print_open_items
    from veltrix.cli.common.output import print_json, print_text

    options = {"event": event, "since": _midnight(since), "until": _midnight(until)}
    query = {name: text for name, text in options.items() if text}
    differences: list[dict[str, Any]] = []

    def report(difference: dict[str, Any]) -> None:
        differences.append(difference)
        if not as_json:
            print_text(_format_difference(difference))

    compared = 0
    items: list[OpenItem] = []
    if key and file is None and data is None:
        for line in stream_json_lines(f"/v1/payment-comparison?{urlencode(query)}", url, key):
            compared = line["compared"]
            for difference in line["differences"]:
                report(difference)
    else:
        compared, items = _check_stores(file, data, query, report)
    if as_json:
        open_items = {"open_items": [asdict(item) for item in items]} if items else {}
        print_json({"compared": compared, "differences": differences, **open_items})
    else:
        print_open_items(items)
        noun = "payment" if compared == 1 else "payments"
        outcome = "1 difference" if len(differences) == 1 else f"{len(differences) or 'no'} differences"
        print_text(f"Compared {compared:,} {noun}: {outcome}.")
    if differences or items:
        raise typer.Exit(ExitCode.NEGATIVE)


@app.command("check-account")
def check_account(
    resume: Annotated[bool, typer.Option("--continue", help="Go on after a test payment.")] = False,
    url: Url = URL_DEFAULT,
    key: Key = "",
    as_json: Json = False,
) -> None:
    """Check an account at Stripe or Mollie.

    Tries each permission and payment method, without moving money. Needs an API key with the scope admin.
    With --json, prints the report with its transcript. Exit code 1 if a step has failed or is waiting.
    """
    from veltrix.cli.common.output import print_json, print_text
    from veltrix.domain import limits

    report = request_json("POST", "/v1/payment-account/check" + ("/continue" if resume else ""), url, key)
    while _awaits_test_webhook(report):
        time.sleep(limits.RETRY_MIN_S)  # wait for the test webhook; the server gives up after a minute
        report = request_json("POST", "/v1/payment-account/check/continue", url, key)
    if as_json:
        print_json(report)
    else:
        for step in report["steps"]:
            lines = f"{step['state']:9}{step['title']}", step["advice"], step["detail"], step["url"]
            print_text("\n         ".join(filter(None, lines)))
            if step["state"] == "waiting":
                print_text("Then run this command with --continue.")
    if report["state"] != "passed":
        raise typer.Exit(ExitCode.NEGATIVE)


def _awaits_test_webhook(report: dict[str, Any]) -> bool:
    """Whether the check of a live account waits for the webhook that proves its signing secret."""
    if report["test"]:  # the account has a test key
        return False
    return any(step["name"] == "test_webhook" and step["reason"] == "wait" for step in report["steps"])


def _check_stores(
    file: Path | None, data: str | None, query: dict[str, str], report: Callable[[dict[str, Any]], None]
) -> tuple[int, list[OpenItem]]:
    """Compare payments using the databases directly. Return the number compared, and the open items."""
    config = load_config(file, data=data).config
    from veltrix.cli.common.failures import Failure

    if not config.clustered and not (config.data.directory / "ledger.db").is_file():
        raise Failure(
            f"the API key is missing, and {config.data.directory} has no data",
            "set --data or --config, or an organizer's key with --key or VELTRIX_KEY",
        )
    import msgspec

    from veltrix.app.process import run_on_fast_loop
    from veltrix.foundation.web.problems import Problem
    from veltrix.ops.payment_check import check_payments

    try:
        return run_on_fast_loop(
            check_payments(config, query, lambda difference: report(msgspec.to_builtins(difference)))
        )
    except Problem as problem:
        if problem.code == "unknown_event":
            raise Failure(f"there is no event {query['event']}", "check --event", ExitCode.USAGE) from None
        raise Failure("--since or --until is no day", "write it as 2031-01-31", ExitCode.USAGE) from None


def _midnight(day: str | None) -> str:
    return f"{day}T00:00:00Z" if day else ""


def _format_difference(difference: dict[str, Any]) -> str:
    """Format a difference between our records and the provider's, with its remedy."""
    from veltrix.formats.formatting.formats import amount

    if not difference["payment"]:
        return f"{difference['said']}\n  {difference['remedy']}"
    recorded = amount(difference["ours_minor"], difference["currency"], "en")
    at_provider = amount(difference["theirs_minor"], difference["currency"], "en")
    location = ""
    if difference["event"]:
        location = f"\n  registration {difference['registration']} of event {difference['event']}"
    return (
        f"{difference['payment']} ({difference['provider_id']}): {difference['said']} "
        f"Here {recorded}, there {at_provider}.{location}"
        f"\n  {difference['remedy']}"
    )
