"""`veltrix demo`: starts a server, lets thousands of simulated browsers order at once, and checks the result.

What the visitors saw and the mails that they got are compared with the ledger (the stored orders). An audit
then replays the command log and compares it with the ledger. A "notice" is a queued notification.
"""

from __future__ import annotations

import json
import os
import shutil
import signal
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field
from datetime import UTC, datetime
from email import message_from_bytes
from email.message import EmailMessage
from email.policy import default
from pathlib import Path
from types import FrameType
from typing import Any, Final
from urllib.parse import urlsplit

from rich.console import Console
from rich.text import Text

from veltrix.app.process import raise_file_limit, run_on_fast_loop
from veltrix.lab.browsers.command import execute
from veltrix.lab.browsers.options import BrowserOptions
from veltrix.lab.browsers.pages import RESULTS_WITH_ORDER, Result
from veltrix.lab.browsers.report import BrowserReport, as_json, print_tables
from veltrix.lab.browsers.visit import Visit
from veltrix.lab.invariants.history import Attempt
from veltrix.lab.load.client import ClientError, HttpClient, Target
from veltrix.lab.load.mailbox import (
    SpooledMail,
    expected_mails,
    mails_of,
    wait_for_notices,
    wrong_mail_counts,
)
from veltrix.lab.load.options import LoadOptions
from veltrix.lab.load.platform import LocalPlatform, PlatformError
from veltrix.lab.load.progress import NoProgress, ProgressBars, ProgressListener
from veltrix.lab.load.report import EXIT_UNUSABLE, LoadReport, Verdict, print_verdict

SEATS: Final = 5_000
WAITLIST: Final = 4_000
PEOPLE: Final = 10_000
_NOTICES_TIMEOUT_S: Final = 300.0
_RUNS_KEPT: Final = 3
_TIMEOUT_S: Final = 300.0
"""The browsers' request timeout, generous enough for a slow or busy machine."""
_ORGANIZER: Final = "demo"
_MARKER_FILE: Final = "veltrix-demo"
_EXIT_INTERRUPTED: Final = 130
_MAIL_HEADERS: Final = ("From", "To", "Subject", "Date", "Message-ID", "Content-Language")
_MAIL_LINES: Final = 12
_LABEL_WIDTH: Final = 9


@dataclass(slots=True)
class DemoResult:
    """The results of the demo."""

    report: LoadReport
    notices: dict[str, int]
    """The number of notices in each status; "accepted" means sent."""
    mails: int
    last_mail_s: float
    """The time from the first request to the last mail."""
    mail_problems: list[str]
    audit: dict[str, Any]
    load: dict[str, Any] = field(default_factory=dict)
    """The load test's full JSON report."""

    @property
    def verdict(self) -> Verdict:
        """Return the load's verdict, or FAIL if notices, mails or the audit are wrong."""
        load_verdict = self.report.verdict
        reasons = [load_verdict.reason] if load_verdict.word != "PASS" else []
        unsent = {name: count for name, count in self.notices.items() if count and name != "accepted"}
        if unsent:
            reasons.append("notices: " + ", ".join(f"{count:,} {name}" for name, count in unsent.items()))
        if self.mail_problems:
            reasons.append(f"not told once: {len(self.mail_problems):,}, such as {self.mail_problems[0]}")
        if self.mails != self.notices.get("accepted", 0):
            reasons.append(f"{self.mails:,} mails for {self.notices.get('accepted', 0):,} notices")
        if self.audit.get("verdict") != "PASS":
            reasons.append(f"audit: {self.audit.get('reason') or self.audit.get('verdict')}")
        return Verdict("FAIL" if reasons else "PASS", "; ".join(reasons), load_verdict.note)


def run_demo(
    console: Console,
    *,
    people: int = PEOPLE,
    keep: bool = False,
    as_json: bool = False,
    directory: Path | None = None,
) -> int:
    """Run the demo and return the exit code. `keep` leaves the platform running until Ctrl-C."""
    run_directory = _fresh_directory(directory)
    progress_console = Console(quiet=True) if as_json else console
    platform: LocalPlatform | None = None
    try:
        with _interruptible():
            _print_step(
                progress_console,
                "Starting",
                f"veltrix serve, on a free port, with default settings; files in {run_directory}",
            )
            raise_file_limit()  # the server inherits the limit, even if it cannot raise it itself
            platform = LocalPlatform.start(run_directory)
            _print_step(progress_console, "Serving", f"{platform.url}, after {platform.startup_s:.1f} s")
            result = _run_sale(platform, people, progress_console)
            _print_summary(result, platform, run_directory, console, as_json=as_json, keep=keep)
            if keep:
                _wait_until_interrupted(platform)
            return result.verdict.exit_code
    except KeyboardInterrupt:
        _print_step(progress_console, "Stopped", "on request" if keep else "before completion")
        return 0 if keep else _EXIT_INTERRUPTED
    except (ClientError, PlatformError, OSError) as error:
        failure = Verdict("FAIL", str(error))
        if as_json:
            sys.stdout.write(json.dumps({"verdict": "FAIL", "reason": str(error)}) + "\n")
        elif platform is not None or (run_directory / "serve.log").is_file():
            console.print(Text(_log_tail(run_directory)), style="dim")
        if not as_json:
            print_verdict(failure, console)
        return EXIT_UNUSABLE
    finally:
        if platform is not None:
            platform.stop()


def _run_sale(platform: LocalPlatform, people: int, console: Console) -> DemoResult:
    key = platform.new_key(_ORGANIZER)
    options = LoadOptions(
        url=platform.url,
        api_key=key,
        registrants=people,
        capacity=SEATS * people // PEOPLE,
        waitlist=WAITLIST * people // PEOPLE,
        pools=1,
        timeout_s=_TIMEOUT_S,
        mail_timeout_s=_NOTICES_TIMEOUT_S,
        title="Midsummer Night at the Harbour",
    )
    _print_step(
        console,
        "Opening",
        f"an event with {options.capacity:,} seats and a waitlist of {options.waitlist:,}; "
        f"{people:,} people open its page at once, each in a simulated browser",
    )
    with nullcontext(NoProgress()) if console.quiet else ProgressBars(console) as progress:
        browser_options = BrowserOptions(load=options, order_together=True)
        browser_report = run_on_fast_loop(execute(browser_options, progress, platform))
        report = browser_report.orders
        notices = run_on_fast_loop(_wait_for_notices(platform, key, report, progress))
    spooled = SpooledMail.read(platform.spool)
    last_mail_s = max(0.0, spooled.last_unix_s - report.began_unix_s)
    print_tables(browser_report, console)
    _print_step(
        console,
        "Sent",
        f"{spooled.by_address.total():,} mails to {len(spooled.by_address):,} people; "
        f"the last arrived {last_mail_s:.1f} s after the first request",
    )
    began_s = time.monotonic()
    audit = _audit(platform)
    _print_step(
        console,
        "Audited",
        f"{audit.get('commands', 0):,} commands replayed from the log in {time.monotonic() - began_s:.1f} s; "
        f"comparison with the ledger: {audit.get('verdict', 'no verdict')}",
    )
    console.print()
    print_sample_visit(browser_report, platform.spool, console)
    return DemoResult(
        report=report,
        notices=notices,
        mails=spooled.by_address.total(),
        last_mail_s=last_mail_s,
        mail_problems=list(wrong_mail_counts(report.history, spooled)),
        audit=audit,
        load=as_json(browser_report),
    )


def _audit(platform: LocalPlatform) -> dict[str, Any]:
    """Run `veltrix audit` while the platform serves."""
    result = platform.run_command("audit", "--json", check=False)
    try:
        audit: dict[str, Any] = json.loads(result.stdout)
    except ValueError:
        return {"verdict": "no verdict", "reason": result.stderr.strip() or f"exit code {result.returncode}"}
    return audit


async def _wait_for_notices(
    platform: LocalPlatform, key: str, report: LoadReport, progress: ProgressListener
) -> dict[str, int]:
    http = HttpClient(Target.of(platform.url), key)
    minimum = sum(expected.minimum for expected in expected_mails(report.history).values())
    try:
        return await wait_for_notices(http, minimum, progress, _NOTICES_TIMEOUT_S)
    finally:
        await http.close()


def _print_summary(
    result: DemoResult,
    platform: LocalPlatform,
    run_directory: Path,
    console: Console,
    *,
    as_json: bool,
    keep: bool,
) -> None:
    if as_json:
        sys.stdout.write(json.dumps(_as_json(result, run_directory), indent=2) + "\n")
        return
    console.print()
    event = result.report.history.rules.event
    if keep:
        _print_step(console, "Console", f"{_sign_in_link(platform)} (single use, valid for 15 minutes)")
        _print_step(
            console, "Inspect", f"{platform.url}/e/{event}, {platform.url}/docs, {platform.url}/metrics"
        )
        _print_step(console, "Stop", "with Ctrl-C")
    else:
        _print_step(console, "Inspect", f"the mail in {platform.spool}, the log in {platform.log}")
        _print_step(console, "Restart", f"veltrix serve --data {platform.data}   then /e/{event}")
        _print_step(
            console, "Console", f"veltrix member invite --organizer {_ORGANIZER} --data {platform.data}"
        )
        _print_step(console, "Set up", "veltrix serve   and open the link that it prints")
    print_verdict(result.verdict, console)


def _sign_in_link(platform: LocalPlatform) -> str:
    """A link that signs in an owner of the demo's event."""
    arguments = ("--organizer", _ORGANIZER, "--name", "Demo", "--email", "demo@example.org")
    result = platform.run_command("member", "invite", *arguments, "--json")
    return platform.url + urlsplit(str(json.loads(result.stdout)["url"])).path


def _as_json(result: DemoResult, run_directory: Path) -> dict[str, Any]:
    verdict = result.verdict
    return {
        "verdict": verdict.word,
        "reason": verdict.reason,
        "note": verdict.note,
        "exit_code": verdict.exit_code,
        "directory": str(run_directory),
        "notices": result.notices,
        "mails": result.mails,
        "last_mail_s": round(result.last_mail_s, 3),
        "untold": result.mail_problems[:10],
        "audit": result.audit,
        "load": result.load,
    }


def _print_step(console: Console, label: str, text: str) -> None:
    console.print(Text.assemble((f"{label:<10}", "bold"), text), soft_wrap=True)


def _fresh_directory(parent: Path | None) -> Path:
    """Create a directory for this run. The last few runs are kept, older ones are deleted."""
    if parent is None:
        state = os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state"
        parent = Path(state) / "veltrix" / "demo"
    parent.mkdir(parents=True, exist_ok=True)
    earlier_runs = sorted(path.parent for path in parent.glob(f"*/{_MARKER_FILE}"))
    for old in earlier_runs[: max(0, len(earlier_runs) - _RUNS_KEPT + 1)]:
        shutil.rmtree(old, ignore_errors=True)
    stamp = datetime.now(UTC).strftime("%Y%m%dT%H%M%S.%f")
    run_directory = parent / f"{stamp}-{os.getpid()}"
    run_directory.mkdir(mode=0o700)
    (run_directory / _MARKER_FILE).touch()
    return run_directory


def _log_tail(run_directory: Path) -> str:
    log = run_directory / "serve.log"
    lines = log.read_text(encoding="utf-8", errors="replace").splitlines()[-25:] if log.is_file() else []
    return "\n".join([f"The end of {log}:", *lines])


@contextmanager
def _interruptible() -> Iterator[None]:
    """Turn Ctrl-C and SIGTERM into `KeyboardInterrupt`, so that the platform is stopped too.

    The interrupt is raised again at the end of the block, because it can get lost: Python discards exceptions
    inside some callbacks, and an event loop that is interrupted while it starts raises an error of its own.
    """
    interrupted = False

    def interrupt(number: int, frame: FrameType | None) -> None:
        nonlocal interrupted
        interrupted = True
        raise KeyboardInterrupt

    signums = [
        number for number in (signal.SIGINT, signal.SIGTERM) if signal.getsignal(number) != signal.SIG_IGN
    ]
    old_handlers = {number: signal.signal(number, interrupt) for number in signums}
    try:
        yield
    finally:
        for number, handler in old_handlers.items():
            signal.signal(number, handler)
        if interrupted:
            raise KeyboardInterrupt


def _wait_until_interrupted(platform: LocalPlatform) -> None:
    while platform.is_running():
        time.sleep(0.2)


def print_sample_visit(report: BrowserReport, spool: Path, console: Console) -> None:
    """Print one visit from the first request to the mail, preferring one with tickets and an ASCII name."""
    attempts = {attempt.person: attempt for attempt in report.orders.history.attempts}
    visit = max(
        (
            visit
            for visit in report.visits
            if visit.log and visit.decision and visit.result in RESULTS_WITH_ORDER
        ),
        key=lambda visit: (
            visit.result is Result.TICKET,
            attempts[visit.number].name.isascii(),
            visit.ticket_count,
        ),
        default=None,
    )
    if visit is None:
        return
    attempt = attempts[visit.number]
    console.print(Text.assemble("Sample visit: ", (attempt.name, "bold"), f" <{attempt.email}>"))
    for label, line in (*_requests(visit), *_result_lines(visit, attempt), *_mails(spool, attempt)):
        console.print(Text.assemble((f"  {label:<{_LABEL_WIDTH}}", "dim"), line), soft_wrap=True)


def _requests(visit: Visit) -> Iterator[tuple[str, str]]:
    for number, (_, method, address, status) in enumerate(visit.log or ()):
        yield "" if number else "requests", f"{method} {address.partition('?')[0]}  {status}"


def _result_lines(visit: Visit, attempt: Attempt) -> Iterator[tuple[str, str]]:
    answer = attempt.answer
    body = json.loads(visit.decision)
    assert answer is not None
    yield "result", f"{visit.result}, {(visit.seen_ns - visit.arrived_ns) / 1e6:,.0f} ms after arriving"
    tickets = ", ".join(f"{ticket.number} ({ticket.ticket_type})" for ticket in answer.items)
    yield "", f"registration {answer.registration}, seats {tickets}"
    yield (
        "decided",
        f"at offset {answer.offset:,} of partition {answer.partition}: arrival {answer.arrival}, "
        f"rules version {body['decision'].get('rules_version', '?')}",
    )
    yield "link", str(body.get("url") or body.get("link"))


def _mails(spool: Path, attempt: Attempt) -> Iterator[tuple[str, str]]:
    for path in mails_of(spool, attempt.email):
        mail = message_from_bytes(path.read_bytes(), EmailMessage, policy=default)
        yield "mail", str(path)
        for name in _MAIL_HEADERS:
            if mail[name]:
                yield "", f"{name}: {mail[name]}"
        text = mail.get_body(("plain",))
        lines = text.get_content().splitlines() if text is not None else []
        for line in lines[:_MAIL_LINES]:
            yield "", f"| {line}"
        if len(lines) > _MAIL_LINES:
            yield "", "| …"
