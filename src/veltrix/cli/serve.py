"""`veltrix serve` runs the whole platform in this process, `veltrix run` one service of a cluster."""

from __future__ import annotations

import os
import signal
import sys
import time
from collections.abc import Callable, Coroutine, Iterable
from enum import StrEnum
from pathlib import Path
from shutil import which
from typing import TYPE_CHECKING, Annotated, Final

import typer

from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import ConfigFile, DataDirectory, load_config
from veltrix.observability.logging import get_logger

if TYPE_CHECKING:
    from rich.console import Console

    from veltrix.app.cluster import RunningProcess
    from veltrix.app.serving import Started
    from veltrix.config import LoadedConfig

_log = get_logger("serve")

Host = Annotated[
    str | None, typer.Option(metavar="ADDRESS", help="Address to listen on.", show_default=False)
]
Port = Annotated[
    str | None, typer.Option(metavar="N", help="Port; 0 selects a free one.", show_default=False)
]

# Warn below this number of connections.
_RECOMMENDED_CONNECTIONS: Final = 10_000


def serve(file: ConfigFile = None, host: Host = None, port: Port = None, data: DataDirectory = None) -> None:
    """Run the whole platform until Ctrl-C.

    Ctrl-C or SIGTERM finishes open requests and accepted commands first. A second Ctrl-C ends it immediately;
    no acknowledged data is lost.
    """
    started_s = time.monotonic()
    loaded = load_config(file, data=data, host=host, port=port)
    from veltrix.app.process import notify_systemd, raise_file_limit
    from veltrix.cli.common.failures import Failure
    from veltrix.cli.common.output import console
    from veltrix.observability.logging import configure, wants_json

    if loaded.config.clustered:
        raise Failure(
            "a cluster is configured, but `veltrix serve` is for a single machine",
            "use `veltrix run registration` and so on, or remove [kafka], [postgres] and [etcd]",
            ExitCode.USAGE,
        )
    logging = loaded.config.logging
    colours = not console(stderr=True).no_color and sys.stderr.isatty()
    configure(logging.level, logging.format, sys.stderr, colours=colours)
    logs_json = wants_json(logging.format, sys.stderr)
    remarks = [*loaded.remarks, *_file_limit_remark(loaded, raise_file_limit())]

    def on_ready(started: Started) -> None:
        if logs_json:
            _log.info("serving", url=started.url, local_url=started.local_url, data=str(started.data),
                     channel=started.channel)  # fmt: skip
            if started.sign_in_url:
                _log.info("sign_in_link", url=started.sign_in_url)
            for remark in remarks:
                _log.warning("configuration_remark", remark=remark)
        else:
            print_startup_banner(console(), loaded, started, time.monotonic() - started_s, remarks)
        notify_systemd("READY=1")

    def stopping(is_second_signal: bool) -> None:
        if not logs_json:
            how = (
                "immediately."
                if is_second_signal
                else "finishing accepted requests (Ctrl-C again: immediately)"
            )
            console().print(f"\nStopping: {how}")
        elif is_second_signal:
            _log.info("stopping_at_once")
        else:
            _log.info("stopping")

    from veltrix.app.replica.fencing import Retired
    from veltrix.app.serving import serve as run

    try:
        run_until_signal(run(loaded.config, ready=on_ready), stopping)
    except Retired as error:  # another server has superseded this one
        problem, _, remedy = str(error).partition("; ")
        raise Failure(problem, remedy, ExitCode.USAGE) from None  # systemd does not restart on USAGE
    if not logs_json:
        console().print("Stopped.")


def run_until_signal(platform: Coroutine[None, None, None], on_stopping: Callable[[bool], None]) -> None:
    """Run `platform` until it ends or a signal cancels it. A second SIGINT ends the process immediately.

    `on_stopping` is called with False on the first signal, and with True on a second SIGINT.
    """
    import asyncio

    from veltrix.app.process import run_on_fast_loop

    async def main() -> None:
        task = asyncio.ensure_future(platform)
        stop_requested = False

        def stop(signal_number: int) -> None:
            nonlocal stop_requested
            if not stop_requested:
                stop_requested = True
                on_stopping(False)
                task.cancel()
            elif signal_number == signal.SIGINT:
                on_stopping(True)
                sys.stdout.flush()
                os._exit(ExitCode.INTERRUPTED)

        loop = asyncio.get_running_loop()
        for signal_number in (signal.SIGINT, signal.SIGTERM):
            loop.add_signal_handler(signal_number, stop, signal_number)
        try:
            await task
        except asyncio.CancelledError:
            if not stop_requested:
                raise

    try:
        run_on_fast_loop(main())
    finally:
        platform.close()


def _file_limit_remark(loaded: LoadedConfig, limit: int | None) -> list[str]:
    """Return a warning, as a list, if the open-file limit allows too few connections."""
    from veltrix.app.connections import max_connections
    from veltrix.app.machine import http_processes_of
    from veltrix.config import Source

    http = loaded.config.http
    origins = loaded.origins
    maximums = {"http.held_requests_max": http.held_requests_max, "http.streams_max": http.streams_max}
    explicit_maximums = {
        key: value for key, value in maximums.items() if origins[key].source is not Source.DEFAULT
    }
    allowed_connections = max(1, http_processes_of(http)) * max_connections(limit)
    if limit is None or allowed_connections >= (sum(explicit_maximums.values()) or _RECOMMENDED_CONNECTIONS):
        return []
    reported = explicit_maximums or maximums
    return [
        f"the open-file limit of {limit:,} allows about {allowed_connections:,} connections, fewer than "
        f"{' + '.join(reported)} = {sum(reported.values()):,} "
        "(raise it with ulimit -n, or add http.processes)"
    ]


def print_startup_banner(
    out: Console, loaded: LoadedConfig, started: Started, startup_s: float, remarks: list[str]
) -> None:
    """Print URLs, directories and the next step after the start."""
    from rich.text import Text

    config = loaded.config
    mail = (
        f"sent through {config.smtp.host}:{config.smtp.port} ({config.smtp.security})"
        if config.notification.channel == "smtp"
        else f"written to {config.notification.spool_directory}, not sent"
    )
    rows = [
        ("Pages", started.url),
        ("API", f"{started.url}/docs (to try it), {started.url}/openapi.json"),
        ("Watch", f"{started.local_url}/readyz, {started.local_url}/metrics"),
        ("Data", str(started.data)),
        ("Mail", mail),
        ("Configured", f"by {loaded.file}" if loaded.file else "by defaults (veltrix config show)"),
    ]
    data_option = "" if loaded.origins["data.directory"].source == "default" else f" --data {started.data}"
    _print_banner_head(out, f"serves ({startup_s:.1f} s to start)", rows)
    if started.sign_in_url:
        out.print(Text("  Next: open this link to sign in (it works once, for 15 minutes)"))
        out.print(Text(f"    {started.sign_in_url}", style="bold"), soft_wrap=True)
    else:
        out.print(Text(f"  Console: {started.url}/console"), soft_wrap=True)
    # Show the program's full path if the shell would not find it by name.
    name = sys.argv[0] if Path(sys.argv[0]).name == "veltrix" and which("veltrix") is None else "veltrix"
    out.print(Text(f"  For programs: {name} key create --organizer acme{data_option}"), soft_wrap=True)
    _print_banner_foot(out, remarks)


def _print_banner_head(out: Console, status: str, rows: list[tuple[str, str]]) -> None:
    from rich.text import Text

    from veltrix import __version__

    out.print(Text.assemble(("Veltrix", "bold"), f" {__version__} {status}"))
    out.print()
    for name, value in rows:
        out.print(Text.assemble((f"  {name:<12}", "dim"), value), soft_wrap=True)
    out.print()


def _print_banner_foot(out: Console, remarks: Iterable[str]) -> None:
    from rich.text import Text

    out.print(Text("  Stop: Ctrl-C"))
    for remark in remarks:
        out.print(Text.assemble(("  Note: ", "yellow"), remark), soft_wrap=True)
    sys.stdout.flush()


class ServiceName(StrEnum):
    """The services of a cluster."""

    REGISTRATION = "registration"
    PROCESSING = "processing"
    NOTIFICATION = "notification"
    TICKER = "ticker"


ServiceArgument = Annotated[ServiceName, typer.Argument(help="Service to run.", show_default=False)]


def run(kind: ServiceArgument, file: ConfigFile = None) -> None:
    """Run one service of a cluster until Ctrl-C. Each service can have several processes.

    Waits for engines that are not up yet (operations.start_wait). Ctrl-C or SIGTERM finishes current work
    first.
    """
    started_s = time.monotonic()
    loaded = load_config(file)
    from veltrix.app.cluster_extra import require_cluster_libraries
    from veltrix.app.process import notify_systemd, raise_file_limit
    from veltrix.cli.common.output import console
    from veltrix.observability.logging import configure, wants_json

    require_cluster_libraries()
    logging = loaded.config.logging
    configure(
        logging.level,
        logging.format,
        sys.stderr,
        colours=not console(stderr=True).no_color and sys.stderr.isatty(),
    )
    logs_json = wants_json(logging.format, sys.stderr)
    _log = get_logger("cluster")
    raise_file_limit()

    def on_ready(running: RunningProcess) -> None:
        notify_systemd("READY=1")
        if logs_json:
            _log.info("running", kind=running.kind.value, member=running.member, watch=running.operations_url,
                      url=running.url, **running.engines)  # fmt: skip
            for remark in loaded.remarks:
                _log.warning("configuration_remark", remark=remark)
        else:
            _print_service_banner(console(), loaded, running, time.monotonic() - started_s)

    def stopping(is_second_signal: bool) -> None:
        if logs_json:
            _log.info("stopping_at_once" if is_second_signal else "stopping")
        else:
            how = "immediately." if is_second_signal else "finishing current work (Ctrl-C again: immediately)"
            console().print(f"\nStopping: {how}")

    from veltrix.app.cluster import run as run_process
    from veltrix.app.engines import ServiceKind

    run_until_signal(run_process(ServiceKind(kind.value), loaded.config, ready=on_ready), stopping)
    if not logs_json:
        console().print("Stopped.")


def _print_service_banner(
    out: Console, loaded: LoadedConfig, running: RunningProcess, startup_s: float
) -> None:
    """Print URLs and engines after the start of a process."""

    rows = [("Pages", running.url)] if running.url else []
    rows += [
        ("Watch", f"{running.operations_url}/readyz, {running.operations_url}/metrics"),
        *((name.capitalize(), addresses) for name, addresses in running.engines.items()),
        ("Member", running.member),
        ("Configured", f"by {loaded.file}" if loaded.file else "by the environment (veltrix config show)"),
    ]
    _print_banner_head(out, f"runs {running.kind} ({startup_s:.1f} s to start)", rows)
    _print_banner_foot(out, loaded.remarks)
