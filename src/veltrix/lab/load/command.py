"""`veltrix load`: prepares and sends registration requests, checks the responses, and prints a report.

Each simulated person has a `Script` of requests. After the run, the responses are compared with the ledger
(the server's export of all registrations) and with the seat counters of the event's pools. In the report, the
finding "unread" means that the export failed, and "untold" lists missing or surplus mails.
"""

from __future__ import annotations

import asyncio
import json
import secrets
import time
from contextlib import nullcontext
from typing import Final

from rich.console import Console

from veltrix.app.process import raise_file_limit, run_on_fast_loop
from veltrix.lab.invariants.answers import Finding, check
from veltrix.lab.invariants.history import ExportedRegistration, History, PoolRow
from veltrix.lab.load.client import (
    OPEN_FILE_LIMIT,
    ClientError,
    Connection,
    HttpClient,
    OpenConnections,
    Target,
    close_connections,
    connections_allowed,
    open_connections,
)
from veltrix.lab.load.event import (
    LoadEvent,
    event_id_in_path,
    find_event,
    publish_event,
    read_ledger,
    read_settled_pools,
)
from veltrix.lab.load.mailbox import wait_for_mails
from veltrix.lab.load.options import LoadOptions, Payment
from veltrix.lab.load.plan import Planner, Script, draw_schedule
from veltrix.lab.load.progress import REFRESH_S, NoProgress, ProgressBars, ProgressListener
from veltrix.lab.load.report import EXIT_UNUSABLE, LoadReport, as_json, figures_of, print_report
from veltrix.lab.load.run import RetryPolicy, Runner, attempts_of, gc_disabled, location_in

_TAG_BYTES: Final = 3
_POLLING_CONNECTIONS: Final = 50
_SETTLE_PAUSE_S: Final = 0.1
_WAIT_S: Final = 20


def run_load(options: LoadOptions, console: Console) -> int:
    """Run the load test and print its report. Return 0 for PASS, 1 for FAIL or INVALID, 3 for an error."""
    try:
        with nullcontext(NoProgress()) if options.json else ProgressBars(console) as progress:
            report = run_on_fast_loop(execute(options, progress))
    except ClientError as error:
        return print_unusable(error, options, console)
    if options.json:
        console.print_json(json.dumps(as_json(report)))
    else:
        print_report(report, console)
    return report.verdict.exit_code


def print_unusable(error: Exception, options: LoadOptions, console: Console) -> int:
    """Print why the load test could not run, and return the exit code."""
    if options.json:
        console.print_json(json.dumps({"error": str(error), "exit_code": EXIT_UNUSABLE}))
    else:
        console.print(f"[bold red]The load test could not run:[/] {error}", highlight=False, soft_wrap=True)
    return EXIT_UNUSABLE


async def execute(
    options: LoadOptions, progress: ProgressListener | None = None, barrier: asyncio.Barrier | None = None
) -> LoadReport:
    """Run the load test on the current event loop. Raises `ClientError` if it cannot start.

    Runs that share a `barrier` neither prepare nor check while one of them is being measured.
    """
    progress = progress or NoProgress()
    target = Target.of(options.url)
    targets = [target, *(Target.of(url) for url in options.other_urls)]
    tag = options.run_tag or secrets.token_hex(_TAG_BYTES)
    # `patience_s` is how long the client keeps retrying.
    http = HttpClient(target, options.api_key, options.timeout_s, tuple(targets[1:]), options.patience_s)
    try:
        load_event = await load_event_of(options, target, http, tag)
        run = await _run(options, targets, load_event, tag, progress, barrier or asyncio.Barrier(1))
        ledger, pools, read_errors = None, None, list[str]()
        try:
            ledger, pools = await _read_final_state(options, http, load_event, run.scripts, progress)
        except ClientError as error:  # still report the measurements so far
            read_errors.append(f"the ledger could not be compared: {error}")
    finally:
        await http.close()
    attempts = attempts_of(run.scripts)
    history = History(load_event.rules, attempts, ledger, pools)
    progress.reached(2)  # the "checking" phase has three steps: fetch decisions, read the ledger, compare
    findings = check(history)
    if read_errors:
        findings = (*findings, Finding.of("unread", read_errors))
    progress.reached(3)
    if options.spools:  # the directories to which the server writes its mails
        mail_problems = await wait_for_mails(history, options.spools, progress, options.mail_timeout_s)
        findings = (*findings, Finding.of("untold", mail_problems))
    return LoadReport(
        options=options,
        base_url=target.base,
        title=load_event.title,
        run_tag=tag,
        people=len(run.scripts),
        connections=run.connections,
        connecting_s=run.connecting_s,
        reopened=run.reopened,
        retries=run.retries,
        polls=run.polls,
        cpu_us_per_request=run.cpu_s / max(1, len(attempts)) * 1e6,
        reduction_note=run.reduction_note,
        began_unix_s=time.time() - (time.monotonic_ns() - attempts[0].sent_ns) / 1e9 if attempts else 0.0,
        scripts=tuple(run.scripts),
        history=history,
        figures=figures_of(attempts, options.late_ms),
        findings=findings,
    )


async def load_event_of(
    options: LoadOptions, target: Target, http: HttpClient, tag: str, payment: Payment | None = None
) -> LoadEvent:
    """Return the event that the URL names, or else publish one."""
    event = event_id_in_path(target.path)
    if event is not None:
        return await find_event(http, event)
    if options.api_key is None:
        raise ClientError(
            "publishing an event needs an API key; make one with `veltrix key create`, "
            "or give the URL of an event (…/v1/events/evt_…)"
        )
    return await publish_event(http, options, tag, payment)


class _Run:
    """The scripts of a run with their responses, and the statistics that are copied into `LoadReport`."""

    def __init__(self, scripts: list[Script]) -> None:
        self.scripts = scripts
        self.connections = 0
        self.connecting_s = 0.0
        self.reopened = self.retries = self.polls = 0
        self.cpu_s = 0.0
        self.reduction_note = ""
        """The reduced number of connections and the reason, if a system limit made the run smaller."""


async def _run(
    options: LoadOptions,
    targets: list[Target],
    load_event: LoadEvent,
    tag: str,
    progress: ProgressListener,
    barrier: asyncio.Barrier,
) -> _Run:
    """Prepare the requests and open the connections, then run the timed phase."""
    people = options.registrants
    schedule = None
    if options.rate_per_s is not None:
        schedule = draw_schedule(options.rate_per_s, options.duration_s, options.gaps, options.seed)
        people = len(schedule)
    run = _Run(Planner(options, load_event, targets[0], tag).scripts(people))
    wanted = min(options.connections or options.registrants, options.registrants)
    spares = _spare_connection_count(run.scripts, wanted, options)
    allowed = connections_allowed(wanted + spares, raise_file_limit())
    progress.phase("connecting", allowed)
    started_s = time.monotonic()
    opened = await open_connections(
        targets, allowed, lambda: Connection(lambda *response: None), progress.reached
    )
    run.connecting_s = time.monotonic() - started_s
    if len(opened.connections) < wanted + spares:
        # A limit of this machine was reached. Shrink both kinds of connection in proportion.
        spares = spares * len(opened.connections) // (wanted + spares)
        wanted = len(opened.connections) - spares
        if schedule is None:  # a closed loop keeps one person for each connection
            del run.scripts[wanted:]
        run.reduction_note = f"{wanted:,}, {opened.stopped_by or OPEN_FILE_LIMIT}"
    run.connections = len(opened.connections)
    try:
        await barrier.wait()
        await _run_timed_phase(options, run, opened, spares, schedule, progress)
        await barrier.wait()
    finally:
        close_connections(opened)
    return run


def _spare_connection_count(scripts: list[Script], connections: int, options: LoadOptions) -> int:
    """Return how many extra connections are needed to send duplicate requests in parallel."""
    duplicates = sum(1 for script in scripts if script.duplicate is not None)
    return min(duplicates, 1 + round(2 * options.mix.duplicates * connections)) if duplicates else 0


async def _run_timed_phase(
    options: LoadOptions,
    run: _Run,
    opened: OpenConnections,
    spares: int,
    schedule: list[int] | None,
    progress: ProgressListener,
) -> None:
    wait_s = _WAIT_S if options.wait_s is None else options.wait_s
    retry_policy = RetryPolicy(opened.targets[0], options.patience_s, wait_s)
    runner = Runner(opened.targets, run.scripts, opened.connections, spares, options.timeout_s, retry_policy)
    progress.phase("registering", len(run.scripts))
    progress_task = asyncio.create_task(_report_progress(runner, progress))
    try:
        with gc_disabled():
            cpu_before_s = time.process_time()
            if schedule is None:
                await runner.run_closed_loop(options.concurrency or len(run.scripts))
            else:
                await runner.run_open_loop(schedule)
            run.cpu_s = time.process_time() - cpu_before_s
    finally:
        progress_task.cancel()
        for connection in runner.connections():
            connection.lost = None
            connection.abort()
    counts = runner.counts
    run.reopened, run.retries, run.polls = counts.reopened, counts.retries, counts.polls
    progress.reached(runner.counts.people_done)


async def _report_progress(runner: Runner, progress: ProgressListener) -> None:
    while True:
        await asyncio.sleep(REFRESH_S)
        progress.reached(runner.counts.people_done)


async def _read_final_state(
    options: LoadOptions,
    http: HttpClient,
    load_event: LoadEvent,
    scripts: list[Script],
    progress: ProgressListener,
) -> tuple[tuple[ExportedRegistration, ...] | None, tuple[PoolRow, ...] | None]:
    """Fetch missing decisions, then read the ledger and the matching pools."""
    progress.phase("checking", total=3)
    await _fetch_pending_decisions(options, http.target, scripts)
    progress.reached(1)  # `execute` reports the other two steps
    if options.api_key is None:
        return None, None
    event = load_event.rules.event
    return await read_ledger(http, event), await read_settled_pools(http, event, attempts_of(scripts))


async def _fetch_pending_decisions(options: LoadOptions, target: Target, scripts: list[Script]) -> None:
    """Fetch the decisions of requests that got a 202, a limited number at a time."""
    requests = [request for script in scripts for request in script.requests()]
    undecided = iter(
        [request for request in requests if request.status == 202 and not request.decided_status]
    )
    deadline_s = time.monotonic() + options.timeout_s

    async def poll() -> None:
        http = HttpClient(target, timeout_s=options.timeout_s)
        try:
            for request in undecided:
                path = location_in(request)
                path = path.removeprefix(target.base)
                while path.startswith("/") and time.monotonic() < deadline_s:
                    response = await http.request("GET", path, headers={"Prefer": "wait=5"})
                    if response.status not in (202, 429, 503):
                        request.decided_status, request.decided_body = response.status, response.body
                        break
                    await asyncio.sleep(_SETTLE_PAUSE_S)
        except ClientError:
            return
        finally:
            await http.close()

    await asyncio.gather(*(poll() for _ in range(_POLLING_CONNECTIONS)))
