"""`veltrix plan`: predicts whether a deployment copes with the rush at the start of a ticket sale.

For example, `veltrix plan --people 20000 --over 60 --cores 8` asks about 20,000 visitors within a minute, on
eight cores. Each type alias below declares one parameter of the command. Options whose help starts with "What
if" describe hardware other than the actual deployment.
"""

from __future__ import annotations

import math
from pathlib import Path
from typing import Annotated, Any, Final

import typer

from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import ConfigFile, DataDirectory, platform_config
from veltrix.domain import limits
from veltrix.features.planning.inputs import Payment, Tls

_DEFAULT_REHEARSAL_DIR: Final = Path("var/cluster")


def _option(
    text: str, metavar: str | None = None, minimum: float | None = None, maximum: float | None = None
) -> Any:
    return typer.Option(help=text, metavar=metavar, min=minimum, max=maximum, show_default=False)


def _decimal_option(text: str, metavar: str, minimum: float, maximum: float) -> Any:
    """Define a float option with a custom parser, because Typer reports NaN as a number that is too large."""

    def parse_number(raw: str) -> float:
        try:
            value = float(raw)
        except ValueError:
            value = math.nan
        if math.isnan(value):
            raise typer.BadParameter(f"{raw!r} is not a number{' of seconds' if metavar == 'S' else ''}")
        if not minimum <= value <= maximum:
            raise typer.BadParameter(f"{raw} is not between {minimum} and {maximum}")
        return value

    return typer.Option(
        help=text, metavar=metavar, min=minimum, max=maximum, parser=parse_number, show_default=False
    )


# The sale
Event = Annotated[
    str | None,
    typer.Argument(metavar="[EVENT]", help="Its id, ORGANIZER/SLUG, or its page's URL.", show_default=False),
]
People = Annotated[
    int, _option("People who come, to all events together.", "N", minimum=1, maximum=limits.PLAN_PEOPLE_MAX)
]
Seats = Annotated[
    int | None, _option("Free seats of all events.  [default: the event's]", "N", minimum=0, maximum=10**9)
]
Waitlist = Annotated[
    int | None, _option("Room on the waitlists.  [default: the event's, or 0]", "N", minimum=0, maximum=10**9)
]
Events = Annotated[
    int,
    _option("Events that go on sale together.  [default: 1]", "N", minimum=1, maximum=limits.PLAN_EVENTS_MAX),
]
SeatsPerOrder = Annotated[
    float | None,
    _decimal_option(
        "Seats of an average order.  [default: 2]", "N", minimum=1, maximum=limits.PLAN_COUNT_MAX
    ),
]
Questions = Annotated[
    int | None,
    _option(
        "Questions of the form.  [default: the event's, or 0]", "N", minimum=0, maximum=limits.PLAN_COUNT_MAX
    ),
]
PaymentOption = Annotated[
    Payment | None, _option("`later` is at the door or by bank transfer.  [default: the event's, or free]")
]

# The visitors: when they arrive, how long they take to fill in the order form, and what share reloads pages
ArrivalPeriod = Annotated[
    float | None,
    _decimal_option(
        "People arrive within S seconds.  [default: at once]",
        "S",
        minimum=0,
        maximum=limits.PLAN_DURATION_MAX_S,
    ),
]
ReferenceEvent = Annotated[str | None, _option("People arrive as at this earlier event.", "EVENT")]
TypingTime = Annotated[
    float | None,
    _decimal_option(
        "Their time for the form.  [default: 0]", "S", minimum=0, maximum=limits.PLAN_DURATION_MAX_S
    ),
]
Reloads = Annotated[
    float | None, _decimal_option("So many reload pages.  [default: 0.2]", "SHARE", minimum=0, maximum=1)
]

# The network, and the rate limits (per second) of the mail server and the payment provider
Certificate = Annotated[
    Tls | None, _option("Key of the proxy's certificate; `none` if TLS ends elsewhere.  [default: ecdsa]")
]
Cache = Annotated[
    bool | None,
    typer.Option(
        "--cache/--no-cache", help="A proxy or CDN caches public pages.  [default: no]", show_default=False
    ),
]
Bandwidth = Annotated[
    float | None, _decimal_option("Outgoing Mbit/s.  [default: 1000]", "MBIT", minimum=1, maximum=10**7)
]
MailRate = Annotated[
    float | None,
    _decimal_option(
        "The mail server's limit; 0 is none.  [default: the configured limits]", "N", minimum=0, maximum=10**6
    ),
]
PaymentRate = Annotated[
    float | None,
    _decimal_option(
        "Buyers a second.  [default: the slowest provider's limit]", "N", minimum=0.01, maximum=10**6
    ),
]

# The servers. Registration processes serve HTTP, and processing processes accept or refuse the orders.
Cores = Annotated[
    int | None,
    _option("What if: cores, of all nodes together.", "N", minimum=1, maximum=limits.PLAN_CORES_MAX),
]
Processes = Annotated[
    int | None,
    _option(
        "What if: HTTP processes, or registration processes.", "N", minimum=0, maximum=limits.PLAN_CORES_MAX
    ),
]
Deciders = Annotated[
    int | None,
    _option("What if: a cluster with N processing processes.", "N", minimum=1, maximum=limits.PLAN_CORES_MAX),
]
DatabaseCores = Annotated[
    int | None,
    _option(
        "Cores of a cluster's PostgreSQL primary.  [default: 4]",
        "N",
        minimum=1,
        maximum=limits.PLAN_CORES_MAX,
    ),
]
Memory = Annotated[
    int | None, _option("What if: memory, of all nodes together.", "GIB", minimum=1, maximum=10**6)
]
OpenFiles = Annotated[
    int | None,
    _option("Open-file limit of a process.  [default: this shell's]", "N", minimum=256, maximum=10**9),
]

# Stored settings, measurements and output
Keep = Annotated[
    bool,
    typer.Option(
        "--keep",
        help="Keep --tls, --cache, --bandwidth, --payments-per-s and a cluster's size, "
        "for later runs and the console.",
    ),
]
Calibrate = Annotated[bool, typer.Option("--calibrate", help="Measure this machine again.")]
RehearsalDirectory = Annotated[
    Path, typer.Option(metavar="DIR", help="Directory of `veltrix cluster rehearse`.")
]
PlanJson = Annotated[
    bool,
    typer.Option(
        "--json",
        help="Print JSON for programs: the API's `PredictionOut` (see /openapi.json), with `series`, "
        "`is_extrapolated` and `has_wide_range` for its `curve`, `extrapolated` and `wide_range`. It adds "
        "`holds`, the `busy` share of each resource, the accepted `orders`, "
        "and the inputs `situation`, `setup` and `calibration`.",
    ),
]


def plan(  # noqa: PLR0913 - one parameter per CLI option
    event: Event = None,
    *,
    people: People,
    seats: Seats = None,
    waitlist: Waitlist = None,
    events: Events = 1,
    seats_per_order: SeatsPerOrder = None,
    questions: Questions = None,
    payment: PaymentOption = None,
    over: ArrivalPeriod = None,
    like: ReferenceEvent = None,
    typing: TypingTime = None,
    reloads: Reloads = None,
    tls: Certificate = None,
    cache: Cache = None,
    bandwidth: Bandwidth = None,
    mails_per_s: MailRate = None,
    payments_per_s: PaymentRate = None,
    cores: Cores = None,
    processes: Processes = None,
    deciders: Deciders = None,
    database_cores: DatabaseCores = None,
    memory: Memory = None,
    open_files: OpenFiles = None,
    keep: Keep = False,
    calibrate: Calibrate = False,
    rehearsed: RehearsalDirectory = _DEFAULT_REHEARSAL_DIR,
    file: ConfigFile = None,
    data: DataDirectory = None,
    as_json: PlanJson = False,
) -> None:
    """Predict an on-sale: whether it holds, how long people wait, and what to change.

    The first run measures this machine for half a minute, never during a rush. Exit code 1: the sale is
    slow, is close, or does not hold.
    """
    from veltrix.app.connections import max_connections
    from veltrix.cli.plan import answer, wording

    sale = {"seats": seats, "waitlist": waitlist, "seats_per_order": seats_per_order, "questions": questions}
    sale |= {"typing_s": typing, "reloads": reloads}
    setup = {"bandwidth_mbit": bandwidth, "mails_per_s": mails_per_s, "payments_per_s": payments_per_s}
    setup |= {"cores": cores, "http_processes": processes, "deciders": deciders}
    setup |= {
        "memory_bytes": memory and memory * 2**30,
        "connections": open_files and max_connections(open_files),
    }
    options = answer.PlanOptions(
        people,
        events,
        event,
        like,
        over,
        _without_none(**sale, payment=payment),
        _without_none(**setup, tls=tls, has_cache=cache, database_cores=database_cores),
    )
    result = answer.forecast(platform_config(file, data), options, rehearsed, calibrate=calibrate, keep=keep)
    (wording.print_as_json if as_json else wording.print_as_text)(result)
    raise typer.Exit(ExitCode.OK if result.prediction.holds else ExitCode.NEGATIVE)


def _without_none(**options: Any) -> dict[str, Any]:
    return {name: value for name, value in options.items() if value is not None}
