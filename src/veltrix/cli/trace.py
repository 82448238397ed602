"""`veltrix trace`: shows the timeline of a registration, from the request to its mails and webhooks.

The registration is identified by its id, by its holder's link, or by the receipt token of a 202 response.
`trace_path.py` builds the timeline.

Each time comes from the machine that recorded it, so a negative step means that two clocks differ. After a
restore, repeated decisions show the time of the restore.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated

import typer

from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import ConfigFile, DataDirectory, Json, load_config, require_data
from veltrix.cli.common.output import console, print_json, print_line

if TYPE_CHECKING:
    from veltrix.cli.trace_path import RegistrationTimeline, Sources
    from veltrix.config import Config

RegistrationArgument = Annotated[
    str,
    typer.Argument(
        metavar="REGISTRATION",
        help="A registration's id (reg_…), its link (r1…), or a decision's token (d1…).",
        show_default=False,
    ),
]


def trace(
    which: RegistrationArgument, file: ConfigFile = None, data: DataDirectory = None, as_json: Json = False
) -> None:
    """Show all steps of a registration, from the request to the notices, with their durations.

    Reads the log, the ledger and the notices. The platform need not run.
    """
    config = load_config(file, data=data).config
    import asyncio

    from veltrix.cli.common.failures import Failure

    identifier = which.strip().rstrip("/").rpartition("/")[2]  # also accepts a URL that ends with it
    require_data(config, "ledger.db")
    timeline = asyncio.run(_find_timeline(config, identifier))
    if timeline is None:
        raise Failure(
            f"there is no registration {identifier}",
            "check that it belongs to this deployment; for a request with response 202, use its token (d1…)",
            ExitCode.NEGATIVE,
        )
    if as_json:
        print_json(timeline.to_json())
    else:
        _print_timeline(timeline)


async def _find_timeline(config: Config, identifier: str) -> RegistrationTimeline | None:
    import re

    from veltrix.cli.common.failures import Failure
    from veltrix.cli.trace_path import Sources, registration_timeline
    from veltrix.ops.stores import opened_trace_stores

    async with opened_trace_stores(config) as (log, queries, deliveries, signer):
        sources = Sources(log, queries, deliveries)
        if re.fullmatch(r"reg_[0-9a-f]{32}", identifier):
            return await registration_timeline(sources, identifier)
        link = signer.read_link(identifier)
        if link is not None:
            return await registration_timeline(sources, link.registration)
        receipt_token, _, _request_fingerprint = identifier.partition(".")
        receipt = signer.read_receipt(receipt_token)
        if receipt is not None:
            return await _timeline_from_receipt(sources, receipt.command, receipt.partition, receipt.offset)
    raise Failure(
        f"{identifier!r} is not a registration, link or token of this deployment",
        "use an id such as reg_0191…, a link such as r1…, or the token after /v1/decisions/",
        ExitCode.USAGE,
    )


async def _timeline_from_receipt(
    sources: Sources, command: str, partition: int, offset: int
) -> RegistrationTimeline:
    from veltrix.cli.common.failures import Failure
    from veltrix.cli.trace_path import command_timeline
    from veltrix.foundation.web.links import OFFSET_UNKNOWN

    if not 0 <= partition < sources.log.identity.partitions:
        raise Failure(
            f"the log has no partition {partition}", "check that the token belongs to this deployment"
        )
    if offset == OFFSET_UNKNOWN and await sources.queries.decision(command) is None:
        raise Failure(
            "the command is not decided, and may not have been appended",
            "try again in a moment; if this stays the same, the request can be repeated safely",
            ExitCode.NEGATIVE,
        )
    return await command_timeline(sources, command, partition, offset)


def _print_timeline(timeline: RegistrationTimeline) -> None:
    from rich.text import Text

    from veltrix.cli.trace_path import CURRENT_STATE_STEPS, with_elapsed_times

    out = console()
    title = timeline.registration or "A command"
    out.print(Text.assemble((title, "bold"), f"  {timeline.status}  {timeline.event}"), soft_wrap=True)
    has_untimed_steps = False
    for command in timeline.commands:
        out.print()
        heading = f"{command.kind or 'unreadable'}, partition {timeline.partition}, offset {command.offset}"
        trace_id = f"  trace {command.trace_id}" if command.trace_id else ""
        out.print(Text.assemble((heading, "bold"), (f"  {command.command}{trace_id}", "dim")), soft_wrap=True)
        steps = with_elapsed_times(command.steps())
        for step, elapsed_ms in steps:
            when = "now" if step.name in CURRENT_STATE_STEPS else _format_time(step.at_ms)
            has_untimed_steps |= step.at_ms is None and step.name not in CURRENT_STATE_STEPS
            elapsed = "" if elapsed_ms is None else f"{elapsed_ms / 1000:+.3f} s"
            label, detail = step.displayed()
            print_line(f"  {when:<24}{elapsed:>11}  {label:<12}{detail}")
        times = [step.at_ms for step, _ in steps if step.at_ms is not None]
        if len(times) > 1:
            out.print(Text(f"  {'total':<24}{(max(times) - times[0]) / 1000:>10.3f} s", style="bold"))
    if has_untimed_steps:
        out.print()
        out.print(Text("Steps without a time happened between the steps around them.", style="dim"))


def _format_time(at_ms: int | None) -> str:
    from datetime import UTC, datetime

    if at_ms is None:
        return "…"
    return f"{datetime.fromtimestamp(at_ms / 1000, UTC):%Y-%m-%d %H:%M:%S}.{at_ms % 1000:03d}"
