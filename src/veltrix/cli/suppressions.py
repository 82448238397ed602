"""`veltrix suppression` manages the addresses that get no mail, and `veltrix bounce` processes bounces.

A bounce or spam complaint can suppress its address. In the result of processing such a report, `said` is the
kind of report and `notice` is the id of the original mail.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Annotated, Any

import typer

from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import ConfigFile, DataDirectory, Json, load_config, platform_config
from veltrix.cli.common.organizers import refuse_alias
from veltrix.cli.common.output import print_json, print_line, print_table
from veltrix.cli.common.stores import (
    CLI_AUTHOR,
    problem_to_failure,
    request_body,
    store_exists,
    with_notification_ports,
)
from veltrix.ports.paging import read_pages, rows_of

if TYPE_CHECKING:
    from veltrix.config import Config
    from veltrix.features.messaging.bounces import Taken
    from veltrix.ports.registration import NotificationPorts

Organizer = Annotated[str, typer.Option(metavar="NAME", help="Organizer.")]
Address = Annotated[str, typer.Argument(metavar="EMAIL", help="The e-mail address.")]
Category = Annotated[
    str, typer.Option(metavar="NAME", help="Only this category, such as reminder; * means all.")
]

app = typer.Typer(help="Manage addresses that get no mail.", no_args_is_help=True)


@app.command("add")
def add(
    email: Address,
    organizer: Organizer,
    category: Category = "*",
    detail: Annotated[str, typer.Option(metavar="TEXT", help="Note.")] = "",
    file: ConfigFile = None,
    data: DataDirectory = None,
    as_json: Json = False,
) -> None:
    """Stop sending mail to an address. Only its keyed hash is stored."""
    config = platform_config(file, data)
    refuse_alias(config, organizer)

    async def suppress(ports: NotificationPorts) -> tuple[dict[str, Any], bool]:
        from veltrix.features.messaging.suppressions import SuppressBody, suppression_out
        from veltrix.ops.returned_mail import create_suppression_service

        body = request_body(SuppressBody, {"email": email, "category": category, "detail": detail})
        suppression, is_new = await create_suppression_service(config, ports).add(organizer, body)
        return _to_builtins(suppression_out(suppression)), is_new

    row, is_new = with_notification_ports(config, suppress)
    if as_json:
        print_json({**row, "new": is_new})
        return
    effect = "nothing is sent" if category == "*" else f"no mail of {category} is sent"
    print_line(f"{'From now on' if is_new else 'As before,'} {effect} to {email} ({organizer}).")


@app.command("list")
def list_(
    organizer: Organizer,
    email: Annotated[str | None, typer.Option(metavar="EMAIL", help="Only this address.")] = None,
    file: ConfigFile = None,
    data: DataDirectory = None,
    as_json: Json = False,
) -> None:
    """List suppressed addresses by hash; the addresses are not stored."""
    config = load_config(file, data=data).config
    refuse_alias(config, organizer)

    async def read(ports: NotificationPorts) -> list[dict[str, Any]]:
        from veltrix.features.messaging.suppressions import suppression_out
        from veltrix.ops.returned_mail import create_suppression_service

        service = create_suppression_service(config, ports)
        pages = read_pages(
            partial(service.page, organizer, email), None, lambda row: (row.address, row.category)
        )
        return [_to_builtins(suppression_out(row)) async for row in rows_of(pages)]

    rows = with_notification_ports(config, read) if store_exists(config) else []
    if as_json:
        print_json(rows)
        return
    if not rows:
        print_line(f"{organizer} has no suppressed addresses.")
        return
    from rich.table import Table

    table = Table(box=None, pad_edge=False, header_style="bold")
    for column in ("Address (hash)", "Category", "Why", "Since", "Detail"):
        table.add_column(column, overflow="fold", no_wrap=column.startswith("Address"))
    for row in rows:
        table.add_row(row["address"], row["category"], row["reason"], row["created_at"][:16], row["detail"])
    print_table(table)


@app.command("remove")
def remove(
    email: Annotated[
        str, typer.Argument(metavar="EMAIL", help="The e-mail address, or its hash as the list shows it.")
    ],
    organizer: Organizer,
    category: Category = "*",
    file: ConfigFile = None,
    data: DataDirectory = None,
    as_json: Json = False,
) -> None:
    """Send mail to an address again, and delete its record of bounces."""
    config = platform_config(file, data)
    refuse_alias(config, organizer)

    async def unsuppress(ports: NotificationPorts) -> None:
        from veltrix.ops.returned_mail import create_suppression_service

        await create_suppression_service(config, ports).remove(organizer, email, category, CLI_AUTHOR)

    with_notification_ports(config, unsuppress)
    if as_json:
        print_json({"removed": True})
    else:
        print_line(f"{email} gets mail again ({organizer}).")


def bounce(file: ConfigFile = None, data: DataDirectory = None, as_json: Json = False) -> None:
    """Process a bounce or complaint report from standard input, such as a mail server's pipe.

    Exit code 75 asks the mail server to try again later; 65 means that the report is unusable.
    """
    import sys

    from veltrix.domain import limits

    config = load_config(file, data=data).config
    raw = sys.stdin.buffer.read(limits.REPORT_MAX_BYTES + 1)
    result = _process_report(config, raw)
    if as_json:
        print_json(_to_builtins(result))
        return
    meaning = {
        "hard": "the mailbox does not exist",
        "complaint": "the recipient complained",
        "soft": "not delivered",
        "delivered": "delivered or delayed",
    }[result.said.value]
    effect = "the address is suppressed now" if result.suppressed else "the address is not suppressed"
    print_line(f"{result.notice}: {meaning}{f' ({result.status})' if result.status else ''}; {effect}.")


def _process_report(config: Config, raw: bytes) -> Taken:
    import asyncio

    from veltrix.cli.common.failures import Failure
    from veltrix.features.messaging.bounce_parser import UnusableReport
    from veltrix.features.messaging.bounces import REPORT_FAULT_CODES
    from veltrix.foundation.web.problem_codes import fault_text
    from veltrix.foundation.web.problems import Problem
    from veltrix.ops.returned_mail import opened_bounce_handler
    from veltrix.ports.errors import PortError

    async def main() -> Taken:
        async with opened_bounce_handler(config) as bounce_handler:
            return await bounce_handler.process(raw)

    if not store_exists(config, "notices.db"):
        raise Failure("there are no notices in this data directory", "set it with --data", ExitCode.TRY_LATER)
    try:
        return asyncio.run(main())
    except UnusableReport as unusable:
        message = fault_text(REPORT_FAULT_CODES[unusable.fault], "en")
        raise Failure(f"the report {message.fault}", message.remedy, ExitCode.UNUSABLE) from None
    except Problem as problem:
        failure = problem_to_failure(problem)
        raise Failure(failure.message, failure.remedy, ExitCode.UNUSABLE) from None
    except (PortError, OSError) as error:
        raise Failure(str(error), "the mail server should try again", ExitCode.TRY_LATER) from None


def _to_builtins(value: Any) -> Any:
    import msgspec

    return msgspec.to_builtins(value)
