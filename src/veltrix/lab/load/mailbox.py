"""Checks that everybody in a load test got the expected mails.

The server's metrics count notices (queued notifications) by status, where "accepted" means sent. The mails
themselves are read from the spool, a directory in which the server writes each mail as a file.
"""

from __future__ import annotations

import asyncio
import re
import time
from collections import Counter
from collections.abc import Container, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from veltrix.domain import limits
from veltrix.formats.formatting.email_addresses import canonical_email
from veltrix.lab.invariants.history import History, Kind
from veltrix.lab.load.client import ClientError, HttpClient
from veltrix.lab.load.progress import ProgressListener

_NOTICE_METRIC: Final = re.compile(rb'^veltrix_notices\{status="(\w+)"\} ([0-9.e+]+)$', re.MULTILINE)
_TO: Final = re.compile(rb"^To:((?:.|\r?\n[ \t])*)", re.MULTILINE)
_ADDRESS: Final = re.compile(rb"<?([^\s<>,;]+@[^\s<>,;]+?)>?\s*$")
_HEAD_BYTES: Final = 2048
_POLL_S: Final = 0.25
_SETTLED_POLLS: Final = 3
_UNFINISHED_STATUSES: Final = ("pending", "attempting", "unknown")


@dataclass(frozen=True, slots=True)
class ExpectedMails:
    """The number of mails that a person should get.

    It is a range: somebody who cancelled on the waitlist may have been promoted before, a buyer who paid late
    may have got a payment request, and a request without an answer may have had an effect.
    """

    minimum: int
    maximum: int


def expected_mails(history: History) -> dict[str, ExpectedMails]:
    """Return the expected mails by canonical address: one each for decision, promotion and cancellation."""
    status_by_registration = {row.id: row.status for row in history.ledger or ()}
    expected: dict[str, ExpectedMails] = {}
    for command in history.commands.values():
        answer = command.answer
        address = canonical_address(command.first.email)
        so_far = expected.get(address, ExpectedMails(0, 0))
        if answer is None:  # unknown outcome: at most a waitlist mail and a promotion mail
            expected[address] = ExpectedMails(so_far.minimum, so_far.maximum + 2)
            continue
        if answer.refusal:
            continue
        minimum = maximum = 1
        if command.first.unpaid_ns / 1e6 >= limits.PAYMENT_REQUEST_DELAY_MS:
            maximum += 1  # a payment request
        if command.first.kind is not Kind.CANCEL and answer.status == "waitlisted":
            final_status = status_by_registration.get(answer.registration)
            if final_status in ("confirmed", "held"):  # certainly promoted
                minimum += 1
            if final_status != "waitlisted":  # possibly promoted
                maximum += 1
        expected[address] = ExpectedMails(so_far.minimum + minimum, so_far.maximum + maximum)
    return expected


async def wait_for_notices(
    http: HttpClient, minimum: int, progress: ProgressListener, timeout_s: float
) -> dict[str, int]:
    """Wait until `minimum` notices are sent and none is open. Return the number in each status."""
    progress.phase("telling", minimum)
    deadline_s = time.monotonic() + timeout_s
    stable_polls = 0
    previously_accepted = -1
    while True:
        counts = await notice_counts(http)
        accepted = counts.get("accepted", 0)
        progress.reached(min(accepted, minimum))
        is_idle = accepted >= minimum and not any(counts.get(status) for status in _UNFINISHED_STATUSES)
        stable_polls = stable_polls + 1 if is_idle and accepted == previously_accepted else 0
        previously_accepted = accepted
        if stable_polls == _SETTLED_POLLS or time.monotonic() > deadline_s:
            return counts
        await asyncio.sleep(_POLL_S)


async def notice_counts(http: HttpClient) -> dict[str, int]:
    """Return the number of notices in each status, from the platform's metrics."""
    response = await http.request("GET", "/metrics")
    if response.status != 200:
        raise ClientError(f"/metrics answered {response.status}")
    return {status.decode(): round(float(value)) for status, value in _NOTICE_METRIC.findall(response.body)}


@dataclass(frozen=True, slots=True)
class SpooledMail:
    """The mail in spool directories: the number for each address, and when the last file was written.

    Files are named after their notice's id, so the same notice in two spools counts once.
    """

    by_address: Counter[str]
    last_unix_s: float

    @classmethod
    def read(cls, *spools: Path, address_cache: dict[str, str] | None = None) -> SpooledMail:
        """Read the spools. `address_cache` holds the addresses of files that were read before."""
        address_cache = {} if address_cache is None else address_cache
        last_unix_s = 0.0
        for path in (path for spool in spools for path in spool.glob("*.eml")):
            if path.name not in address_cache:
                address_cache[path.name] = address_of(path)
            last_unix_s = max(last_unix_s, path.stat().st_mtime)
        return cls(Counter(address_cache.values()), last_unix_s)

    def sent_to(self, people: Container[str]) -> SpooledMail:
        """Return only the mail to these people."""
        counts = {address: count for address, count in self.by_address.items() if address in people}
        return SpooledMail(Counter(counts), self.last_unix_s)


async def wait_for_mails(
    history: History, spools: tuple[Path, ...], progress: ProgressListener, timeout_s: float
) -> list[str]:
    """Wait until everybody has the expected mails, or until the timeout. Describe each wrong mail count."""
    people = {canonical_address(attempt.email) for attempt in history.attempts}
    expected_by_address = expected_mails(history)
    progress.phase("telling", len(expected_by_address))
    address_cache: dict[str, str] = {}
    deadline_s = time.monotonic() + timeout_s
    while True:
        spooled = SpooledMail.read(*spools, address_cache=address_cache).sent_to(people)
        notified = sum(
            spooled.by_address[email] >= expected.minimum for email, expected in expected_by_address.items()
        )
        progress.reached(notified)
        if notified == len(expected_by_address) or time.monotonic() > deadline_s:
            await asyncio.sleep(_POLL_S)  # give surplus mails time to arrive
            spooled = SpooledMail.read(*spools, address_cache=address_cache).sent_to(people)
            return list(wrong_mail_counts(history, spooled))
        await asyncio.sleep(_POLL_S)


def canonical_address(email: str) -> str:
    """Return the canonical form of an address; empty for erased people."""
    return canonical_email(email) or email


def address_of(path: Path) -> str:
    """Return the canonical address that a spooled mail goes to."""
    with path.open("rb") as file:
        head = file.read(_HEAD_BYTES)
    to = _TO.search(head)
    match = _ADDRESS.search(to[1].rstrip()) if to else None
    return canonical_address(match[1].decode(errors="replace")) if match else ""


def mails_of(spool: Path, email: str) -> list[Path]:
    """Return the mails to an address, oldest first."""
    wanted = canonical_address(email)
    paths = [path for path in spool.glob("*.eml") if address_of(path) == wanted]
    return sorted(paths, key=lambda path: path.stat().st_mtime_ns)


def wrong_mail_counts(history: History, spooled: SpooledMail) -> Iterator[str]:
    """Find people with too few or too many mails, and mail to people who should get none."""
    expected_by_address = expected_mails(history)
    for email, expected in sorted(expected_by_address.items()):
        received = spooled.by_address[email]
        if not expected.minimum <= received <= expected.maximum:
            yield f"{email} was sent {received} mails instead of {expected.minimum}"
    if history.rules.exclusive:
        for email in sorted(spooled.by_address.keys() - expected_by_address.keys()):
            yield f"{email} was sent mail without a reason"
