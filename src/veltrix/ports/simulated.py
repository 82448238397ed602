"""Hooks for the simulator in production code: `buggify` and `sometimes`. In production they do nothing.

`buggify(site)` asks whether to inject a fault that the contract allows, such as a delay or a small batch.
`sometimes(mark)` records that a rare path was taken, so that a sweep can list those it never reached. Both
cost a call and a comparison.

Each name begins with the component that contains the hook. In the order in which a request passes them:

- `directory` is the cache of events, and `reserve` the stock of unused encryption keys.
- `desk` is the command gateway, which appends a command to the log and waits for its decision.
- `processor` decides commands, and commits the resulting facts to the ledger (the database). A processor is
  "fenced" when another one has taken over its partition of the log.
- `relay` publishes the facts, from memory ("at hand") or from the ledger.
- `planner` turns facts into notices (mails and webhooks). A "hint" is a publication that wakes the planner.
- `fanout` creates notices for all of an event's people, and `dispatcher` claims notices and sends them.

The `ticker` submits the commands that are due at a certain time.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

INJECTED_DELAY_S: Final = 0.3
"""The delay of sites that delay something."""

SITES: Final[dict[str, str]] = {
    "processor.short_batch": "a batch of one record",
    "processor.late_commit": "a delay between deciding and committing",
    "processor.forget": "a working copy that is thrown away after the batch",
    "relay.tiny_buffer": "facts that are not kept at hand until they are published",
    "relay.tiny_page": "facts that are read from the ledger one at a time",
    "relay.mark_late": "a position that is not marked yet",
    "ticker.early": "a round right after another one",
    "planner.short_run": "facts that are planned one at a time",
    "planner.drop_hint": "facts whose hint is not heard",
    "dispatcher.claim_one": "one notice claimed at a time",
    "dispatcher.short_lease": "a claim that ends early",
    "dispatcher.late_answer": "a claim that is heard of late",
    "fanout.tiny_page": "a fan-out by pages of two",
    "desk.give_up": "a request that hardly waits for its decision",
    "desk.no_reply": "a reply that is not heard",
    "directory.forget": "an event that is read anew",
    "reserve.tiny_block": "keys that are reserved a few at a time",
    "provider.busy": "a payment provider that takes no more requests for now",
    "provider.lost": "a payment provider that fails after the work is done",
}
"""The fault injection sites, each with a description of its fault."""

MARKS: Final[dict[str, str]] = {
    "processing.fenced": "an owner was fenced",
    "processing.kept_grant": "an owner whose engines were away kept its partition and began again",
    "processor.commit_unknown": "a commit's outcome was unknown",
    "processor.continued": "promotions were left to a continuation",
    "processor.log_behind": "the log showed less than the ledger had decided",
    "relay.from_ledger": "facts were published that were not at hand any more",
    "relay.erased": "an erased person's keys were destroyed",
    "planner.gap": "facts were missing between two hints",
    "planner.fenced": "two planners met at one inbox",
    "planner.takes_up": "a planner went on where another one had stopped",
    "planner.erased": "an erased person's notices were suppressed",
    "dispatcher.lease_over": "a channel did not answer before the claim ended",
    "fanout.paged": "a fan-out took more than one page",
    "desk.outcome_told": "an append's outcome was unknown, and the reply told it",
    "desk.key_reused": "a key came with another body",
    "desk.read_back": "a decision was read from the ledger because its reply was missing",
}
"""Every mark, and what it means."""

_buggify: Callable[[str], bool] | None = None
_sometimes: Callable[[str], None] | None = None


def buggify(site: str) -> bool:
    """Return whether to inject a fault at this site; always False outside a simulation."""
    return _buggify is not None and _buggify(site)


def sometimes(mark: str) -> None:
    """Record that this path was taken."""
    if _sometimes is not None:
        _sometimes(mark)


def install(should_inject: Callable[[str], bool] | None, record_mark: Callable[[str], None] | None) -> None:
    """Install the simulator's hooks; pass None to restore production behaviour."""
    global _buggify, _sometimes
    _buggify, _sometimes = should_inject, record_mark
