"""What is wrong with a running process, in words for operators.

`/readyz`, `veltrix top` and `veltrix doctor` show the same sentences. They name the cause and what to do, so
that nobody needs to know the code.

Explain each new check of `/readyz` here, or yield a `Diagnosis` from a service's `diagnose`, and add a case
to `tests/fast/observability/test_failures.py`. A problem that takes a query or a file to find needs a
`ProblemKind`, a check in `app/problems`, and a case in `tests/system/app/test_problems.py` instead.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise
from typing import Final

import msgspec

from veltrix.observability.masking import mask_text

DIAGNOSES_SHOWN: Final = 20


class Diagnosis(msgspec.Struct, frozen=True):
    """A current problem and its remedy. `check` is its machine-readable name."""

    check: str
    problem: str
    remedy: str = ""

    @property
    def subject(self) -> str:
        """The problem without its details, which follow a colon."""
        return self.problem.partition(": ")[0]

    @property
    def sentence(self) -> str:
        """The problem and its remedy as one sentence, for the log."""
        return f"{self.problem}; {self.remedy}" if self.remedy else self.problem


OPTIONAL_CHECKS: Final = frozenset({"reply_slot_held"})
"""Checks that a process can work without. If they made it unready, a load balancer would remove every process
at once, although all of them serve requests."""

CHECK_EXPLANATIONS: Final[Mapping[str, tuple[str, str]]] = {
    "started": ("the process is still starting", "read its log if this takes longer than a minute"),
    "not_stopping": ("the process is stopping", "wait until it has ended"),
    "keys_reserved": (
        "no encryption keys are left, because the vault cannot be used: requests get 503",
        "repair the vault's database, or the disk that holds vault.db",
    ),
    "partitions_sound": (
        "partitions must not be decided until they are repaired",
        "do what partition_stopped, partition_halted or terms_behind says in the log",
    ),
    "commands_accepted": (
        "commands cannot be appended to the log: requests get 503",
        "repair Kafka, or on one machine the disk",
    ),
    "reply_slot_held": (
        "no partition for replies is free: answers are read from the ledger, and come later",
        "check etcd and Kafka; raise kafka.reply_partitions if more registration processes run",
    ),
    "ledger_answers": (
        "PostgreSQL does not answer",
        "check that it has a primary (patronictl list); promoting a standby takes up to 30 s",
    ),
    "log_answers": ("Kafka does not answer", "start its brokers: two of three must run"),
    "lease_held": (
        "etcd does not answer: nobody can take over partitions, and settings cannot change",
        "start its members: two of three must run",
    ),
    "campaigning": ("the process has given up partitions", "read its log, then restart it"),
    "running": ("a task of the service has ended", "read its log, then restart it"),
}
"""What it means that a check of `/readyz` fails, and the remedy."""


def is_ready(checks: Mapping[str, bool]) -> bool:
    """Whether a process with these checks is ready."""
    return all(passes for name, passes in checks.items() if name not in OPTIONAL_CHECKS)


def collect_diagnoses(
    checks: Mapping[str, bool], known_diagnoses: Iterable[Diagnosis] = ()
) -> list[Diagnosis]:
    """Return the given diagnoses, followed by one for each failing check that they do not explain.

    The list is truncated, and masked like log lines.
    """
    diagnoses = list(dict.fromkeys(known_diagnoses))
    explained = {diagnosis.check for diagnosis in diagnoses}
    for name, passes in checks.items():
        if not passes and name not in explained:
            diagnoses.append(
                Diagnosis(name, *CHECK_EXPLANATIONS.get(name, (f"the check {name} fails", "read its log")))
            )
    return [
        Diagnosis(diagnosis.check, mask_text(diagnosis.problem), diagnosis.remedy)
        for diagnosis in diagnoses[:DIAGNOSES_SHOWN]
    ]


def diagnosis_from_error(check: str, what: str, error: str, remedy: str = "") -> Diagnosis:
    """Build a diagnosis from an adapter's error message, prefixed with `what` (the part that fails).

    If the message includes a remedy, as a second sentence or after its last semicolon, it replaces `remedy`.
    """
    problem, _, error_remedy = error.partition(". ") if ". " in error else error.rpartition("; ")
    if problem and error_remedy:
        return Diagnosis(
            check, f"{what}: {problem}", (error_remedy[0].lower() + error_remedy[1:]).rstrip(".")
        )
    return Diagnosis(check, f"{what}: {error}", remedy)


def by_partition(check: str, problems: Mapping[int, str], what: str, remedy: str = "") -> list[Diagnosis]:
    """Return one diagnosis per distinct problem, listing its partitions. `what` names the part that fails."""
    partitions_by_problem: dict[str, list[int]] = {}
    for partition, problem in sorted(problems.items()):
        partitions_by_problem.setdefault(problem, []).append(partition)
    return [
        diagnosis_from_error(check, f"{format_partitions(numbers)}: {what}", problem, remedy)
        for problem, numbers in partitions_by_problem.items()
    ]


def format_partitions(numbers: Sequence[int]) -> str:
    """Format sorted partition numbers, such as "partition 3" or "partitions 0 to 4, 7"."""
    runs: list[list[int]] = [[numbers[0]]]
    for before, number in pairwise(numbers):
        if number == before + 1:
            runs[-1].append(number)
        else:
            runs.append([number])
    ranges = ", ".join(f"{run[0]} to {run[-1]}" if len(run) > 1 else str(run[0]) for run in runs)
    return f"partition{'s' if len(numbers) > 1 else ''} {ranges}"
