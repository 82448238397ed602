"""Records regression logs for new versions of the business rules: `make released-rules NAME=2.0.0`.

Many candidate command logs are decided under each version, and those that cover a new "feature" are kept. A
feature is a kind of command combined with a code branch, a refusal, a fact, or a field that differs in an
adjacent version. `rules_replay.py` replays the recordings.
"""

from __future__ import annotations

import argparse
import heapq
import itertools
import re
import sys
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from random import Random
from types import FrameType
from typing import Any, Final

import msgspec

from tests.support.released import rules_sources as sources
from tests.support.released.rules_replay import (
    RECORDINGS,
    RecordedLog,
    Recording,
    Result,
    Step,
    compress,
    continued,
    decide,
    differences,
    new_partition,
    path_of,
    read_recording,
    supplements_of,
)
from tests.support.released.rules_sources import Log
from veltrix import __version__, domain
from veltrix.domain.decider import RULES
from veltrix.domain.limits import BASE_RULES
from veltrix.domain.state import PartitionState
from veltrix.domain.values import replace
from veltrix.lab.simulator.explore import (
    FIRST_DISASTER_SEED,
    FIRST_RESERVED_SEATS_SEED,
    features_of,
    seeds_with,
)
from veltrix.services.processing.batch import Poisoned

API_TESTS: Final = (
    "tests/fast/features/invoices/test_booking_invoices.py",
    "tests/fast/features/series/passes/test_passes.py",
    "tests/fast/features/series/bookings/test_email_sync.py",
    "tests/fast/features/series/bookings/test_course_money.py",
    "tests/fast/features/series/bookings/test_bank_transfer.py",
    "tests/fast/features/invoices/test_invoices.py",
    "tests/fast/formats/wallets/test_passes.py",
    "tests/fast/features/payments/online/test_payer.py",
    "tests/fast/features/payments/online/test_payment_races.py",
    "tests/fast/features/payments/test_refunds.py",
    "tests/fast/features/series/bookings/test_replaced_occurrences.py",
    "tests/fast/features/series/test_rebooking.py",
    "tests/fast/features/series/test_restores.py",
    "tests/fast/features/events/test_days.py",
    "tests/fast/features/events/test_draws.py",
    "tests/fast/features/events/test_join_url.py",
    "tests/fast/features/imports/test_third_party_exports.py",
    "tests/fast/services/notification/test_day_mails.py",
    "tests/fast/services/notification/test_ticket_mails.py",
    "tests/fast/features/door/test_box_office.py",
    "tests/fast/features/events/test_announcements.py",
    "tests/fast/features/rescheduling/test_cancelled_days.py",
    "tests/fast/features/events/test_slots.py",
    "tests/fast/features/imports/test_arrangements.py",
    "tests/fast/features/invitations/test_restricted_events.py",
    "tests/fast/ops/restoring/test_pauses.py",
    "tests/fast/features/payments/bank/test_calendar.py",
    "tests/fast/features/payments/online/books/test_disputes.py",
    "tests/fast/features/payments/test_course_refunds.py",
    "tests/fast/features/registrations/test_questions.py",
    "tests/fast/pages/site/registration/test_seats.py",
    "tests/fast/features/answer_files/test_consent_forms.py",
    "tests/fast/pages/console/people/test_entry_removal.py",
    "tests/fast/pages/console/people/test_offered_prices.py",
    "tests/fast/pages/console/setup/test_rescheduling.py",
    "tests/fast/pages/console/setup/test_translations.py",
    "tests/fast/features/rescheduling/test_rescheduling.py",
    "tests/fast/features/imports/test_places.py",
    "tests/fast/features/payments/online/books/test_reversals.py",
    "tests/fast/features/payments/online/test_account_changes.py",
    "tests/fast/features/registrations/test_entry_time_refunds.py",
    "tests/fast/features/registrations/test_groups_and_donations.py",
    "tests/fast/features/series/bookings/test_held_transfers.py",
    "tests/fast/features/series/passes/test_pass_places.py",
    "tests/fast/features/series/test_former_holder_privacy.py",
    "tests/fast/features/series/test_moved_tickets.py",
    "tests/fast/pages/site/registration/test_late_joiners.py",
    "tests/fast/api/test_comparison.py",
    "tests/fast/pages/console/tickets/test_rooms.py",
    "tests/fast/features/rescheduling/test_postponement.py",
    "tests/fast/features/events/test_rooms.py",
    "tests/fast/features/invoices/test_separate_invoices.py",
    "tests/fast/features/invoices/test_vat_corrections.py",
    "tests/fast/features/privacy/test_news_consents.py",
    "tests/fast/features/registrations/test_naming.py",
    "tests/fast/features/registrations/test_returns.py",
    "tests/fast/features/series/bookings/test_shared_transfer.py",
    "tests/fast/features/series/passes/test_presents.py",
    "tests/fast/features/series/test_moved_holders.py",
    "tests/fast/features/series/test_moves.py",
    "tests/fast/features/events/test_late_limits.py",
    "tests/fast/features/events/test_paused_courses.py",
    "tests/fast/features/rescheduling/test_refunds_after_moves.py",
    "tests/fast/features/invoices/test_postponed_events.py",
    "tests/fast/features/upgrades/test_vat_repair.py",
    "tests/fast/features/registrations/test_donors.py",
    "tests/fast/features/registrations/test_whole_groups.py",
    "tests/fast/features/series/passes/test_breaks.py",
    "tests/fast/features/series/test_changed_dates.py",
    "tests/fast/pages/console/tickets/test_slot_corrections.py",
    "tests/fast/features/imports/test_missing_email.py",
    "tests/fast/features/memberships/test_buying.py",
    "tests/fast/features/memberships/test_ways_in.py",
    "tests/fast/features/payments/online/books/test_disputes_of_moved_tickets.py",
    "tests/fast/features/people/test_consents.py",
    "tests/fast/features/privacy/test_consent_withdrawals.py",
    "tests/fast/features/registrations/test_referrals.py",
    "tests/fast/features/registrations/test_transferred_tickets.py",
    "tests/fast/features/series/test_club_changes.py",
    "tests/fast/features/series/test_entry_deadlines.py",
    "tests/fast/pages/console/door/test_class_list.py",
    "tests/fast/pages/console/event/test_days.py",
    "tests/fast/pages/console/event/test_figures.py",
    "tests/fast/pages/console/people/test_overtaking.py",
)
TESTS: Final = (
    "tests/fast/domain",
    "--ignore=tests/fast/domain/test_machine.py",
    *API_TESTS,
    # Its logs are long, and differ from run to run.
    "--deselect=tests/fast/features/series/test_moved_tickets.py::test_a_crash_at_any_step",
)
"""The arguments of pytest for the tests whose commands are candidates."""

SEEDS_OF_A_KIND: Final = 3
"""The number of simulator runs for each kind of event."""
SIMULATED_RECORDS: Final = 300
"""A recording has at least this many records of simulator runs."""

LONG_LOG_RECORDS: Final = 100
LONG_LOGS: Final = 8
"""Longer logs of tests are random and much alike, so only this many are candidates."""

WALKS: Final = 20
"""The number of random command sequences among the candidates."""
VARIATIONS: Final = 600
"""The number of randomly altered copies of chosen logs that are tried."""
EVENT_VARIATIONS: Final = 1_500
"""The number of copies with altered event settings that are tried."""
UPGRADES: Final = 2
"""How often each short chosen log is tried with an upgrade of the rules at a random point."""
VARIED_LOG_RECORDS: Final = 30
"""Only logs up to this length are altered or upgraded."""
LOG_MAX_RECORDS: Final = 250
"""Candidates are cut off after this many records."""
_DOMAIN: Final = str(Path(domain.__file__).parent)


@dataclass
class Candidate:
    """A decided log. `features` maps what it covers to the number of records that are needed for that."""

    log: Log
    results: list[Result]
    features: dict[Hashable, int]

    def shortened(self, length: int) -> Candidate:
        """Return the candidate with only its first records."""
        features = {feature: needed for feature, needed in self.features.items() if needed <= length}
        return Candidate(
            replace(self.log, records=self.log.records[:length]), self.results[:length], features
        )


def _traced(state: PartitionState, append_ms: int, value: bytes) -> tuple[Result, set[Hashable]]:
    """Decide a record, and return its result with the steps from line to line that the domain took."""
    branches: set[Hashable] = set()

    def on_call(frame: FrameType, event: str, argument: object) -> Callable[..., Any] | None:
        filename, previous = frame.f_code.co_filename, 0
        if not filename.startswith(_DOMAIN):
            return None

        def on_line(frame: FrameType, event: str, argument: object) -> Callable[..., Any]:
            nonlocal previous
            line = -1 if event == "return" else frame.f_lineno
            branches.add((filename, previous, line))
            previous = line
            return on_line

        return on_line

    tracer = sys.gettrace()
    sys.settrace(on_call)
    try:
        return decide(state, append_ms, value), branches
    finally:
        sys.settrace(tracer)


def _results(log: Log) -> Iterator[Result]:
    """Yield the results of a log, up to a record that would be quarantined."""
    state = new_partition(log.partition)
    for append_ms, value in log.records:
        try:
            yield decide(state, append_ms, value)
        except Poisoned:
            return


def measure(log: Log, rules_version: int, max_records: int | None = LOG_MAX_RECORDS) -> Candidate:
    """Decide a log up to a record that would be quarantined, and note what it covers under this version."""
    state = new_partition(log.partition)
    results = list[Result]()
    features: dict[Hashable, int] = {}
    for append_ms, value in log.records[:max_records]:
        is_under_version = state.rules_version == rules_version
        try:
            result, covered = _traced(state, append_ms, value)
        except Poisoned:
            break
        results.append(result)
        if is_under_version:
            decision = result.decision
            covered.add((decision["outcome"], decision["refusal"]))
            for fact in map(msgspec.json.decode, result.facts):
                covered.add((fact["type"], fact["data"].get("reason")))
            for feature in covered:
                features.setdefault((decision["kind"], feature), len(results))
    return Candidate(log, results, features).shortened(len(results))


def measure_with_neighbours(log: Log, rules_version: int) -> Candidate:
    """Measure a log that has no adoptions, and add where the neighbouring versions decide it differently.

    Branches alone miss a comparison of versions that is only a part of an expression.
    """
    candidate = measure(sources.with_adoption(log, rules_version), rules_version)
    for neighbour in RULES.keys() & {rules_version - 1, rules_version + 1}:
        pairs = zip(candidate.results, _results(sources.with_adoption(log, neighbour)), strict=False)
        for length, (own, other) in itertools.islice(enumerate(pairs, 1), 1, None):
            other.decision["rules_version"] = rules_version
            if own == other:
                continue
            for path, _, _ in differences(own, other):
                feature = (own.decision["kind"], neighbour, re.sub(r"\d+", "", path))
                candidate.features.setdefault(feature, length)
            if own.decision != other.decision:
                break  # what follows differs because of this decision
    return candidate


def choose(candidates: Sequence[Candidate], covered: set[Hashable]) -> Iterator[Candidate]:
    """Yield the candidates with the most new features for each record, and add those to `covered`.

    Each one ends with the last record that adds a feature.
    """
    queue = [(-float("inf"), index) for index in range(len(candidates))]
    while queue:
        _, index = heapq.heappop(queue)
        candidate = candidates[index]
        lengths = [length for feature, length in candidate.features.items() if feature not in covered]
        if not lengths:
            continue
        priority = -len(lengths) / max(lengths)
        if queue and priority > queue[0][0]:
            heapq.heappush(queue, (priority, index))
            continue
        covered.update(candidate.features)
        yield candidate.shortened(max(lengths))


def _simulated(rules_version: int) -> list[Candidate]:
    """Return the logs of several simulator runs under a rules version."""
    first_seed = 100 * rules_version
    kinds: list[Iterable[int]] = [
        (seed for seed in seeds_with({"holders"}, first_seed) if "conference" not in features_of(seed)),
        seeds_with({"invoices", "bookings", "cards"}, first_seed),
        seeds_with({"courses", "rebookings"}, FIRST_DISASTER_SEED),
        seeds_with({"slots", "spots", "draws"}, FIRST_RESERVED_SEATS_SEED),
    ]
    seeds = [seed for kind in kinds for seed in itertools.islice(kind, SEEDS_OF_A_KIND)]
    logs = [log for seed in seeds for log in sources.simulated_logs(rules_version, seed)]
    return [measure(log, rules_version) for log in logs]


def _simulated_sample(simulated: list[Candidate], covered: set[Hashable]) -> Iterator[Candidate]:
    """Take whole simulator logs out of the list, those with the most new features first."""
    records = 0
    while simulated and records < SIMULATED_RECORDS:
        simulated.sort(key=lambda candidate: len(candidate.features.keys() - covered))
        candidate = simulated.pop()
        covered.update(candidate.features)
        records += len(candidate.results)
        yield candidate


def _other_logs(rules_version: int, test_logs: Sequence[Log], random: Random) -> list[Log]:
    """Return the distinct logs of tests and random walks, without adoptions."""
    short_logs = [log for log in test_logs if len(log.records) <= LONG_LOG_RECORDS]
    long_logs = [log for log in test_logs if len(log.records) > LONG_LOG_RECORDS]
    long_logs = random.sample(long_logs, min(LONG_LOGS, len(long_logs)))
    walks = [sources.random_walk(rules_version, seed) for seed in range(WALKS)]
    logs = map(sources.without_adoptions, (*short_logs, *long_logs, *walks))
    return list({log.records: log for log in logs if log.records}.values())


def record(rules_version: int, release: str, test_logs: Sequence[Log]) -> Recording:
    """Choose the logs for a rules version."""
    random = Random(rules_version)
    covered = set[Hashable]()
    simulated = _simulated(rules_version)
    chosen = list(_simulated_sample(simulated, covered))
    for log in (sources.unusual_records(rules_version), *sources.logs_at_limits(rules_version)):
        chosen.append(measure(sources.with_adoption(log, rules_version), rules_version, max_records=None))
        covered.update(chosen[-1].features)
    for log in sources.rare_logs(rules_version):
        chosen.append(measure(log, rules_version, max_records=None))
        covered.update(chosen[-1].features)
    logs = _other_logs(rules_version, test_logs, random)
    chosen += choose([*simulated, *(measure_with_neighbours(log, rules_version) for log in logs)], covered)
    originals = [sources.without_adoptions(candidate.log) for candidate in chosen]
    originals = [log for log in originals if 2 < len(log.records) <= VARIED_LOG_RECORDS]
    variations = [sources.variation(random.choice(originals), random) for _ in range(VARIATIONS)]
    variations += itertools.islice(sources.event_variations(originals, random), EVENT_VARIATIONS)
    chosen += choose([measure_with_neighbours(log, rules_version) for log in variations], covered)
    upgrades = [_upgraded(log, rules_version, random) for log in originals for _ in range(UPGRADES)]
    chosen += choose([measure(log, rules_version) for log in upgrades], covered)
    return Recording(rules_version, release, [*map(_recorded, chosen), *after_sealed_history(rules_version)])


def after_sealed_history(rules_version: int) -> Iterator[RecordedLog]:
    """Decide the previous recording's logs that begin with sealed history, which no rules can write again."""
    for log in read_recording(path_of(rules_version - 1)).logs:
        sealed_records = sum(step.result.decision["rules_version"] < BASE_RULES for step in log.steps)
        if sealed_records > 1:
            yield continued(log, sealed_records, rules_version)


def _upgraded(log: Log, rules_version: int, random: Random) -> Log:
    """Return a log that starts under the base version and upgrades at a random offset."""
    offset = random.randrange(2, len(log.records))
    upgraded = sources.with_adoption(sources.with_adoption(log, rules_version, offset), BASE_RULES)
    return replace(upgraded, source=f"upgrade in {log.source}")


def _recorded(candidate: Candidate) -> RecordedLog:
    pairs = zip(candidate.log.records, candidate.results, strict=True)
    steps = [Step(append_ms, value.decode("latin-1"), result) for (append_ms, value), result in pairs]
    return RecordedLog(candidate.log.source, candidate.log.partition, steps)


def recorded_log(log: Log) -> RecordedLog:
    """Decide a log, up to a record that would be quarantined."""
    results = list(_results(log))
    return _recorded(Candidate(log, results, {}).shortened(len(results)))


def write_supplement(path: Path, release: str) -> None:
    """Add the rare logs that a recording lacks."""
    if release != __version__:
        raise SystemExit(f"Only {release} can add to its recording: run this in a checkout of it.")
    recording = read_recording(path)
    version = recording.rules_version
    known = {log.source for log in recording.logs}
    logs = [log for log in sources.rare_logs(version) if log.source not in known]
    if not logs:
        raise SystemExit(f"{path.name} has every scenario.")
    decided = [recorded_log(log) for log in logs]
    folder = path.with_name(f"supplement-{len(supplements_of(path)) + 1}")
    folder.mkdir(exist_ok=True)
    (folder / path.name).write_bytes(compress(Recording(version, release, decided)))


def main(arguments: Sequence[str], folder: Path = RECORDINGS) -> None:
    """Write the recordings that are asked for; never overwrite one."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("release", help="the release that makes the decisions, such as 2.0.0")
    parser.add_argument("versions", nargs="*", type=int, help="default: all that have no recording")
    parser.add_argument("--supplement", type=int, metavar="VERSION", help="add new rare logs to a recording")
    options = parser.parse_args(arguments)
    if options.supplement:
        write_supplement(path_of(options.supplement, folder), options.release)
        return
    versions = options.versions or [version for version in RULES if not path_of(version, folder).exists()]
    for version in versions:
        if version not in RULES:
            raise SystemExit(f"There is no rules version {version}.")
        if path_of(version, folder).exists():
            raise SystemExit(f"Rules version {version} is released, and its recording never changes.")
    if not versions:
        sys.stdout.write("Every rules version has its recording.\n")
        return
    test_logs = sources.logs_of_tests(TESTS)
    folder.mkdir(exist_ok=True)
    for version in versions:
        recording = record(version, options.release, test_logs)
        path = path_of(version, folder)
        content = compress(recording)
        path.write_bytes(content)
        records = sum(len(log.steps) for log in recording.logs)
        sys.stdout.write(f"{path.name}: {records:,} records, {len(content):,} bytes\n")


if __name__ == "__main__":
    main(sys.argv[1:])
