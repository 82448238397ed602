"""Deliberate bugs that only a long outage or a restore exposes.

Each has a name, the invariant it breaks, the disaster to simulate, the simulator's expected error, and source
patches.
"""

from tests.support.simulator.mutants.planting import Mutant, Patch

_RUNNER = "veltrix.jobs.runner"
_VISITS = "veltrix.series.passes.visits"
_ACTIONS = "veltrix.series.bookings.booking_actions"


def _mutant(name: str, breaks: str, disaster: str, complaint: str, *patches: Patch) -> Mutant:
    return Mutant(name, breaks, patches, seeds=30, features=(disaster,), complaint=complaint)


MUTANTS = (
    _mutant(
        "a job gives up in an outage",
        "every job that was begun is finished",
        "processing_outage",
        "is failed",
        Patch(
            _RUNNER,
            "error)\n        await self._save(record, job, JobStatus.WAITING,",
            "error)\n        await self._save(record, job, JobStatus.FAILED,",
        ),
    ),
    _mutant(
        "a retried cancellation ends after one occurrence",
        "no course is half cancelled",
        "log_outage",
        "occurrences are left",
        Patch(
            _ACTIONS,
            "self._cancel_all(context, progress.parts)",
            "self._cancel_all(context, progress.parts[: 1 if context.job.problem else None])",
        ),
    ),
    _mutant(
        "the key of a finished job is refused",
        "a repeated key gets its result",
        "registration_outage",
        "a valid request got urn:veltrix:problem:key_reused",
        Patch(_RUNNER, "existing.value.asked != job.asked:", "existing.value.status is JobStatus.DONE:"),
    ),
    _mutant(
        "a retried share of a bank transfer is a new command",
        "a bank transfer is recorded once",
        "processing_outage",
        "are recorded for the bank transfer",
        Patch(_ACTIONS, 'command, f"{number}")', 'command, f"{number}{context.job.problem}")'),
    ),
    _mutant(
        "retries do not back off",
        "an outage causes a bounded load",
        "provider_outage",
        "no backoff",
        Patch("veltrix.jobs.due_work", "2.0 ** min(failures - 1, _DOUBLINGS_MAX)", "1"),
    ),
    _mutant(
        "a checkout is closed without the provider",
        "who paid during an outage gets a ticket or a refund",
        "provider_outage",
        "neither for a ticket nor returned",
        Patch(
            "veltrix.payments.online.lifecycle",
            "            status = await provider.close(account.credentials, value.provider_id)\n",
            "            return await self._close(record)\n",
        ),
    ),
    _mutant(
        "invoice numbers go on after a restore",
        "no invoice number names two documents",
        "restore",
        "names documents of",
        Patch(
            "veltrix.domain.rules.invoices",
            "invoice_range(event.counters.restored_ms) if event.counters.restored_ms else UNSET",
            "UNSET",
        ),
    ),
    _mutant(
        "bank refunds need no confirmation after a restore",
        "no refund is paid twice",
        "restore",
        "the bank has refunded",
        Patch(
            "veltrix.payments.bank.unconfirmed_refunds",
            "if line.owed_minor and _arrived_before(line, occurrence, restore)",
            "if False",
        ),
    ),
    _mutant(
        "refunds since the backup are not taken over",
        "the journal has the refunds that were made",
        "restore",
        "the provider has -",
        Patch(
            "veltrix.payments.online.refund_takeover",
            "        for remote in provider_refunds:\n",
            "        for remote in ():\n",
        ),
    ),
    _mutant(
        "payments since the backup are not looked for",
        "every cent at the provider is in the journal or listed",
        "restore",
        r"the provider has \+",
        Patch(
            "veltrix.payments.online.takeover",
            "await self._import_unknown_payment(\n"
            "                    organizer, account, provider_payment, is_late=value.is_complete\n"
            "                )",
            "pass",
        ),
    ),
    _mutant(
        "a restore passes with open money",
        "no PASS while something is open",
        "restore",
        "the restore passed",
        Patch("veltrix.ops.restoring.repair", "self.can_start and not self.open_items", "self.can_start"),
    ),
    _mutant(
        "a restore names no unknown payment",
        "a restore names what is open",
        "restore",
        "the restore did not name",
        Patch("veltrix.ops.restoring.payments", "await store.unsettled(None)", "[]"),
    ),
    _mutant(
        "a restore recovers no booking",
        "what only the log knows is accounted for",
        "database_restore",
        "beyond the journal",
        Patch("veltrix.ops.restoring.steps", "    recover_bookings,\n", ""),
    ),
    _mutant(
        "a visit that had to wait is refused for good",
        "no valid request gets a 404",
        "processing_outage",
        "a valid request got",
        Patch(_VISITS, "if record is None or record.value.refusal != FENCED:", "if True:"),
        Patch("veltrix.series.passes.operations", "if visit.value.refusal == FENCED:", "if False:"),
        Patch(
            _VISITS, "if envelope is None:", "if self._clock.now_ms() > record.document.created_ms + 60_000:"
        ),
    ),
)
