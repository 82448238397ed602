"""`veltrix load --browsers`: publishes events, runs simulated visits, checks the results and prints a report.

A "platform" is a running Veltrix server, and the "ledger" its stored orders, which are read through the API.
"""

from __future__ import annotations

import json
import secrets
import signal
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from rich.console import Console

from veltrix.app.process import raise_file_limit, run_on_fast_loop
from veltrix.lab.browsers import checks
from veltrix.lab.browsers.costs import (
    LocalServer,
    Lockstep,
    Meter,
    ProcessTree,
    can_measure,
    expected_mail_count,
)
from veltrix.lab.browsers.crowd import Crowd
from veltrix.lab.browsers.options import BrowserOptions
from veltrix.lab.browsers.pages import Result
from veltrix.lab.browsers.report import BrowserReport, ServerUse, as_json, print_tables
from veltrix.lab.browsers.visit import Visit
from veltrix.lab.invariants.answers import EXAMPLES_MAX, Finding, check
from veltrix.lab.invariants.history import History
from veltrix.lab.load.client import ClientError, HttpClient, Target, resolve
from veltrix.lab.load.command import load_event_of, print_unusable
from veltrix.lab.load.event import (
    LoadEvent,
    event_id_in_path,
    read_ledger,
    read_settled_pools,
    start_test_mode,
)
from veltrix.lab.load.mailbox import wait_for_mails
from veltrix.lab.load.options import LoadOptions, Payment
from veltrix.lab.load.platform import LocalPlatform, PlatformError
from veltrix.lab.load.progress import NoProgress, ProgressBars, ProgressListener
from veltrix.lab.load.report import LoadReport, figures_of, print_verdict
from veltrix.lab.load.run import gc_disabled

_TAG_BYTES: Final = 3


def run_browsers(options: BrowserOptions, console: Console) -> int:
    """Run the load test, print the report and return the exit code. Starts a platform if no URL is given."""
    try:
        with ExitStack() as stack:
            platform = None
            if not options.load.url:
                platform = stack.enter_context(_temporary_platform())
                options = replace(options, load=on_platform(options.load, platform, options.payment))
            progress = NoProgress() if options.load.json else stack.enter_context(ProgressBars(console))
            report = run_on_fast_loop(execute(options, progress, platform))
    except (ClientError, PlatformError) as error:
        return print_unusable(error, options.load, console)
    if options.load.json:
        console.print_json(json.dumps(as_json(report)))
    else:
        print_tables(report, console)
        print_verdict(report.verdict, console)
    return report.verdict.exit_code


@contextmanager
def _temporary_platform() -> Iterator[LocalPlatform]:
    raise_file_limit()
    with ExitStack() as stack:
        # SIGTERM must stop the platform too.
        previous_handler = signal.signal(signal.SIGTERM, signal.default_int_handler)
        stack.callback(signal.signal, signal.SIGTERM, previous_handler)
        platform = LocalPlatform.start(Path(stack.enter_context(TemporaryDirectory(prefix="veltrix-load-"))))
        stack.callback(platform.stop)
        yield platform


def on_platform(load: LoadOptions, platform: LocalPlatform, payment: Payment = Payment.FREE) -> LoadOptions:
    """Return the options for a run on this platform, with a new key and a check of its mails."""
    key = platform.new_key("load", ("write", "admin"))
    if payment is Payment.ONLINE:
        run_on_fast_loop(start_test_mode(HttpClient(Target.of(platform.url), key)))
    return replace(load, url=platform.url, api_key=key, spools=(platform.spool,))


async def execute(
    options: BrowserOptions,
    progress: ProgressListener | None = None,
    platform: LocalServer | None = None,
    *,
    in_lockstep: bool = False,
) -> BrowserReport:
    """Run the load test on the current event loop. Raises `ClientError` if it cannot start.

    If `platform` is given, its resource use is measured. `in_lockstep` measures each step separately, which
    makes the latencies meaningless.
    """
    load = options.load
    progress = progress or NoProgress()
    targets = [Target.of(url) for url in (load.url, *load.other_urls)]
    tag = load.run_tag or secrets.token_hex(_TAG_BYTES)
    http = HttpClient(targets[0], load.api_key, load.timeout_s, tuple(targets[1:]), load.patience_s)
    try:
        events = await _events(options, http, tag)
        entry_points = [Target.of(options.proxy)] if options.proxy else targets
        resolved_targets = [await resolve(target) for target in entry_points]
        meter = None
        if platform is not None and can_measure():
            meter = Meter(ProcessTree(*platform.pids), platform.spool, load.mail_timeout_s)
        lockstep = Lockstep(meter) if meter is not None and in_lockstep else None
        crowd = Crowd(options, events, resolved_targets, tag, lockstep)
        with gc_disabled():
            began_unix_s, generator_cpu_s = time.time(), time.process_time()
            server_cpu_s = meter.processes.cpu_s() if meter else 0.0
            await crowd.run(progress)
            generator_cpu_s = time.process_time() - generator_cpu_s
        server = None
        if meter is not None:
            server_cpu_s = await meter.cpu_s(expected_mail_count(crowd.visits)) - server_cpu_s
            server = ServerUse(
                server_cpu_s, meter.processes.peak_memory_bytes(), lockstep.cpu_s if lockstep else {}
            )
        await http.close()  # the server may have closed the idle connection during the run
        checked = [
            await _check(load, http, event, crowd.visits[number :: len(events)], progress)
            for number, event in enumerate(events)
        ]
    finally:
        await http.close()
    orders = _order_report(load, crowd, checked, events[0].title, tag, generator_cpu_s, began_unix_s)
    return BrowserReport(orders, crowd.visits, crowd.traffic, generator_cpu_s, server)


async def _events(options: BrowserOptions, http: HttpClient, tag: str) -> list[LoadEvent]:
    target = Target.of(options.load.url)
    names_existing_event = event_id_in_path(target.path) is not None
    if names_existing_event and (options.events > 1 or options.payment is not Payment.FREE):
        raise ClientError("--events and --payment describe new events; give the URL of the platform")
    tags = [tag] if options.events == 1 else [f"{tag}-{number + 1}" for number in range(options.events)]
    return [await load_event_of(options.load, target, http, name, options.payment) for name in tags]


async def _check(
    load: LoadOptions, http: HttpClient, event: LoadEvent, visits: Sequence[Visit], progress: ProgressListener
) -> tuple[History, list[Finding]]:
    """Check one event's visits against its stored orders and mails.

    The finding "untold" lists missing mails.
    """
    ledger = None
    pools = None
    read_errors = list[str]()
    try:
        ledger = await read_ledger(http, event.rules.event) if load.api_key else None
        attempts = checks.attempts_of(visits, ledger)
        pools = await read_settled_pools(http, event.rules.event, attempts) if load.api_key else None
    except ClientError as error:  # still report what the visitors saw
        attempts = checks.attempts_of(visits, ledger)
        read_errors.append(f"the ledger could not be compared: {error}")
    history = History(event.rules, attempts, ledger, pools)
    findings = [finding for finding in check(history) if finding.check != "unanswered"]
    findings += [
        Finding.of("unanswered", checks.failures(visits, Result.UNANSWERED)),
        Finding.of("error pages", checks.failures(visits, Result.ERROR)),
        Finding.of(
            "untrue", checks.contradicted_results(visits, history), checks.sold_out_too_early(visits, history)
        ),
    ]
    if read_errors:
        findings.append(Finding.of("unread", read_errors))
    if load.spools:
        findings.append(
            Finding.of("untold", await wait_for_mails(history, load.spools, progress, load.mail_timeout_s))
        )
    return history, findings


def _order_report(
    load: LoadOptions,
    crowd: Crowd,
    checked: Sequence[tuple[History, list[Finding]]],
    title: str,
    tag: str,
    cpu_s: float,
    began_unix_s: float,
) -> LoadReport:
    attempts = tuple(attempt for history, _ in checked for attempt in history.attempts)
    return LoadReport(
        options=load,
        base_url=Target.of(load.url).base,
        title=title,
        run_tag=tag,
        people=len(crowd.visits),
        connections=crowd.network.opened,
        connecting_s=0.0,
        reopened=0,
        retries=0,
        polls=0,
        cpu_us_per_request=cpu_s / max(1, sum(tally.requests for tally in crowd.traffic.values())) * 1e6,
        reduction_note=crowd.concurrency_note,
        began_unix_s=began_unix_s,
        scripts=(),
        history=checked[0][0],
        figures=figures_of(attempts, load.late_ms, min(visit.arrived_ns for visit in crowd.visits)),
        findings=_merge_findings(finding for _, findings in checked for finding in findings),
    )


def _merge_findings(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Add up the findings of all events."""
    merged: dict[str, Finding] = {}
    for finding in findings:
        if earlier := merged.get(finding.check):
            examples = earlier.examples + finding.examples[: max(0, EXAMPLES_MAX - len(earlier.examples))]
            merged[finding.check] = Finding(finding.check, earlier.breaches + finding.breaches, examples)
        else:
            merged[finding.check] = finding
    return tuple(merged.values())
