"""Replays a command log under an earlier version of the business rules and under version 11 (`BASE_RULES`),
and compares the results.

Prices and payments are removed first, because version 11 accounts for money differently. A log switches
versions with an `adopt_rules` command. A record is quarantined if deciding it raises an error.
"""

from __future__ import annotations

import re

from tests.support.released.rules_replay import Result, decide, differences, path_of, read_recording
from tests.support.released.rules_sources import Log
from veltrix.domain.limits import BASE_RULES
from veltrix.domain.state import PartitionState
from veltrix.services.processing.batch import Poisoned

_PRICE = re.compile(rb'("price_minor":)\d+')
_CHOSEN_PRICES = re.compile(rb',"prices":\[[^]]*\]')
_ABOUT_MONEY = re.compile(
    rb'"kind":"(\w+_(payment|refund|invoice|money|occurrence|account))"|"order":"|"invoiced":'
)
_CHANGED_ON_PURPOSE = (".ended_before_transfer", ".renewed", ".invoice_wish")
"""Fields that may differ: data hidden from a new holder, links revoked by a correction, and invoice
requests.
"""


def recorded_logs(rules_version: int) -> list[Log]:
    """Return the logs of a version's recording, without their results."""
    return [
        Log(
            log.source,
            log.partition,
            tuple((step.append_ms, step.record.encode("latin-1")) for step in log.steps),
        )
        for log in read_recording(path_of(rules_version)).logs
    ]


def compare(log: Log, earlier_version: int, start: int = 0) -> int:
    """Assert equal results from offset `start` on, and return how many records were compared.

    The records before `start` are decided by the versions that the log adopts; later adoptions are left out.
    The comparison ends at a record that both versions quarantine.
    """
    states = {version: PartitionState(log.partition) for version in (earlier_version, BASE_RULES)}
    compared = 0
    for offset, (append_ms, value) in enumerate(_without_money(log)):
        if offset < start:
            for state in states.values():
                decide(state, append_ms, value)
            continue
        if b'"kind":"adopt_rules"' in value:
            continue
        earlier, current = (_result(state, version, append_ms, value) for version, state in states.items())
        if earlier is None and current is None:
            break
        where = f"Log {log.source!r}, offset {offset}: {value[:1_500]!r}"
        assert earlier is not None and current is not None, f"Only one version quarantines. {where}"
        if earlier != current:
            changed = list(differences(earlier, current))
            unexpected = [change for change in changed if not change[0].endswith(_CHANGED_ON_PURPOSE)]
            assert changed, f"The facts have the same values, but other bytes. {where}"
            assert not unexpected, f"{unexpected}\n{where}"
        compared += 1
    return compared


def _without_money(log: Log) -> list[tuple[int, bytes]]:
    """Return the records with all prices at zero, and without those about payments and invoices."""
    return [
        (append_ms, _CHOSEN_PRICES.sub(b"", _PRICE.sub(rb"\g<1>0", value)))
        for append_ms, value in log.records
        if not _ABOUT_MONEY.search(value)
    ]


def _result(state: PartitionState, version: int, append_ms: int, value: bytes) -> Result | None:
    """Return the result under this version, without the version's number; None for a quarantine."""
    state.rules_version = version
    try:
        result = decide(state, append_ms, value)
    except Poisoned:
        return None
    del result.decision["rules_version"]
    return result
