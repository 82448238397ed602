"""`veltrix top`: shows the state of all processes, from their metrics."""

from __future__ import annotations

import time
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import ConfigFile, Json, load_config, platform_urls

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from veltrix.cli.top.view import Frame, View

Urls = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="[URL]...",
        help="Base URLs of the processes (default: those of --directory, else the configured one).",
        show_default=False,
    ),
]
Directory = Annotated[
    Path | None,
    typer.Option(
        "--directory", "-d", metavar="DIR", help="Directory of `veltrix cluster up`.", show_default=False
    ),
]
Once = Annotated[bool, typer.Option("--once", help="Print one snapshot and exit.")]
Interval = Annotated[
    float, typer.Option("--interval", min=0.2, max=60.0, metavar="S", help="Refresh interval in seconds.")
]


def top(
    urls: Urls = None,
    file: ConfigFile = None,
    directory: Directory = None,
    once: Once = False,
    as_json: Json = False,
    interval: Interval = 2.0,
) -> None:
    """Show problems and remedies, services, partitions, rates, latencies, hot events and incidents, live.

    Reads /readyz, /metrics and /hot-events of each process. With --once or --json, prints one snapshot, and
    exits with code 1 if a process is unreachable or not ready.
    """
    names_by_url = _process_names_by_url(urls or [], file, directory)
    from veltrix.cli.top.scraping import fetch_all
    from veltrix.cli.top.view import View

    view = View(dict(names_by_url))
    # Rates need two scrapes, so this first frame is only the baseline.
    view.frame(fetch_all(names_by_url), _time_of_day())
    if once or as_json:
        time.sleep(interval if as_json else min(interval, 1.0))
        frame = view.frame(fetch_all(names_by_url), _time_of_day())
        _print_frame(frame, len(names_by_url), as_json=as_json)
        all_ready = all(row["state"] == "ready" for row in frame.services)
        raise typer.Exit(ExitCode.OK if all_ready else ExitCode.NEGATIVE)
    _run_live_view(view, names_by_url, interval)


def _process_names_by_url(urls: Sequence[str], file: Path | None, directory: Path | None) -> dict[str, str]:
    """Map the base URL of each process to its name, or to "" if the name is unknown."""
    from urllib.parse import urlsplit

    from veltrix.cli.common.failures import Failure

    if directory is not None:
        return _cluster_urls(directory) | dict.fromkeys(map(_base_url, urls), "")
    if urls:
        for url in urls:
            parts = urlsplit(url if "://" in url else f"http://{url}")
            if parts.scheme not in ("http", "https") or not parts.hostname:
                raise Failure(
                    f"{url!r} is not a valid process URL",
                    "use a URL such as http://127.0.0.1:9090",
                    ExitCode.USAGE,
                )
        return dict.fromkeys(map(_base_url, urls), "")
    config = load_config(file).config
    _, local_url = platform_urls(config)
    default_urls = [local_url]
    if config.clustered:
        default_urls.append(f"http://{config.operations.host}:{config.operations.port}")
    return dict.fromkeys(default_urls, "")


def _base_url(url: str) -> str:
    full = url if "://" in url else f"http://{url}"
    return full.removesuffix("/metrics").rstrip("/")


def _cluster_urls(directory: Path) -> dict[str, str]:
    from veltrix.cli.common.failures import Failure
    from veltrix.lab.cluster.local import PLAN_FILE
    from veltrix.lab.cluster.plan import Plan
    from veltrix.ops.setup.cluster_files.topology import SERVICES, Kind

    try:
        plan = Plan.read(directory / PLAN_FILE)
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise Failure(
            f"there is no cluster in {directory} ({error})",
            "name the directory of `veltrix cluster up`, or the URLs of the processes",
            ExitCode.USAGE,
        ) from error
    names_by_url: dict[str, str] = {}
    for node in plan.nodes_of(*SERVICES):
        # Registration serves its metrics on its HTTP port. The other services have a port for this purpose.
        port_name = "http" if node.kind == Kind.REGISTRATION else "operations"
        names_by_url[f"http://{node.endpoint(port_name)}"] = node.name
    return names_by_url


def _time_of_day() -> str:
    return time.strftime("%H:%M:%S")


def _print_frame(frame: Frame, process_count: int, *, as_json: bool) -> None:
    from veltrix.cli.common.output import console, print_json

    if as_json:
        print_json(frame.to_json())
        return
    from veltrix.cli.top.rendering import render_frame

    out = console()
    if not out.is_terminal:
        out.width = 160
    out.print(
        render_frame(
            frame, f"Veltrix, {process_count} process{'es' if process_count != 1 else ''} at {_time_of_day()}"
        )
    )


def _run_live_view(view: View, urls: Collection[str], interval: float) -> None:
    """Redraw the view every `interval` seconds until Ctrl-C."""
    from contextlib import suppress

    from rich.live import Live

    from veltrix.cli.common.output import console
    from veltrix.cli.top.rendering import render_frame
    from veltrix.cli.top.scraping import fetch_all

    out = console()
    title = (
        f"Veltrix, {len(urls)} process{'es' if len(urls) != 1 else ''}, every {interval:g} s; Ctrl-C quits"
    )
    with suppress(KeyboardInterrupt), Live(console=out, screen=out.is_terminal, auto_refresh=False) as live:
        while True:
            live.update(
                render_frame(view.frame(fetch_all(urls), _time_of_day()), f"{title}    {_time_of_day()}"),
                refresh=True,
            )
            time.sleep(interval)
