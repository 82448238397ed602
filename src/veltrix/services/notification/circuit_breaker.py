"""Circuit breakers and concurrency limits for delivery targets (webhook endpoints and mail servers).

Before the dispatcher claims notices (queued mails and webhooks) for sending, it asks how many each target may
get. Afterwards it reports each attempt. A slow endpoint thus gets fewer requests at once, and repeated
failures open its breaker, which pauses deliveries. `retry.py` decides when.

Several processes share the stored breaker state, `Target`. Each change is therefore kept as a function until
it is written: if another process wrote first, the function is applied again to the newer state.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from cachetools import LRUCache

from veltrix.domain import limits
from veltrix.domain.circuit_breakers import Target, TargetState, abandon_probe
from veltrix.domain.values import replace
from veltrix.observability.logging import get_logger
from veltrix.ports.notification.admin_actions import ActionExecutor
from veltrix.ports.notification.channel import Attempt
from veltrix.ports.notification.notices import (
    TRANSPORT,
    ConcurrencyLimit,
    ConcurrencyLimits,
    Deliveries,
    Notice,
    account_target,
)
from veltrix.ports.notification.settings import Endpoint, OnUnknown
from veltrix.ports.system import Clock
from veltrix.services.notification.retry import TargetChange, target_change

_log = get_logger("notification")

_LATENCIES_MAX: Final = 10_000
_FAST_ENDPOINT_S: Final = 0.05
_FAST_RELAY_S: Final = 0.25
_LATEST_WEIGHT: Final = 0.3  # weight of the latest attempt in the moving average of the latency
_MAIL_ACCOUNT_IN_FLIGHT: Final = 8
_SLOW_TARGET_S: Final = 1.0
_TARGETS_FRESH_S: Final = 1.0


@dataclass(slots=True)
class CircuitBreakers:
    """The breakers, rate limits and concurrency limits of all targets."""

    deliveries: Deliveries
    action_executor: ActionExecutor
    clock: Clock
    mail_rate_per_s: float = 0.0
    """The rate limit of each relay, which is a mail server of the deployment itself; 0 for no limit."""
    webhook_rate_per_s: float = 0.0
    """The rate limit of endpoints that set none of their own; 0 for no limit."""
    hold_unknown_mails: bool = False
    """Whether a mail whose claim expired waits for an operator, because it may have been sent."""
    _stored: dict[str, Target] = field(default_factory=dict)
    """The targets as last read or written, by name."""
    _targets: dict[str, Target] = field(default_factory=dict)
    """The targets of `_stored` with the unwritten `_changes` applied, by name."""
    _changes: dict[str, list[TargetChange]] = field(default_factory=dict)
    _latency_s: LRUCache[str, float] = field(default_factory=lambda: LRUCache(_LATENCIES_MAX))
    """The moving average of each target's latency."""
    _refreshed_s: float = -_TARGETS_FRESH_S
    """The monotonic time of the last refresh. The default makes the targets stale at startup."""

    @property
    def changed(self) -> bool:
        """Whether there are changes that are not written yet."""
        return bool(self._changes)

    @property
    def stale(self) -> bool:
        """Whether the targets should be read again."""
        return self.clock.monotonic_s() - self._refreshed_s >= _TARGETS_FRESH_S

    async def refresh(self) -> None:
        """Read the targets from the store."""
        now_s = self.clock.monotonic_s()
        self._stored = {target.name: target for target in await self.deliveries.targets()}
        targets = dict(self._stored)
        for name, changes in self._changes.items():  # recorded here and not written yet
            targets[name] = _apply_changes(targets.get(name, Target(name)), changes)
        self._targets, self._refreshed_s = targets, now_s

    def states(self) -> dict[TargetState, int]:
        """Count the targets by breaker state. `TRANSPORT` is no real target; see `announce_transport`."""
        counts = dict.fromkeys(TargetState, 0)
        for target in self._targets.values():
            if target.name != TRANSPORT:
                counts[target.state] += 1
        return counts

    def concurrency_limits(
        self,
        relay_capacity: Mapping[str, int],
        webhook_capacity: int,
        in_flight: Mapping[str, int],
        endpoints: Mapping[str, Endpoint],
    ) -> ConcurrencyLimits:
        """Return the limits for the next claim, given the free capacity of each mail relay and of all
        webhooks together.
        """
        rate_per_s = self.mail_rate_per_s
        by_target = {
            channel: ConcurrencyLimit(capacity, rate_per_s, _burst(rate_per_s), self.hold_unknown_mails)
            for channel, capacity in relay_capacity.items()
        }
        default = ConcurrencyLimit(
            min(webhook_capacity, limits.WEBHOOKS_PER_ENDPOINT),
            self.webhook_rate_per_s,
            _burst(self.webhook_rate_per_s),
        )
        for name in endpoints.keys() | in_flight.keys() | self._latency_s.keys():
            if name in relay_capacity:
                continue
            endpoint = endpoints.get(name)
            rate_per_s = (endpoint.rate_per_s if endpoint is not None else 0.0) or self.webhook_rate_per_s
            hold_unknown = endpoint is not None and endpoint.on_unknown is OnUnknown.HOLD
            available = min(webhook_capacity, self._endpoint_max(name) - in_flight.get(name, 0))
            limit = ConcurrencyLimit(max(0, available), rate_per_s, _burst(rate_per_s), hold_unknown)
            if limit != default:
                by_target[name] = limit
        return ConcurrencyLimits(default, by_target)

    def _endpoint_max(self, name: str) -> int:
        """How many notices may be in flight to an endpoint: the faster it answers, the more."""
        # Organizers' own mail accounts share this name prefix, and have a fixed limit.
        if name.startswith(account_target("")):
            return _MAIL_ACCOUNT_IN_FLIGHT
        latency_s = self._latency_s.get(name)
        if latency_s is None:
            return limits.WEBHOOKS_PER_ENDPOINT
        if latency_s >= _SLOW_TARGET_S:
            return limits.WEBHOOKS_PER_SLOW_ENDPOINT
        limit = limits.WEBHOOKS_PER_ENDPOINT_MAX
        if latency_s > _FAST_ENDPOINT_S:
            # Twice the latency halves the limit.
            limit = round(limit * _FAST_ENDPOINT_S / latency_s)
        return max(limits.WEBHOOKS_PER_ENDPOINT, limit)

    def is_fast(self, relay: str) -> bool:
        """Whether a relay takes mails quickly, including the wait for a connection."""
        return self._latency_s.get(relay, math.inf) <= _FAST_RELAY_S

    def record(self, notice: Notice, attempt: Attempt, seconds: float) -> None:
        """Update a target's latency and breaker state after an attempt."""
        name = notice.target
        now_ms = self.clock.now_ms()
        if attempt.code is not None:  # the target answered with a status code
            self._record_latency(name, seconds)
        self._change(name, target_change(notice, attempt, now_ms))

    def record_untried(self, notice: Notice) -> None:
        """Record that a claim ended without an attempt.

        If the claim was a probe (the trial delivery through an open breaker), another probe is allowed.
        """
        self._change(notice.target, abandon_probe)

    async def flush(self) -> None:
        """Store the pending changes. After a storage error, they are kept for the next call."""
        for name in list(self._changes):
            changes = self._changes[name]
            while True:
                change_count = len(changes)
                # This copy has the changes already; the stored one does not.
                current = self._targets.get(name, Target(name))
                if await self.action_executor.change_target(current):
                    break
                # Another process wrote first, so apply the changes to its version.
                reloaded = await self.deliveries.targets([name])
                self._stored[name] = reloaded[0] if reloaded else Target(name)
                self._targets[name] = _apply_changes(self._stored[name], changes)
            _log_change(self._stored.get(name, Target(name)), current)
            self._stored[name] = written = replace(current, version=current.version + 1)
            del changes[:change_count]  # attempts that ended during the write are written next time
            self._targets[name] = _apply_changes(written, changes)
            if not changes:
                del self._changes[name]

    def _change(self, name: str, change: TargetChange) -> None:
        current = self._targets.get(name, Target(name))
        after = change(current)
        if after is current:
            return
        self._targets[name] = after
        self._changes.setdefault(name, []).append(change)

    def _record_latency(self, name: str, seconds: float) -> None:
        average_s = self._latency_s.get(name, seconds)
        self._latency_s[name] = average_s + _LATEST_WEIGHT * (seconds - average_s)


async def announce_transport(deliveries: Deliveries, action_executor: ActionExecutor, channel: str) -> None:
    """Tell the other services, whose settings may differ, whether mails are sent or written to files.

    The table of targets serves as shared storage: the channel's name goes into the free-text field `why` of a
    reserved row, `TRANSPORT`.
    """
    stored = next(iter(await deliveries.targets([TRANSPORT])), Target(TRANSPORT))
    if stored.why != channel:
        await action_executor.change_target(replace(stored, why=channel))


def _apply_changes(target: Target, changes: list[TargetChange]) -> Target:
    for change in changes:
        target = change(target)
    return target


def _log_change(before: Target, after: Target) -> None:
    """Log that a target is paused or works again, and why. Only the process that wrote the change does so."""
    if before.state is after.state:
        return
    if after.state is TargetState.CLOSED:
        _log.info("breaker_closed", target=after.name)
    elif after.state is TargetState.DISABLED:
        _log.warning("endpoint_disabled", target=after.name, detail=after.why)
    elif before.state is TargetState.CLOSED:
        _log.warning("breaker_opened", target=after.name, detail=after.why)
    else:
        _log.debug("probe_failed", target=after.name, detail=after.why)


def _burst(rate_per_s: float) -> int:
    """Return the burst size: the number of notices that the rate allows per second."""
    return max(1, round(rate_per_s))
