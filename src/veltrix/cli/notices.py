"""`veltrix notice`: lists, resends and releases notices (outgoing mails and webhooks).

A notice is held if it may already have been delivered, and dead if delivery was given up. Resending and
releasing queue an admin action for the notification service; `--json` calls its number `order`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Any

import typer

from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import ConfigFile, DataDirectory, Json, load_config, platform_config
from veltrix.cli.common.organizers import refuse_alias
from veltrix.cli.common.output import console, print_json, print_line, print_table, print_text
from veltrix.cli.common.stores import CLI_AUTHOR, request_body, store_exists, with_notification_ports
from veltrix.ports.notification.channel import SendOutcome
from veltrix.ports.paging import all_deliveries

if TYPE_CHECKING:
    from veltrix.ports.notification.admin_actions import AdminActionKind
    from veltrix.ports.notification.notices import Delivery, NoticeFilter
    from veltrix.ports.registration import NotificationPorts

Organizer = Annotated[
    str | None, typer.Option("--organizer", metavar="NAME", help="Only notices of this organizer.")
]
EndpointOption = Annotated[
    str | None, typer.Option("--endpoint", metavar="ID", help="Only notices to this endpoint.")
]
EventOption = Annotated[
    str | None, typer.Option("--event", metavar="ID", help="Only notices about this event.")
]
RegistrationOption = Annotated[
    str | None, typer.Option("--registration", metavar="ID", help="Only notices about this registration.")
]
Statuses = Annotated[
    list[str] | None,
    typer.Option(
        "--status", metavar="STATUS", help="Only this status, such as dead or unknown; may be repeated."
    ),
]
Since = Annotated[
    str | None, typer.Option(metavar="TIME", help="Only notices about facts from this time on (RFC 3339).")
]
Until = Annotated[str | None, typer.Option(metavar="TIME", help="Only notices about facts before this time.")]
NoticeIds = Annotated[list[str] | None, typer.Argument(metavar="[ID]…", help="Ids of notices.")]

app = typer.Typer(help="List notices, send them again, and release held ones.", no_args_is_help=True)


@app.command("list")
def list_(  # noqa: PLR0913 - one parameter per CLI option
    *,
    organizer: Organizer = None,
    endpoint: EndpointOption = None,
    event: EventOption = None,
    registration: RegistrationOption = None,
    kind: Annotated[
        str | None, typer.Option(metavar="KIND", help="Only this kind, such as reminder.")
    ] = None,
    status: Statuses = None,
    since: Since = None,
    until: Until = None,
    held: Annotated[bool, typer.Option("--held", help="Only held notices.")] = False,
    outcome: Annotated[
        SendOutcome | None,
        typer.Option(
            help="Only notices with such an attempt; `unknown` finds those that may have arrived twice."
        ),
    ] = None,
    limit: Annotated[int, typer.Option(min=1, max=500, help="Maximum number of notices.")] = 50,
    file: ConfigFile = None,
    data: DataDirectory = None,
    as_json: Json = False,
) -> None:
    """List or search notices, newest first."""
    config = load_config(file, data=data).config
    refuse_alias(config, organizer)

    async def read(ports: NotificationPorts) -> list[Delivery]:
        from dataclasses import replace

        filters = {
            "endpoint": endpoint, "event": event, "registration": registration, "statuses": status,
            "since": since, "until": until,
        }  # fmt: skip
        selection = replace(
            _build_selection(organizer, filters, allow_empty=True), kind=kind, held=held, outcome=outcome
        )
        return await ports.deliveries.search(selection, before=None, limit=limit)

    deliveries = with_notification_ports(config, read) if store_exists(config, "notices.db") else []

    if as_json:
        print_json([_notice_json(delivery) for delivery in deliveries])
        return
    if not deliveries:
        console().print("No notices found.", markup=False)
        return
    _print_notices(deliveries)


def _print_notices(deliveries: list[Delivery]) -> None:
    from rich.table import Table
    from rich.text import Text

    table = Table(box=None, pad_edge=False, header_style="bold")
    for column in ("Id", "Time", "Status", "Kind", "To", "Attempts", "Next", "Detail"):
        table.add_column(column, overflow="fold", no_wrap=column == "Id")
    for delivery in deliveries:
        row = _notice_json(delivery)
        recipient = row["endpoint"] or row["channel"]
        state = "held" if row["held"] else row["status"]
        created, next_attempt = (_without_seconds(row[name]) for name in ("created_at", "next_attempt_at"))
        attempts = str(row["attempts"])
        table.add_row(
            row["id"], created, state, row["kind"], recipient, attempts, next_attempt, Text(row["detail"])
        )
    print_table(table)


@app.command("show")
def show(
    notice: Annotated[str, typer.Argument(metavar="ID", help="The notice's id (the webhook-id).")],
    file: ConfigFile = None,
    data: DataDirectory = None,
    as_json: Json = False,
) -> None:
    """Show a notice with its delivery attempts, as JSON."""
    config = platform_config(file, data)

    async def read(ports: NotificationPorts) -> dict[str, Any] | None:
        import msgspec

        from veltrix.features.messaging.notices import attempt_out
        from veltrix.ports.notification.notices import NoticeFilter

        deliveries = await ports.deliveries.search(NoticeFilter(ids=(notice,)), before=None, limit=1)
        if not deliveries:
            return None
        attempts = [attempt_out(attempt) for attempt in await ports.deliveries.attempts(notice)]
        return {"notice": _notice_json(deliveries[0]), "attempts": msgspec.to_builtins(attempts)}

    document = with_notification_ports(config, read) if store_exists(config, "notices.db") else None

    if document is None:
        text = f"There is no notice {notice}. veltrix notice list shows the ids."
        print_line(text, stderr=True)
        raise typer.Exit(ExitCode.NEGATIVE)
    print_json(document)


@app.command("replay")
def replay(  # noqa: PLR0913 - one parameter per CLI option
    *,
    notices: NoticeIds = None,
    organizer: Organizer = None,
    endpoint: EndpointOption = None,
    event: EventOption = None,
    registration: RegistrationOption = None,
    status: Statuses = None,
    since: Since = None,
    until: Until = None,
    file: ConfigFile = None,
    data: DataDirectory = None,
    as_json: Json = False,
) -> None:
    """Send finished notices again, with the same ids.

    Without --status, this selects all notices given by id, --endpoint or --registration, otherwise only dead
    ones.
    """
    from veltrix.ports.notification.admin_actions import AdminActionKind

    filters = {
        "ids": notices, "endpoint": endpoint, "event": event, "registration": registration,
        "statuses": status, "since": since, "until": until,
    }  # fmt: skip
    _request_action(AdminActionKind.REPLAY, organizer, filters, file, data, as_json)


@app.command("release")
def release(
    notices: NoticeIds = None,
    organizer: Organizer = None,
    endpoint: EndpointOption = None,
    event: EventOption = None,
    drop: Annotated[bool, typer.Option("--drop", help="Drop them instead of sending them.")] = False,
    file: ConfigFile = None,
    data: DataDirectory = None,
    as_json: Json = False,
) -> None:
    """Send or drop held notices. They are held because they may have been delivered."""
    from veltrix.ports.notification.admin_actions import AdminActionKind

    filters = {"ids": notices, "endpoint": endpoint, "event": event}
    _request_action(
        AdminActionKind.DROP if drop else AdminActionKind.RELEASE, organizer, filters, file, data, as_json
    )


def _request_action(
    kind: AdminActionKind,
    organizer: str | None,
    filters: dict[str, Any],
    file: Any,
    data: str | None,
    as_json: bool,
) -> None:
    """Request an admin action for the selected notices, one for each organizer."""

    config = platform_config(file, data)
    refuse_alias(config, organizer)

    async def request(ports: NotificationPorts) -> tuple[list[dict[str, Any]], bool]:
        from dataclasses import replace

        from veltrix.adapters.system import SystemClock
        from veltrix.features.messaging.notices import build_notice_action, with_replay_defaults
        from veltrix.ports.notification.admin_actions import AdminActionKind

        selection = _build_selection(organizer, filters, allow_empty=organizer is not None)
        if kind is AdminActionKind.REPLAY:
            selection = with_replay_defaults(selection)
        nothing_is_held = False
        if kind is not AdminActionKind.REPLAY:
            held = await ports.deliveries.search(replace(selection, held=True), before=None, limit=1)
            nothing_is_held = not held
        actions = []
        names = [organizer] if organizer is not None else await _organizers(ports, selection)
        for name in names:
            action = build_notice_action(kind, name, selection, SystemClock().now_ms(), by=CLI_AUTHOR)
            number = await ports.notification_settings.add_action(action)
            actions.append({"order": number, "organizer": name})
        return actions, nothing_is_held

    actions, nothing_is_held = with_notification_ports(config, request)
    if as_json:
        print_json(actions)
        return
    if nothing_is_held:
        print_text("No notice is held at the moment.")
        return
    effect = {"replay": "send them again", "release": "send them", "drop": "drop them"}[kind]
    print_text(f"Requested. The platform will {effect} while it runs; see veltrix notice list.")


async def _organizers(ports: NotificationPorts, selection: NoticeFilter) -> list[str]:
    """Return the organizers that own the selected notices."""
    from veltrix.foundation.web.problems import Problem

    if selection.target is not None:
        endpoint = await ports.notification_settings.endpoint(selection.target)
        if endpoint is None:
            raise Problem("unknown_endpoint")
        return [endpoint.organizer]
    names = {delivery.notice.organizer async for delivery in all_deliveries(ports.deliveries, selection)}
    if not names:
        raise Problem("unknown_notice")
    return sorted(names)


def _build_selection(
    organizer: str | None, filters: dict[str, Any], *, allow_empty: bool = False
) -> NoticeFilter:
    """Build a notice filter, validated as in the API.

    An empty filter is an error unless `allow_empty` is set.
    """
    from veltrix.features.messaging.notices import NoticesChosen, notice_filter_from_body
    from veltrix.ports.notification.notices import NoticeFilter, NoticeStatus

    active_filters = {name: value for name, value in filters.items() if value}
    if unknown_statuses := set(active_filters.get("statuses", ())) - set(NoticeStatus):
        status = next(iter(unknown_statuses))
        known = ", ".join(NoticeStatus)
        raise typer.BadParameter(f"{status!r} is not a status; use one of {known}", param_hint="--status")
    if allow_empty and not active_filters:
        return NoticeFilter(organizer=organizer)
    has_only_time_filters = active_filters.keys() <= {"since", "until"}
    if has_only_time_filters and not allow_empty:
        raise typer.BadParameter("select notices by id, --organizer, --endpoint or --event")
    return notice_filter_from_body(organizer, request_body(NoticesChosen, active_filters))


def _without_seconds(time: str | None) -> str:
    return "" if time is None else time[:16]


def _notice_json(delivery: Delivery) -> dict[str, Any]:
    import msgspec

    from veltrix.features.messaging.notices import notice_out

    plain: dict[str, Any] = msgspec.to_builtins(notice_out(delivery))
    return {"organizer": delivery.notice.organizer, **plain}
