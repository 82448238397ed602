"""Reports stalled background work, failed refunds and refused payment webhooks for `veltrix doctor`.

`examine_*` functions read the data, and `judge_*` functions turn it into check results.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import Final

from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.config import Config
from veltrix.domain.credentials import Signer
from veltrix.features.payments.online.unresolved_refunds import unresolved_refunds
from veltrix.features.payments.online.webhook_monitor import organizers_with_refused_webhooks
from veltrix.foundation.jobs.stalls import Stall, Stalls
from veltrix.ops.findings import CheckResult, failed, ok, skipped, warning
from veltrix.ops.stores import documents, links_signer, store_remedy
from veltrix.ports.documents import Document, Documents
from veltrix.ports.errors import PortError
from veltrix.ports.system import Clock

_DOCTOR_ITEMS_SHOWN: Final = 5  # in one line


async def examine_open_work(config: Config) -> list[CheckResult]:
    try:
        async with documents(config) as store:
            return await examine_documents(store, links_signer(config), SystemClock())
    except PortError as error:
        return [skipped("payments and jobs", str(error), store_remedy(config))]


async def examine_documents(store: Documents, signer: Signer, clock: Clock) -> list[CheckResult]:
    now_ms = clock.now_ms()
    results = [
        *judge_stalls(await Stalls(store, signer, SystemEntropy(), clock).of_all_organizers(), now_ms),
        *judge_refunds(await unresolved_refunds(store, now_ms)),
        *judge_webhooks(await organizers_with_refused_webhooks(store, now_ms)),
    ]
    return results or [ok("payments and jobs", "nothing is stalled, and no failed refund is unresolved")]


def judge_stalls(stalls: Sequence[Stall], now_ms: int) -> list[CheckResult]:
    """Return one result per organizer and kind of work. `stalls` must be sorted oldest first."""
    groups = defaultdict[tuple[str, str], list[Stall]](list)
    for stall in stalls:
        groups[stall.organizer, stall.kind.value].append(stall)
    return [
        failed(
            f"stalled work of {organizer}",
            f"{kind}, for up to {(now_ms - group[0].since_ms) // 60_000} min: "
            + _format_names([f"{stall.id} ({stall.problem})" for stall in group]),
            "search registration's log for the id, and repair the cause; the work then continues",
        )
        for (organizer, kind), group in groups.items()
    ]


def judge_refunds(refunds: Sequence[Document]) -> list[CheckResult]:
    groups = defaultdict[str, list[str]](list)
    for refund in refunds:
        groups[refund.organizer].append(f"{refund.id} of {refund.event}")
    return [
        warning(
            f"failed refunds of {organizer}",
            f"{len(names)} unresolved: {_format_names(names)}",
            "ask the organizer to resolve them under “Needs you”; refund_failed in the log has the reasons",
        )
        for organizer, names in groups.items()
    ]


def judge_webhooks(organizers: Sequence[str]) -> list[CheckResult]:
    return [
        warning(
            f"refused webhooks of {organizer}",
            "webhooks about payments were refused in the last minutes, so tickets are confirmed late",
            "ask the organizer to enter the webhook's signing secret again on Organization → Payment",
        )
        for organizer in organizers
    ]


def _format_names(names: Sequence[str]) -> str:
    omitted = len(names) - _DOCTOR_ITEMS_SHOWN
    return ", ".join(names[:_DOCTOR_ITEMS_SHOWN]) + (f", and {omitted} more" if omitted > 0 else "")
