"""Checks that everybody was notified, by the platform's count of notices and the mail in its spool."""

from __future__ import annotations

import asyncio
import re
import time
from collections import Counter
from collections.abc import Container, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from veltrix.formatting.email_addresses import canonical_email
from veltrix.lab.invariants.history import History, Kind
from veltrix.lab.load.client import ClientError, HttpClient
from veltrix.lab.load.progress import ProgressListener

_SAMPLE: Final = re.compile(rb'^veltrix_notices\{status="(\w+)"\} ([0-9.e+]+)$', re.MULTILINE)
_TO: Final = re.compile(rb"^To:((?:.|\r?\n[ \t])*)", re.MULTILINE)
_ADDRESS: Final = re.compile(rb"<?([^\s<>,;]+@[^\s<>,;]+?)>?\s*$")
_HEAD_BYTES: Final = 2048
_POLL_S: Final = 0.25
_SETTLED_POLLS: Final = 3
_OPEN: Final = ("pending", "attempting", "unknown")


@dataclass(frozen=True, slots=True)
class ExpectedMails:
    """The number of mails that a person should get.

    It is a range: somebody who cancelled on the waitlist may have been promoted before, and a request without
    an answer may have had an effect.
    """

    least: int
    most: int


def expected_mails(history: History) -> dict[str, ExpectedMails]:
    """Return the expected mails by canonical address: one each for decision, promotion and cancellation."""
    status = {row.id: row.status for row in history.ledger or ()}
    known: dict[str, ExpectedMails] = {}
    for asked in history.commands.values():
        answer = asked.decided.answer if asked.decided is not None else None
        before = known.get(person_of(asked.first.email), ExpectedMails(0, 0))
        if answer is None:  # nobody knows whether it happened: a seat, or a wait and then a seat
            known[person_of(asked.first.email)] = ExpectedMails(before.least, before.most + 2)
            continue
        if answer.refusal:
            continue
        least = most = 1
        if asked.first.kind is not Kind.CANCEL and answer.status == "waitlisted":
            now = status.get(answer.registration)
            least += now in ("confirmed", "held")
            most += now != "waitlisted"
        known[person_of(asked.first.email)] = ExpectedMails(before.least + least, before.most + most)
    return known


async def wait_for_notices(
    http: HttpClient, least: int, progress: ProgressListener, timeout_s: float
) -> dict[str, int]:
    """Wait until `least` notices are sent and none is open. Return the number in each status."""
    progress.phase("telling", least)
    deadline_s = time.monotonic() + timeout_s
    settled, before = 0, -1
    while True:
        counts = await notice_counts(http)
        accepted = counts.get("accepted", 0)
        progress.reached(min(accepted, least))
        quiet = accepted >= least and not any(counts.get(status) for status in _OPEN)
        settled = settled + 1 if quiet and accepted == before else 0
        before = accepted
        if settled == _SETTLED_POLLS or time.monotonic() > deadline_s:
            return counts
        await asyncio.sleep(_POLL_S)


async def notice_counts(http: HttpClient) -> dict[str, int]:
    """Return the number of notices in each status, from the platform's metrics."""
    answer = await http.ask("GET", "/metrics")
    if answer.status != 200:
        raise ClientError(f"/metrics answered {answer.status}")
    return {status.decode(): round(float(value)) for status, value in _SAMPLE.findall(answer.body)}


@dataclass(frozen=True, slots=True)
class Spooled:
    """The mail in spool directories: the number for each address, and when the last file was written.

    Files are named after their notice's id, so the same notice in two spools counts once.
    """

    by_address: Counter[str]
    last_unix_s: float

    @classmethod
    def read(cls, *spools: Path, known: dict[str, str] | None = None) -> Spooled:
        """Read the spools. `known` caches the addresses of files that were read before."""
        known = {} if known is None else known
        last_unix_s = 0.0
        for path in (path for spool in spools for path in spool.glob("*.eml")):
            if path.name not in known:
                known[path.name] = address_of(path)
            last_unix_s = max(last_unix_s, path.stat().st_mtime)
        return cls(Counter(known.values()), last_unix_s)

    def of(self, people: Container[str]) -> Spooled:
        """Return only the mail to these people."""
        mine = {address: count for address, count in self.by_address.items() if address in people}
        return Spooled(Counter(mine), self.last_unix_s)


async def wait_for_mails(
    history: History, spools: tuple[Path, ...], progress: ProgressListener, timeout_s: float
) -> list[str]:
    """Wait until everybody in this run has the expected mails. Return what is wrong at the end."""
    people = {person_of(attempt.email) for attempt in history.attempts}
    owing = expected_mails(history)
    progress.phase("telling", len(owing))
    known: dict[str, str] = {}
    deadline_s = time.monotonic() + timeout_s
    while True:
        spooled = Spooled.read(*spools, known=known).of(people)
        told = sum(spooled.by_address[email] >= debt.least for email, debt in owing.items())
        progress.reached(told)
        if told == len(owing) or time.monotonic() > deadline_s:
            await asyncio.sleep(_POLL_S)  # for one too many
            return list(wrong_mail_counts(history, Spooled.read(*spools, known=known).of(people)))
        await asyncio.sleep(_POLL_S)


def person_of(email: str) -> str:
    """Return the canonical form of an address; empty for erased people."""
    return canonical_email(email) or email


def address_of(path: Path) -> str:
    """Return the canonical address that a spooled mail goes to."""
    with path.open("rb") as file:
        head = file.read(_HEAD_BYTES)
    to = _TO.search(head)
    found = _ADDRESS.search(to[1].rstrip()) if to else None
    return person_of(found[1].decode(errors="replace")) if found else ""


def mails_of(spool: Path, email: str) -> list[Path]:
    """Return the mails to an address, oldest first."""
    wanted = person_of(email)
    found = [path for path in spool.glob("*.eml") if address_of(path) == wanted]
    return sorted(found, key=lambda path: path.stat().st_mtime_ns)


def wrong_mail_counts(history: History, spooled: Spooled) -> Iterator[str]:
    """Find people with too few or too many mails, and mail to people who should get none."""
    debts = expected_mails(history)
    for email, debt in sorted(debts.items()):
        got = spooled.by_address[email]
        if not debt.least <= got <= debt.most:
            yield f"{email} was sent {got} mails instead of {debt.least}"
    if history.rules.exclusive:
        for email in sorted(spooled.by_address.keys() - debts.keys()):
            yield f"{email} was sent mail without a reason"
