"""Deliberate bugs that only a long outage or a restore exposes.

They prove that the fault simulator notices such bugs. Each `Patch(module, old, new)` replaces a piece of
source text. A simulation of the `disaster` must then report an error that matches the regex `complaint`.
`breaks` states the violated invariant.
"""

from tests.support.simulator.mutants.planting import Mutant, Patch

_RUNNER = "veltrix.foundation.jobs.runner"
_VISITS = "veltrix.features.series.passes.visits"
_ACTIONS = "veltrix.features.series.bookings.booking_actions"


def _mutant(name: str, *patches: Patch, breaks: str, disaster: str, complaint: str) -> Mutant:
    return Mutant(name, breaks, patches, seeds=30, features=(disaster,), complaint=complaint)


MUTANTS = (
    _mutant(
        "a job gives up in an outage",
        Patch(
            _RUNNER,
            "error)\n        await self._save(record, job, JobStatus.WAITING,",
            "error)\n        await self._save(record, job, JobStatus.FAILED,",
        ),
        breaks="every job that was begun is finished",
        disaster="processing_outage",
        complaint="is failed",
    ),
    _mutant(
        "a retried cancellation ends after one occurrence",
        # `parts` are the booked dates of a course. `job.problem` is set after a failed attempt.
        Patch(
            _ACTIONS,
            "self._cancel_all(context, progress.parts)",
            "self._cancel_all(context, progress.parts[: 1 if context.job.problem else None])",
        ),
        breaks="no course is half cancelled",
        disaster="log_outage",
        complaint="occurrences are left",
    ),
    _mutant(
        "the key of a finished job is refused",
        # An Idempotency-Key may be refused only if the hash of the parameters (`asked`) differs.
        Patch(_RUNNER, "existing.value.asked != job.asked:", "existing.value.status is JobStatus.DONE:"),
        breaks="a repeated key gets its result",
        disaster="registration_outage",
        complaint="a valid request got urn:veltrix:problem:key_reused",
    ),
    _mutant(
        "a retried share of a bank transfer is a new command",
        # The last error becomes part of the command's id, so the retry is not seen as a duplicate.
        Patch(_ACTIONS, 'command, f"{number}")', 'command, f"{number}{context.job.problem}")'),
        breaks="a bank transfer is recorded once",
        disaster="processing_outage",
        complaint="are recorded for the bank transfer",
    ),
    _mutant(
        "retries do not back off",
        Patch("veltrix.foundation.jobs.due_work", "longest_s, failures - 1", "longest_s, 0"),
        breaks="an outage causes a bounded load",
        disaster="provider_outage",
        complaint="no backoff",
    ),
    _mutant(
        "a checkout is closed without the provider",
        Patch(
            "veltrix.features.payments.online.lifecycle",
            "ask = provider.close if must_close else provider.look",
            "if must_close: return await self._close(record)\n            ask = provider.look",
        ),
        breaks="who paid during an outage gets a ticket or a refund",
        disaster="provider_outage",
        complaint="neither for a ticket nor returned",
    ),
    _mutant(
        "invoice numbers go on after a restore",
        # Without a new number range, the numbers of invoices issued since the backup are used again.
        Patch(
            "veltrix.domain.rules.invoices",
            "invoice_range(event.counters.restored_ms) if event.counters.restored_ms else UNSET",
            "UNSET",
        ),
        breaks="no invoice number names two documents",
        disaster="restore",
        complaint="names documents of",
    ),
    _mutant(
        "bank refunds need no confirmation after a restore",
        Patch(
            "veltrix.features.payments.bank.unconfirmed_refunds",
            "if line.owed_minor and _arrived_before(line, occurrence, restore)",
            "if False",
        ),
        breaks="no refund is paid twice",
        disaster="restore",
        complaint="the bank has refunded",
    ),
    _mutant(
        "refunds since the backup are not taken over",
        # The payment provider then has less money than the accounts show: a negative difference.
        Patch(
            "veltrix.features.payments.online.refund_takeover",
            "        for remote in provider_refunds:\n",
            "        for remote in ():\n",
        ),
        breaks="the journal has the refunds that were made",
        disaster="restore",
        complaint="the provider has -",
    ),
    _mutant(
        "payments since the backup are not looked for",
        # The payment provider then has more money than the accounts show: a positive difference.
        Patch(
            "veltrix.features.payments.online.takeover",
            "await self._import_unknown_payment(\n"
            "                    organizer, account, provider_payment, is_late=comparison.is_complete\n"
            "                )",
            "pass",
        ),
        breaks="every cent at the provider is in the journal or listed",
        disaster="restore",
        complaint=r"the provider has \+",
    ),
    _mutant(
        "a restore passes with open money",
        # The restore reports PASS although it has found problems that somebody must resolve.
        Patch("veltrix.ops.restoring.repair", "self.can_start and not self.open_items", "self.can_start"),
        breaks="no PASS while something is open",
        disaster="restore",
        complaint="the restore passed",
    ),
    _mutant(
        "a restore names no unknown payment",
        Patch("veltrix.ops.restoring.payments", "await store.unsettled(None)", "[]"),
        breaks="a restore names what is open",
        disaster="restore",
        complaint="the restore did not name",
    ),
    _mutant(
        "a restore recovers no booking",
        Patch("veltrix.ops.restoring.steps", "    recover_bookings,\n", ""),
        breaks="what only the log knows is accounted for",
        disaster="database_restore",
        complaint="beyond the journal",
    ),
    _mutant(
        "a visit that had to wait is refused for good",
        # A visit is booked with a multi-visit pass. `FENCED` means that Veltrix itself stopped the attempt.
        Patch(_VISITS, "if record is None or record.value.refusal != FENCED:", "if True:"),
        Patch("veltrix.features.series.passes.operations", "if visit.value.refusal == FENCED:", "if False:"),
        Patch(
            _VISITS, "if envelope is None:", "if self._clock.now_ms() > record.document.created_ms + 60_000:"
        ),
        breaks="no valid request gets a 404",
        disaster="processing_outage",
        complaint="a valid request got",
    ),
)
