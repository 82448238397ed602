"""`veltrix load` and `veltrix demo`: register many people at once and check the results."""

from __future__ import annotations

from dataclasses import fields
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer
from typer import Option

from veltrix.cli.common.options import Json

if TYPE_CHECKING:
    from veltrix.lab.load.options import LoadOptions, Mix

Urls = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="URL...",
        help="URL of the platform or of an event; for a cluster, of all registration processes. "
        "Without one, --browsers starts a platform and measures it too.",
        show_default=False,
    ),
]
ApiKey = Annotated[
    str | None, Option(metavar="KEY", help="API key, to create the event and read the ledger.")
]
ApiKeyFile = Annotated[Path | None, Option(metavar="FILE", help="File with the API key.")]
Registrants = Annotated[
    int,
    Option("--registrants", "-n", metavar="N", min=1, help="Number of people; with --rate, of connections."),
]
Concurrency = Annotated[
    int | None, Option(metavar="N", min=1, help="Closed loop: requests at a time.  [default: all]")
]
Connections = Annotated[
    int | None, Option(metavar="N", min=1, help="Open connections.  [default: one per person]")
]
Rate = Annotated[float | None, Option(metavar="R", help="Open loop: people per second.")]
Duration = Annotated[float, Option(metavar="S", help="Open loop: duration in seconds.")]
Seed = Annotated[int, Option(metavar="N", help="Seed for random choices.")]
Timeout = Annotated[float, Option(metavar="S", help="Time limit of a request.")]
Wait = Annotated[int, Option(metavar="S", min=0, help="Value of `Prefer: wait` in registrations.")]
Capacity = Annotated[int, Option(metavar="N", min=0, help="Seats of the new event.")]
Waitlist = Annotated[int, Option(metavar="N", min=0, help="Size of its waitlist; 0 means none.")]
Pools = Annotated[int, Option(metavar="1|2", min=1, max=2, help="Number of seat pools.")]
AccessCode = Annotated[str | None, Option(metavar="CODE", help="Access code of the event, if it needs one.")]
MixOption = Annotated[
    list[str] | None,
    Option(
        "--mix",
        metavar="NAME=SHARE",
        help="Share of people (0 to 1) with other behaviour: cancels, duplicates, retries, other_bodies, "
        "again or impatient; or party_weights=60,25,10,5 for the odds of 1, 2, 3 … seats. May be repeated.",
    ),
]
Patience = Annotated[
    float | None,
    Option(
        metavar="S",
        min=0,
        help="How long clients poll after a 202, and retry failed requests at another URL.  "
        "[default: 0; with several URLs 90]",
    ),
]
Spools = Annotated[
    list[Path] | None,
    Option(
        "--spool",
        metavar="DIR",
        help="Spool directory, to check that everyone gets mail. May be repeated, once per process.",
    ),
]
SinglesOnly = Annotated[bool, Option("--singles-only", help="One request with one seat per person.")]
People = Annotated[int, Option("--people", "-n", metavar="N", min=10, help="Number of people.")]
_CLUSTER_PATIENCE_S = 90.0
Keep = Annotated[bool, Option("--keep", help="Keep the platform running afterwards, until Ctrl-C.")]
TolerateUnanswered = Annotated[
    bool, Option("--tolerate-unanswered", help="Ignore unanswered requests in the verdict.")
]

Browsers = Annotated[
    bool, Option("--browsers", help="People use the pages, with all the requests that a browser makes.")
]
PaymentOption = Annotated[
    str | None,
    Option(
        "--payment",
        metavar="HOW",
        help="Browsers: tickets of the new event are free, or paid at the door, by transfer, or online in "
        "test mode.  [default: free]",
    ),
]
Events = Annotated[
    int | None, Option(metavar="N", min=1, help="Browsers: number of new events.  [default: 1]")
]
ArrivalPeriod = Annotated[
    float | None,
    Option(metavar="S", min=0, help="Browsers: people arrive within this time.  [default: at once]"),
]
TypingTime = Annotated[
    float | None, Option(metavar="S", min=0, help="Browsers: time to fill in the form.  [default: 0]")
]
Reloads = Annotated[
    float | None, Option(metavar="SHARE", min=0, max=1, help="Browsers: share who reload.  [default: 0.2]")
]
Proxy = Annotated[str | None, Option(metavar="URL", help="Browsers: the proxy in front of the platform.")]


def load(  # noqa: PLR0913 - one parameter per CLI option
    urls: Urls = None,
    *,
    api_key: ApiKey = None,
    api_key_file: ApiKeyFile = None,
    registrants: Registrants = 10_000,
    concurrency: Concurrency = None,
    connections: Connections = None,
    rate: Rate = None,
    duration: Duration = 10.0,
    seed: Seed = 1,
    timeout: Timeout = 30.0,
    wait: Wait = 20,
    patience: Patience = None,
    spool: Spools = None,
    capacity: Capacity = 5_000,
    waitlist: Waitlist = 4_000,
    pools: Pools = 2,
    access_code: AccessCode = None,
    mix: MixOption = None,
    singles_only: SinglesOnly = False,
    tolerate_unanswered: TolerateUnanswered = False,
    browsers: Browsers = False,
    payment: PaymentOption = None,
    events: Events = None,
    over: ArrivalPeriod = None,
    typing: TypingTime = None,
    reloads: Reloads = None,
    proxy: Proxy = None,
    as_json: Json = False,
) -> None:
    """Send many registrations at once, and check all responses against each other and the ledger.

    The default is a closed loop: everyone at once, or --concurrency at a time. With --rate, people register
    on a fixed schedule, and latency counts from the scheduled time.
    """
    options = _options(
        **_target_options(urls or [""], patience),
        api_key=_read_api_key(api_key, api_key_file),
        registrants=registrants,
        concurrency=concurrency,
        connections=connections,
        rate_per_s=rate,
        duration_s=duration,
        seed=seed,
        timeout_s=timeout,
        wait_s=wait,
        spools=tuple(spool or ()),
        capacity=capacity,
        waitlist=waitlist or None,
        pools=pools,
        access_code=access_code,
        mix=_parse_mix(mix or [], singles_only),
        tolerate_unanswered=tolerate_unanswered,
        json=as_json,
    )
    extra = _without_none(
        payment=payment, events=events, over_s=over, typing_s=typing, reloads=reloads, proxy=proxy
    )
    raise typer.Exit(_run_browsers(options, extra, mix or []) if browsers else _run_api(options, extra))


def _target_options(urls: list[str], patience_s: float | None) -> dict[str, Any]:
    """Return the options that depend on the URLs. Several URLs mean a cluster."""
    if patience_s is None:
        patience_s = _CLUSTER_PATIENCE_S if len(urls) > 1 else 0.0
    return {"url": urls[0], "other_urls": tuple(urls[1:]), "patience_s": patience_s}


def _without_none(**values: Any) -> dict[str, Any]:
    return {name: value for name, value in values.items() if value is not None}


def _run_api(options: LoadOptions, browser_args: dict[str, Any]) -> int:
    from veltrix.cli.common.output import console
    from veltrix.lab.load.command import run_load

    if browser_args:
        raise typer.BadParameter(f"--{next(iter(browser_args)).removesuffix('_s')} needs --browsers")
    if not options.url:
        raise typer.BadParameter("give the URL of the platform or of an event")
    return run_load(options, console())


def _run_browsers(options: LoadOptions, browser_args: dict[str, Any], mix: list[str]) -> int:
    from veltrix.cli.common.output import console
    from veltrix.lab.browsers.command import run_browsers
    from veltrix.lab.browsers.options import BrowserOptions
    from veltrix.lab.load.options import Payment

    if any(not item.startswith("party_weights=") for item in mix):
        raise typer.BadParameter("with --browsers, --mix takes only party_weights")
    if not options.url and (options.api_key or options.spools or "proxy" in browser_args):
        raise typer.BadParameter("--api-key, --spool and --proxy need the URL of a platform")
    payment = browser_args.pop("payment", Payment.FREE)
    if payment not in list(Payment):
        raise typer.BadParameter(f"--payment has no {payment!r}; use one of {', '.join(Payment)}")
    try:
        browser_options = BrowserOptions(load=options, payment=Payment(payment), **browser_args)
    except ValueError as error:
        raise typer.BadParameter(str(error)) from None
    return run_browsers(browser_options, console())


def _options(**values: Any) -> LoadOptions:
    from veltrix.lab.load.options import LoadOptions

    try:
        return LoadOptions(**values)
    except ValueError as error:
        raise typer.BadParameter(str(error)) from None


def _read_api_key(key: str | None, path: Path | None) -> str | None:
    if path is None:
        return key
    if key is not None:
        raise typer.BadParameter("give --api-key or --api-key-file, not both")
    try:
        return path.read_text(encoding="utf-8").strip()
    except (OSError, UnicodeDecodeError) as error:
        raise typer.BadParameter(f"{path} cannot be read ({error})") from None


def _parse_mix(items: list[str], singles_only: bool) -> Mix:
    """Parse the `--mix` options into the shares of simulated user behaviours."""
    from veltrix.lab.load.options import SINGLES_ONLY, Mix

    if singles_only and items:
        raise typer.BadParameter("give --singles-only or --mix, not both")
    if singles_only:
        return SINGLES_ONLY
    names = [field.name for field in fields(Mix)]
    values: dict[str, Any] = {}
    for item in items:
        name, _, text = item.partition("=")
        if name not in names:
            raise typer.BadParameter(f"--mix has no {name!r}; use one of {', '.join(names)}")
        try:
            numbers = tuple(float(number) for number in text.split(","))
        except ValueError:
            raise typer.BadParameter(f"--mix {item}: {text!r} is not a number") from None
        values[name] = numbers if name == "party_weights" else numbers[0]
    try:
        return Mix(**values)
    except ValueError as error:
        raise typer.BadParameter(str(error)) from None


Directory = Annotated[
    Path | None,
    Option(metavar="DIR", help="Parent of the run's directory.", show_default="$XDG_STATE_HOME/veltrix/demo"),
]


def demo(
    people: People = 10_000, keep: Keep = False, directory: Directory = None, as_json: Json = False
) -> None:
    """Show the platform under load: 10,000 browsers order at once, and everyone is notified.

    Starts `veltrix serve` with a free port and a new directory, simulates the browsers, waits for all mails,
    and checks the results.
    """
    from veltrix.cli.common.output import console
    from veltrix.lab.demo import run_demo

    raise typer.Exit(run_demo(console(), people=people, keep=keep, as_json=as_json, directory=directory))
