"""Deliberate bugs (mutants) that lose or duplicate notifications. The simulator must detect each one.

The planner turns facts into notices (queued messages), and stores its position in the "inbox". The dispatcher
claims notices under a lease and sends them. A mutant has a name, the invariant it breaks, source patches, and
a pattern for the expected error (`complaint`). A patch is (module, old text, new text). `faults` are the
failures to inject, in whose names the relay is the mail server. `seeds` limits the number of runs, and a
`rare` bug needs more runs than the test suite can afford.
"""

from tests.support.simulator.mutants.planting import Mutant, Patch

_DISPATCHER = "veltrix.services.notification.dispatcher"
_PLANNER = "veltrix.services.notification.planner"
_NOTICES = "veltrix.adapters.memory.notices"
_ROWS = "veltrix.adapters.memory.notice_rows"
_CLOCK = "veltrix.services.notification.shared_clock"
_SKIP_POSITION_CHECK = Patch(
    _NOTICES,
    '        if position != after_seq:\n            raise Fenced(f"the inbox of partition',
    '        if False:\n            raise Fenced(f"the inbox of partition',
)
"""Lets a planner store notices even if another planner has advanced the inbox's position meanwhile."""

MUTANTS = (
    Mutant(
        "mark sent before sending",
        "a notice that is accepted was delivered",
        (
            Patch(
                _DISPATCHER,
                "            attempt = await message.send()\n",
                "            await self.notices.finish(\n"
                '                [result_without_attempt(claimed, NoticeStatus.ACCEPTED, "", '
                "self.clock.now_ms())])\n"
                "            attempt = await message.send()\n",
            ),
        ),
        complaint="is accepted and never arrived",
        faults=("relay_4xx",),
    ),
    Mutant(
        # The dispatcher counts its lease from the late response to its claim, and so overruns the lease.
        "lease deadline from the answer's time",
        "who has claimed a notice stops before another one may claim it",
        (
            Patch(_DISPATCHER, "        claimed_s = self.clock.monotonic_s()\n", ""),
            Patch(
                _DISPATCHER,
                "        claimed = await self.notices.claim(now_ms, limit, round(lease_s * 1000), "
                "concurrency_limits)\n"
                '        if buggify("dispatcher.late_answer"):\n'
                "            await asyncio.sleep(INJECTED_DELAY_S)\n",
                "        claimed = await self.notices.claim(now_ms, limit, round(lease_s * 1000), "
                "concurrency_limits)\n"
                '        if buggify("dispatcher.late_answer"):\n'
                "            await asyncio.sleep(INJECTED_DELAY_S)\n"
                "        claimed_s = self.clock.monotonic_s()\n",
            ),
        ),
        rare=True,
        complaint="sent by a claim that was over",
        faults=("relay_slow",),
    ),
    Mutant(
        # A dispatcher whose clock is ahead takes over a notice that another one is still sending.
        "leases by each machine's own clock",
        "nobody takes a notice as lost from whoever has it in hand",
        (
            Patch(
                _CLOCK,
                "            self._offset_ms = offset_ms\n",
                "            self._offset_ms = self.local_clock.now_ms() - self._monotonic_ms()\n",
            ),
        ),
        seeds=200,
        rare=True,
        complaint="was taken as lost",
        faults=("clock_offset", "relay_slow"),
    ),
    Mutant(
        # The planner continues after missing facts, which therefore never get their notices.
        "gap in facts ignored",
        "one notice of every fact",
        (
            Patch(_PLANNER, "            if seq > after_seq + len(batch) + 1:\n", "            if False:\n"),
            Patch(
                _PLANNER,
                "            if seq == after_seq + len(batch) + 1:\n                batch.append(fact)\n",
                "            if seq > after_seq + len(batch):\n                batch.append(fact)\n",
            ),
            Patch(
                _PLANNER,
                "        after_seq = part[0].seq - 1\n",
                "        after_seq = self.positions.get(partition, part[0].seq - 1)\n",
            ),
        ),
        complaint=": 0 notices for",
        faults=("loss", "reorder"),
    ),
    Mutant(
        "inbox without compare-and-swap",
        "the inbox only moves on",
        (_SKIP_POSITION_CHECK,),
        rare=True,
        complaint="the inbox went back",
    ),
    Mutant(
        "notices recorded twice",
        "one notice a fact, recipient and channel",
        (
            _SKIP_POSITION_CHECK,
            Patch(
                _ROWS,
                "        if notice.id in self._entries or key in self._keys:\n            return\n",
                "",
            ),
        ),
        complaint="notices to one recipient|came again after it was over",
    ),
    Mutant(
        # The store accepts a result from a dispatcher whose claim is no longer valid.
        "results of lost claims count",
        "a notice that is over stays over",
        (
            Patch(
                _NOTICES,
                "entry is None or entry.fence != result.fence or entry.status not in OPEN",
                "entry is None",
            ),
        ),
        faults=("relay_slow",),
        complaint="a result of claim",
    ),
    Mutant(
        # A delivery that timed out counts as successful, and so is never retried.
        "an unknown delivery taken for none",
        "a delivery whose outcome is unknown is tried again under the same id",
        (
            Patch(
                _DISPATCHER,
                'attempt = Attempt(SendOutcome.UNKNOWN, "the channel did not answer within the lease")\n',
                "attempt = Attempt(SendOutcome.ACCEPTED)\n",
            ),
        ),
        rare=True,
        complaint="is accepted and never arrived",
        faults=("relay_slow",),
    ),
    Mutant(
        "a quota blamed on the recipient",
        "when the account is at fault, its mails wait",
        (Patch("veltrix.services.notification.blame", "if attempt.ambiguous:", "if False:"),),
        features=("quotas",),
        complaint="given up for a fault of the account",
    ),
    Mutant(
        "a bounce leaves its mail accepted",
        "a mail that came back is shown as undelivered",
        (Patch("veltrix.features.messaging.bounces", "if report.has_failed:", "if False:"),),
        features=("quotas",),
        complaint="came back, and is shown as accepted",
    ),
)
