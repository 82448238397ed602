"""Tests that the operator is alerted once per problem, despite restarts, flapping and failing destinations.

`OperatorAlerts` polls the current problems in rounds, and announces a change after it has lasted
`ALERT_ROUNDS` rounds. It also sends a heartbeat to an external monitor. The later tests cover `check_mail`,
which detects problems with mail delivery.
"""

import asyncio
import time
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from tests.support.conformance.notice_examples import enqueue_notices, notice
from tests.support.platform import running_platform
from veltrix.adapters.memory.notices import MemoryNotices
from veltrix.adapters.system import SystemClock
from veltrix.app.problems.alerts import OperatorAlerts
from veltrix.app.problems.announced import KIND, Announced, AnnouncedFile, AnnouncedRecord
from veltrix.app.problems.certificates import Expiry, check_certificates
from veltrix.app.problems.monitor import ProblemMonitor
from veltrix.app.problems.services import check_mail
from veltrix.config.alerts import SecretUrl
from veltrix.config.kinds import InvalidSetting
from veltrix.domain import limits
from veltrix.domain.circuit_breakers import Target, TargetState
from veltrix.domain.mail.budget import MailBudget
from veltrix.domain.mail.spec import Priority
from veltrix.foundation.records.store import RecordStore
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.problems import ProblemKind
from veltrix.ports.errors import Unavailable
from veltrix.ports.notification.notices import EMAIL, Backlog, account_target

pytestmark = pytest.mark.extended

DISK_PROBLEM = Diagnosis("disk", "the disk is nearly full: 9 MiB", "free some space")
FULL_DISK = Diagnosis("disk", "the disk is full", "free some space")
PROBLEM_SUBJECT, RESOLVED_SUBJECT = "Problem: the disk is nearly full", "Resolved: the disk is nearly full"


class AlertHarness:
    """Runs `OperatorAlerts` and records the subjects that each destination receives."""

    def __init__(self, store):
        self.store = store
        self.problems = []
        self.failing = set()
        self.heartbeat = AsyncMock()
        self.received = {"chat": [], "mail": []}
        self.restart()

    def restart(self, checks=None):
        monitor = ProblemMonitor(checks or {}, lambda: self.problems)
        destinations = {name: partial(self._send, name) for name in self.received}
        self.alerts = OperatorAlerts(
            monitor, destinations, self.heartbeat, self.store, "https://tickets.example.org"
        )

    async def _send(self, name, subject, _text):
        if name in self.failing:
            raise Unavailable("refused")
        self.received[name].append(subject)

    async def run_rounds(self, *problems, rounds=2 * limits.ALERT_ROUNDS):
        """Run alert rounds while these problems exist, and return all subjects sent to the chat."""
        self.problems = problems
        for _ in range(rounds):
            await self.alerts.run_round()
        return self.received["chat"]


@pytest.fixture
def alert_harness(tmp_path):
    return AlertHarness(AnnouncedFile(tmp_path / "announced.json"))


async def test_short_changes_and_new_details_are_not_announced(alert_harness):
    await alert_harness.run_rounds(DISK_PROBLEM, rounds=limits.ALERT_ROUNDS - 1)
    assert await alert_harness.run_rounds() == []
    await alert_harness.run_rounds(DISK_PROBLEM)
    await alert_harness.run_rounds(rounds=limits.ALERT_ROUNDS - 1)
    assert await alert_harness.run_rounds(Diagnosis("disk", "the disk is nearly full: 8 MiB")) == [
        PROBLEM_SUBJECT
    ]
    await alert_harness.run_rounds()
    assert await alert_harness.run_rounds(DISK_PROBLEM) == [
        PROBLEM_SUBJECT,
        RESOLVED_SUBJECT,
        PROBLEM_SUBJECT,
    ]


async def test_a_problem_that_gets_worse_is_announced_each_time_and_has_not_ended(alert_harness):
    for problem in (DISK_PROBLEM, FULL_DISK, DISK_PROBLEM, FULL_DISK):
        await alert_harness.run_rounds(problem)
        alert_harness.restart()
    assert await alert_harness.run_rounds() == [
        *[PROBLEM_SUBJECT, "Problem: the disk is full"] * 2,
        "Resolved: the disk is full",
    ]


async def test_problems_that_take_turns_cause_one_alert(alert_harness):
    for problem in (DISK_PROBLEM, FULL_DISK) * 2 * limits.ALERT_ROUNDS:
        await alert_harness.run_rounds(problem, rounds=1)
    assert alert_harness.received["chat"] == ["Problem: the disk is full"]


async def test_a_full_disk_is_announced_in_the_first_round(alert_harness):
    assert await alert_harness.run_rounds(FULL_DISK, rounds=1) == ["Problem: the disk is full"]


async def test_a_second_problem_of_a_kind_begins_and_ends_by_itself(alert_harness):
    first, second = (Diagnosis("disk", f"the disk of host{number} is nearly full") for number in (1, 2))
    await alert_harness.run_rounds(first)
    await alert_harness.run_rounds(first, second)
    assert await alert_harness.run_rounds(first) == [
        f"Problem: {first.problem}",
        f"Problem: {second.problem}",
        f"Resolved: {second.problem}",
    ]


async def test_a_figure_that_changes_is_no_new_problem(alert_harness):
    for minutes in (1, 2, 3):
        await alert_harness.run_rounds(Diagnosis("clock", f"the clock was set 9 s back {minutes} min ago"))
    assert len(alert_harness.received["chat"]) == 1


async def test_a_certificate_that_expires_is_a_further_problem(monkeypatch):
    expiries = [("soon", Expiry(time.time() + 60, 120)), ("gone", Expiry(time.time() - 60, 120))]
    monkeypatch.setattr("veltrix.app.problems.certificates._expiries", lambda _config: expiries)
    assert [problem.subject async for problem in check_certificates(None)] == [
        "the certificate of soon needs renewal",
        "the certificate of gone needs renewal",
        "the certificate of gone has expired",
    ]


async def test_restart_repeats_no_alert_and_announces_resolution(alert_harness):
    """Covers the file store and the cluster's record store. A check without a result resolves nothing."""
    async with running_platform() as platform:
        ports = platform.service.foundation.ports
        records = RecordStore(
            ports.documents, platform.service.foundation.signer, ports.entropy, KIND, Announced
        )
        for harness in (alert_harness, AlertHarness(AnnouncedRecord(records, ports.clock))):
            await harness.run_rounds(DISK_PROBLEM)
            harness.restart()
            await harness.run_rounds(DISK_PROBLEM)
            harness.restart({ProblemKind.DISK: None})
            assert await harness.run_rounds() == [PROBLEM_SUBJECT]
            harness.restart()
            assert await harness.run_rounds() == [PROBLEM_SUBJECT, RESOLVED_SUBJECT]


async def test_missed_alerts_are_resent_only_to_the_destination_that_failed(alert_harness):
    """The heartbeat pauses only while all destinations fail."""
    await alert_harness.run_rounds(DISK_PROBLEM, rounds=limits.ALERT_ROUNDS - 1)
    alert_harness.failing = {"chat", "mail"}
    alert_harness.heartbeat.reset_mock()
    assert (await alert_harness.run_rounds(DISK_PROBLEM), alert_harness.heartbeat.called) == ([], False)
    alert_harness.failing = {"mail"}
    assert await alert_harness.run_rounds(DISK_PROBLEM) == [PROBLEM_SUBJECT]
    assert alert_harness.heartbeat.called is True
    alert_harness.failing = set()
    await alert_harness.run_rounds()
    assert alert_harness.received == {
        "chat": [PROBLEM_SUBJECT, RESOLVED_SUBJECT],
        "mail": [PROBLEM_SUBJECT, RESOLVED_SUBJECT],
    }


async def test_a_disk_that_cannot_be_written_repeats_no_alert(tmp_path):
    """The process remembers what it could not store."""
    assert await AlertHarness(AnnouncedFile(tmp_path / "missing" / "announced.json")).run_rounds(
        DISK_PROBLEM
    ) == [PROBLEM_SUBJECT]


async def test_same_kind_of_problem_is_announced_per_organizer(alert_harness):
    first, second = (Diagnosis("payments", f"key of {name}: refused") for name in ("acme", "club"))
    await alert_harness.run_rounds(first)
    await alert_harness.run_rounds(first, second)
    assert await alert_harness.run_rounds(second) == [
        "Problem: key of acme",
        "Problem: key of club",
        "Resolved: key of acme",
    ]


async def test_a_check_that_fails_keeps_its_last_result(monkeypatch):
    """An unreadable store does not resolve a problem."""
    monkeypatch.setattr(limits, "PROBLEM_CHECK_INTERVAL_S", 0)
    read = AsyncMock(side_effect=[DISK_PROBLEM, Unavailable("down"), asyncio.CancelledError])

    async def check():
        yield await read()

    monitor = ProblemMonitor({ProblemKind.DISK: check}, list)
    with pytest.raises(asyncio.CancelledError):
        await monitor.run()
    assert monitor.diagnose() == [DISK_PROBLEM]


async def test_delayed_mail_and_failing_accounts_are_problems():
    """Failing webhook endpoints, and accounts without waiting mails, are not problems."""
    failing = account_target("acme"), account_target("idle"), "whe_1"
    queues = (EMAIL, EMAIL), (failing[0], EMAIL), ("whe_1", "webhook")
    deliveries = SimpleNamespace(
        targets=AsyncMock(return_value=[Target(name, TargetState.OPEN) for name in failing]),
        backlog=AsyncMock(return_value=[Backlog(*queue, 1, 1, 1) for queue in queues]),
    )
    subjects = [problem.subject async for problem in check_mail(deliveries, SystemClock())]
    assert subjects == ["mail is delayed", "the mail account of acme fails"]


async def test_held_mails_are_a_problem_until_they_are_released():
    """A restore puts mails on hold.

    Without this problem, the status would say "Mail works" while they wait.
    """
    store = MemoryNotices()
    await enqueue_notices(store, notice(1), notice(2))
    await store.hold(partition=0, upto_seq=9)
    (problem,) = [problem async for problem in check_mail(store, SystemClock())]
    assert problem.problem.startswith("mails are held: 2 ")
    await store.release(send=False)
    assert [problem async for problem in check_mail(store, SystemClock())] == []


def test_secret_url_is_not_revealed_in_validation_errors():
    url = "https://me:SECRET@chat.example.org:8443/a@b/SECRET?auth=SECRET"
    assert SecretUrl().parse(url, Path()).reveal() == url
    for invalid in ("chat.example.org/SECRET", "https://me:SECRET/x", "ftp://example.org/SECRET"):
        with pytest.raises(InvalidSetting, match=r"^is not a valid URL$"):
            SecretUrl().parse(invalid, Path())


@pytest.mark.parametrize(("sent", "subjects"), [(16, []), (19, ["the sending limit is reached"])])
async def test_tickets_behind_the_daily_limit_are_a_problem_but_bulk_mail_is_not(sent, subjects):
    """Of the 20 mails per day, bulk mail stops first and ticket mail stops at 19.

    The last is for urgent mail.
    """
    budget = MailBudget(per_day=20)
    now_ms = SystemClock().now_ms()
    usage = [(now_ms, sent)]
    deliveries = AsyncMock()
    deliveries.over_budget.return_value, deliveries.mail_usage.return_value = 10, (usage, 1)
    deliveries.targets.return_value = deliveries.backlog.return_value = []
    assert [problem.subject async for problem in check_mail(deliveries, SystemClock(), budget)] == subjects
    assert (budget.due_ms(usage, Priority.TICKET, now_ms) > now_ms) == bool(subjects)
    assert budget.due_ms(usage, Priority.URGENT, now_ms) == now_ms
