"""Deliberate bugs in the registration service's responses and erasures.

Each has a name, the invariant it breaks, source patches, and the simulator's expected error (`complaint`).
"""

from tests.support.simulator.mutants.planting import CALM, Mutant, Patch

_GATEWAY = "veltrix.commands.gateway"
_ERASURES = "veltrix.organizers.privacy.erasures"
_PAYLOADS = "veltrix.organizers.privacy.stored_payloads"
_SUBMITTER = "veltrix.commands.submitter"
_DECISIONS = "veltrix.commands.decisions"

MUTANTS = (
    Mutant(
        "acknowledged before it is appended",
        "an acknowledged command is durable",
        (
            Patch(
                _GATEWAY,
                "                appended: Appended | Problem = await self._log.append(partition, record)\n",
                "                self._task = asyncio.create_task(self._log.append(partition, record))\n"
                "                self._task.add_done_callback(lambda done: done.exception())\n"
                "                appended = Appended(partition, progress.end_offset, 0)\n",
            ),
        ),
        complaint="was acknowledged at",
    ),
    Mutant(
        "an unknown append taken for done",
        "an acknowledged command is durable",
        (
            Patch(
                _GATEWAY,
                "                appended = self._append_problem(envelope, progress, error)\n",
                "                appended = Appended(partition, progress.end_offset, 0)\n"
                "                if not isinstance(error, OutcomeUnknown):\n"
                "                    appended = self._append_problem(envelope, progress, error)\n",
            ),
        ),
        complaint="was acknowledged at",
        faults=("log_ambiguous",),
    ),
    Mutant(
        "shed request still appended",
        "what was turned away was not appended",
        (
            Patch(
                _GATEWAY,
                "        self.admit(partition, envelope.event, newcomer=type(envelope.body) is Register)\n",
                "        try:\n"
                "            self.admit(partition, envelope.event, type(envelope.body) is Register)\n"
                "        except Problem:\n"
                "            record = Record(encode_command(envelope), trace, self._replies.address)\n"
                "            await self._log.append(partition, record)\n"
                "            raise\n",
            ),
            Patch(
                "veltrix.registrations.register",
                "        self._submitter.gateway.admit(\n"
                "            cached_event.partition, event_id, newcomer=True\n"
                "        )",
                "        _ = event_id",
            ),
        ),
        complaint="was turned away",
    ),
    Mutant(
        "ids not unique across restarts",
        "two requests without a key are two requests",
        (
            Patch(
                _SUBMITTER,
                "            key, made = generate_key(self.random_bytes.token), True\n",
                '            self.made_keys = getattr(self, "made_keys", 0) + 1\n'
                '            key, made = f"made by this process {self.made_keys:09d}", True\n',
            ),
        ),
        complaint="refused as another body|given to two commands",
        faults=("restart",),
    ),
    Mutant(
        "a scan sent again taken for another scan",
        "same request twice, same answer, no second effect",
        (
            Patch(
                "veltrix.door.checkin",
                'event.id, "scan", body.scan_id))',
                'event.id, "scan", body.scan_id, str(self._submitter._clock.now_ms())))',
            ),
        ),
        complaint="and let somebody in or out|not by itself",
    ),
    Mutant(
        "seats told as of another command",
        "seats left are said with the offset that they are as of",
        (
            Patch(
                "veltrix.schemas.events",
                "        AsOf(view.partition, view.next_offset),\n",
                "        AsOf(view.partition, max(0, view.next_offset - 1)),\n",
            ),
        ),
        complaint="as of .*: told",
    ),
    Mutant(
        "a reply handed to whoever uses the key",
        "a used key is good for the same request and for no other",
        (
            Patch(
                _GATEWAY,
                "            waiting = waiters.pop(decision.command + decision.fingerprint, None)\n",
                "            waiting = next((waiters.pop(key) for key in list(waiters) "
                "if key.startswith(decision.command)), None)\n",
            ),
        ),
        rare=True,
        complaint="a used key with another body was|refused as another body",
        faults=("slow_commits",),
    ),
    Mutant(
        "the contact is erased with a guest",
        "an erasure covers the person, and nobody else",
        (Patch(_PAYLOADS, "guest.box, guest.person", "envelope.box, guest.person"),),
        features=("guests",),
        complaint="was not erased",
        faults=CALM,
    ),
    Mutant(
        "a guest's own data stays readable after their erasure",
        "an erasure covers the person, and nobody else",
        (
            Patch(
                _ERASURES,
                "            if has_usual_hash or (data is not None and self._matches(data.email)):\n",
                "            if False:\n",
            ),
        ),
        features=("guests",),
        complaint="was erased and can be read",
        faults=CALM,
    ),
)
