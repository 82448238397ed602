"""`veltrix endpoint`: manages webhook endpoints, directly in the database.

An endpoint receives a webhook for each fact of the kinds that it subscribes to. `ping` and `enable` queue an
admin action, which the running notification service carries out.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Annotated, Any

import typer

from veltrix.cli.common.options import ConfigFile, DataDirectory, Json, load_config, platform_config
from veltrix.cli.common.organizers import check_organizer, refuse_alias
from veltrix.cli.common.output import console, print_json, print_line, print_table, print_text
from veltrix.cli.common.stores import CLI_AUTHOR, request_body, store_exists, with_notification_ports
from veltrix.cli.common.suspensions import suspended_ids
from veltrix.ports.notification.admin_actions import AdminActionKind
from veltrix.ports.notification.settings import OnUnknown, Scheme

if TYPE_CHECKING:
    from veltrix.features.messaging.webhook_endpoints import EndpointService, EndpointWithSecret
    from veltrix.ports.notification.settings import Endpoint
    from veltrix.ports.registration import NotificationPorts

EndpointIdArgument = Annotated[
    str, typer.Argument(metavar="ID", help="The endpoint's id, as `veltrix endpoint list` shows it.")
]
KindOption = Annotated[
    list[str] | None,
    typer.Option("--kind", metavar="KIND", help="Only this kind; may be repeated.  [default: all facts]"),
]
OnUnknownOption = Annotated[
    OnUnknown | None,
    typer.Option(
        "--on-unknown",
        help="If the outcome of an attempt is unknown: retry it, or hold it for you.  [default: retry]",
    ),
]

app = typer.Typer(help="Manage webhook endpoints.", no_args_is_help=True)


@app.command("create")
def create(
    url: Annotated[str, typer.Argument(metavar="URL", help="URL of the endpoint; https.")],
    organizer: Annotated[str, typer.Option(metavar="NAME", help="Organizer whose events are reported.")],
    kind: KindOption = None,
    ordered: Annotated[
        bool, typer.Option("--ordered", help="Send the facts of an event one at a time, in order.")
    ] = False,
    on_unknown: OnUnknownOption = None,
    scheme: Annotated[
        Scheme,
        typer.Option(help="v1: HMAC-SHA256; v2a: ed25519 for the official libraries; v1a: ed25519."),
    ] = Scheme.V1,
    description: Annotated[str, typer.Option(metavar="TEXT", help="Description.")] = "",
    file: ConfigFile = None,
    data: DataDirectory = None,
    as_json: Json = False,
) -> None:
    """Create an endpoint and print its secret, which is shown only once."""
    check_organizer(organizer)
    config = platform_config(file, data)
    refuse_alias(config, organizer)
    fields: dict[str, Any] = {
        "url": url, "kinds": kind or [], "ordered": ordered, "scheme": scheme, "description": description,
    }  # fmt: skip
    if on_unknown is not None:
        fields["on_unknown"] = on_unknown

    async def create_endpoint(ports: NotificationPorts) -> dict[str, Any]:
        from veltrix.adapters.system import SystemEntropy
        from veltrix.features.messaging.webhook_endpoints import EndpointIn

        body = request_body(EndpointIn, fields)
        request_id = SystemEntropy().token(16).hex()
        service = _service(ports)
        # The fingerprint of the body only recognizes a repeated request, and this request id is new.
        created = await service.create(organizer, request_id, fingerprint="", body=body)
        return await _secret_json(service, created)

    _print_secret(with_notification_ports(config, create_endpoint), as_json)


@app.command("list")
def list_(
    organizer: Annotated[
        str | None, typer.Option(metavar="NAME", help="Only endpoints of this organizer.")
    ] = None,
    file: ConfigFile = None,
    data: DataDirectory = None,
    as_json: Json = False,
) -> None:
    """List endpoints with their state."""
    config = load_config(file, data=data).config
    refuse_alias(config, organizer)

    async def read(ports: NotificationPorts) -> list[dict[str, Any]]:
        endpoints = await ports.notification_settings.endpoints(organizer)
        responses = await _service(ports).responses(endpoints)
        return [
            {"organizer": endpoint.organizer, **_to_dict(response)}
            for endpoint, response in zip(endpoints, responses, strict=True)
        ]

    rows = with_notification_ports(config, read) if store_exists(config) else []

    if as_json:
        print_json(rows)
        return
    if not rows:
        hint = "Create one: veltrix endpoint create --organizer acme https://…"
        print_line(f"No endpoints. {hint}")
        return
    from rich.table import Table
    from rich.text import Text

    table = Table(box=None, pad_edge=False, header_style="bold")
    for column in ("Id", "Organizer", "State", "URL"):
        table.add_column(column, overflow="fold", no_wrap=column == "Id")
    suspended = suspended_ids(config)
    for row in rows:
        state = "suspended" if row["id"] in suspended and not row["enabled"] else _state(row)
        table.add_row(row["id"], row["organizer"], Text(state), Text(row["url"]))
    print_table(table)


@app.command("show")
def show(
    endpoint: EndpointIdArgument, file: ConfigFile = None, data: DataDirectory = None, as_json: Json = False
) -> None:
    """Show an endpoint with its state and ids of secrets, as JSON."""
    _print(_with_endpoint(endpoint, file, data, _endpoint_json))


@app.command("change")
def change(
    endpoint: EndpointIdArgument,
    url: Annotated[str | None, typer.Option(metavar="URL", help="New URL.")] = None,
    kind: KindOption = None,
    ordered: Annotated[
        bool | None,
        typer.Option("--ordered/--unordered", help="Whether facts of an event are sent in order."),
    ] = None,
    on_unknown: OnUnknownOption = None,
    enabled: Annotated[
        bool | None,
        typer.Option(
            "--on/--off",
            help="Switch the endpoint on or off. Facts from the time while it is off are not sent.",
        ),
    ] = None,
    description: Annotated[str | None, typer.Option(metavar="TEXT", help="Description.")] = None,
    file: ConfigFile = None,
    data: DataDirectory = None,
    as_json: Json = False,
) -> None:
    """Change the given settings of an endpoint."""
    options = {
        "url": url, "kinds": kind, "ordered": ordered, "on_unknown": on_unknown, "enabled": enabled,
        "description": description,
    }  # fmt: skip

    async def apply_change(service: EndpointService, stored: Endpoint) -> dict[str, Any]:
        from veltrix.features.messaging.webhook_endpoints import EndpointChange

        body = request_body(
            EndpointChange, {name: value for name, value in options.items() if value is not None}
        )
        return await _endpoint_json(service, await service.change(stored, body))

    _print(_with_endpoint(endpoint, file, data, apply_change))


@app.command("delete")
def delete(
    endpoint: EndpointIdArgument, file: ConfigFile = None, data: DataDirectory = None, as_json: Json = False
) -> None:
    """Delete an endpoint and its secrets. Pending webhooks are not sent."""

    async def delete_endpoint(service: EndpointService, stored: Endpoint) -> dict[str, Any]:
        return {
            "id": stored.id,
            "deleted": await service.notification_ports.notification_settings.remove_endpoint(stored.id),
        }

    _print(
        _with_endpoint(endpoint, file, data, delete_endpoint), as_json, f"Deleted {endpoint} and its secrets."
    )


@app.command("rotate")
def rotate(
    endpoint: EndpointIdArgument,
    overlap: Annotated[str, typer.Option(metavar="TIME", help="How long old secrets remain valid.")] = "1 d",
    scheme: Annotated[Scheme | None, typer.Option(help="Change to this signature scheme.")] = None,
    file: ConfigFile = None,
    data: DataDirectory = None,
    as_json: Json = False,
) -> None:
    """Create a new secret and print it once. Old secrets end after the overlap."""
    from veltrix.config.units import InvalidAmount, parse_duration_s

    try:
        overlap_s = round(parse_duration_s(overlap))
    except InvalidAmount as error:
        raise typer.BadParameter(f"{error}; write it like '1 d' or '2 h'", param_hint="--overlap") from None
    config = platform_config(file, data)

    async def rotate_secret(ports: NotificationPorts) -> dict[str, Any]:
        from veltrix.adapters.system import SystemEntropy
        from veltrix.features.messaging.webhook_endpoints import RotateBody

        body = request_body(RotateBody, {"overlap_s": overlap_s} | ({"scheme": scheme} if scheme else {}))
        service = _service(ports)
        stored = await _get_endpoint(ports, endpoint)
        return await _secret_json(
            service, await service.rotate(stored, SystemEntropy().token(16).hex(), body)
        )

    _print_secret(with_notification_ports(config, rotate_secret), as_json)


@app.command("ping")
def ping(
    endpoint: EndpointIdArgument, file: ConfigFile = None, data: DataDirectory = None, as_json: Json = False
) -> None:
    """Send a test webhook."""
    result = _with_endpoint(
        endpoint, file, data, lambda service, stored: _queue_action(service, stored, AdminActionKind.PING)
    )
    _print(
        result, as_json, f"A test will be sent. See its result:\n\n  veltrix notice show {result['notice']}"
    )


@app.command("enable")
def enable(
    endpoint: EndpointIdArgument, file: ConfigFile = None, data: DataDirectory = None, as_json: Json = False
) -> None:
    """Re-enable a disabled or paused endpoint."""
    result = _with_endpoint(
        endpoint, file, data, lambda service, stored: _queue_action(service, stored, AdminActionKind.ENABLE)
    )
    replay_command = f"veltrix notice replay --status dead --endpoint {endpoint}"
    _print(result, as_json, f"The endpoint is enabled. Send failed webhooks again:\n\n  {replay_command}")


async def _queue_action(
    service: EndpointService, endpoint: Endpoint, kind: AdminActionKind
) -> dict[str, Any]:
    return _to_dict(await service.queue_action(endpoint, kind, CLI_AUTHOR))


def _with_endpoint(
    endpoint_id: str,
    file: Any,
    data: str | None,
    operation: Callable[[EndpointService, Endpoint], Awaitable[dict[str, Any]]],
) -> dict[str, Any]:
    """Look up the endpoint, and return the result of calling `operation` on it."""
    config = platform_config(file, data)

    async def main(ports: NotificationPorts) -> dict[str, Any]:
        return await operation(_service(ports), await _get_endpoint(ports, endpoint_id))

    return with_notification_ports(config, main)


def _print(result: dict[str, Any], as_json: bool = True, text: str = "") -> None:
    """Print the result as JSON or as text."""

    if as_json:
        print_json(result)
    else:
        print_text(text)


async def _get_endpoint(ports: NotificationPorts, endpoint_id: str) -> Endpoint:
    from veltrix.foundation.web.problems import Problem

    endpoint = await ports.notification_settings.endpoint(endpoint_id)
    if endpoint is None:
        raise Problem("unknown_endpoint")
    return endpoint


def _service(ports: NotificationPorts) -> EndpointService:
    from veltrix.adapters.system import SystemClock, SystemEntropy
    from veltrix.features.messaging.webhook_endpoints import EndpointService

    return EndpointService(ports, SystemClock(), SystemEntropy())


async def _endpoint_json(service: EndpointService, endpoint: Endpoint) -> dict[str, Any]:
    return _to_dict((await service.responses([endpoint]))[0])


async def _secret_json(service: EndpointService, result: EndpointWithSecret) -> dict[str, Any]:
    return {"endpoint": await _endpoint_json(service, result.endpoint), "secret": result.secret}


def _state(endpoint: dict[str, Any]) -> str:
    """Describe the state of the endpoint's circuit breaker, which the API calls `contact`."""
    breaker = endpoint["contact"]
    if not endpoint["enabled"]:
        return "disabled"
    state = {
        "closed": "in use",
        "open": f"paused until {(breaker['retry_at'] or '')[:16]}",
        "half_open": "being tested",
        "disabled": "stopped",
    }[breaker["state"]]
    return f"{state}: {breaker['why']}" if breaker["why"] else state


def _to_dict(value: Any) -> dict[str, Any]:
    import msgspec

    plain: dict[str, Any] = msgspec.to_builtins(value)
    return plain


def _print_secret(result: dict[str, Any], as_json: bool) -> None:
    """Print the secret on its own line, and the next step."""

    if as_json:
        print_json(result)
        return

    out = console()
    print_line(f"Secret to verify the webhooks of endpoint {result['endpoint']['id']}:\n")
    print_line(f"  {result['secret']}", style="bold")
    out.print("\nSave it now: it is not shown again. Send a test:\n", soft_wrap=True)
    print_line(f"  veltrix endpoint ping {result['endpoint']['id']}")
