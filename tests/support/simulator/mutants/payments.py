"""Deliberate bugs (mutants) in payments, invoices and multi-visit passes ("cards").

The simulator must detect each one.

A mutant has a name, the invariant it breaks, source patches, and a pattern for the expected error
(`complaint`). `features` selects the simulated workload.
"""

from tests.support.simulator.mutants.planting import HARMLESS_FAULTS, Mutant, Patch

_PAYMENTS = "veltrix.payments.online.lifecycle"

MUTANTS = (
    Mutant(
        "money for a lost ticket kept",
        "nobody pays without a ticket or their money back",
        (
            Patch(
                "veltrix.payments.online.refunds",
                "        return +owed\n",
                "        return Counter()\n",
            ),
            Patch(_PAYMENTS, "if holding.is_inactive and late_minor > 0:", "if False:"),
        ),
        features=("online",),
        complaint="was paid for .* which is|had no tickets, and is kept",
        faults=HARMLESS_FAULTS,
    ),
    Mutant(
        "an open payment taken for a paid one",
        "nobody gets a paid ticket without paying",
        (
            Patch(
                _PAYMENTS,
                "        if status.state is ProviderPaymentState.PAID:\n",
                "        if status.state is not ProviderPaymentState.CLOSED:\n",
            ),
            Patch(
                "veltrix.payments.online.purchases",
                "                amount_minor = paid_minor - sum(dates.values()) + amount_minor\n",
                "                amount_minor = record.value.amount_minor\n",
            ),
        ),
        features=("online",),
        complaint="counts for a ticket, and was not paid",
    ),
    Mutant(
        "a promised refund kept",
        "people get back what was promised",
        (
            Patch(
                "veltrix.payments.online.refunds",
                "if counts[registration_id] < limits.REFUNDS_MAX]",
                "if _reason_for(shares[registration_id].registration) is not RefundReason.GIVEN_BACK]",
            ),
        ),
        features=("online",),
        complaint="for tickets given back, and is kept",
        faults=HARMLESS_FAULTS,
    ),
    Mutant(
        "nothing comes back for a ticket",
        "people get back what was promised",
        (
            Patch(
                "veltrix.domain.money.fees",
                "fee_minor = ticket.price_minor - ticket_refund_minor(ticket, percent)",
                "fee_minor = ticket.price_minor",
            ),
        ),
        features=("online",),
        complaint="is kept, and at most",
    ),
    Mutant(
        "an invoice for several registrations is never corrected",
        "invoices less credit notes equal the charges",
        (
            Patch(
                "veltrix.invoices.reconciler",
                "        if not _needs_work(bill):\n",
                "        if bill.documents or not _needs_work(bill):\n",
            ),
        ),
        features=("invoices", "rebookings"),
        complaint="its invoices add up to .* and it is charged",
    ),
    Mutant(
        "a requested invoice waits for ever",
        "a paid order gets the invoice that was requested",
        (
            Patch(
                "veltrix.invoices.reconciler",
                "elif invoice_request is not UNSET and bill.is_requested_invoice_due():",
                "elif False:",
            ),
        ),
        features=("invoices", "bookings"),
        complaint="was never issued",
    ),
    Mutant(
        "a rebooking ends when it has left",
        "no money stays in transit",
        (
            Patch(
                "veltrix.series.rebooking.job",
                "        return await self._join(context, progress.departure, new)\n",
                "        return None\n",
            ),
        ),
        features=("rebookings",),
        complaint="audit of the journal: .*transit",
    ),
    Mutant(
        "a visit kept without a seat",
        "a card pays only for seats",
        (
            Patch(
                "veltrix.series.passes.visits",
                "ReturnVisit(visit_pass.id, record.id)",
                'ReturnVisit(visit_pass.id, "vis_none")',
            ),
        ),
        features=("cards",),
        complaint="nobody has a seat for it",
    ),
    Mutant(
        "a card without an end",
        "nobody uses more visits than they bought",
        (
            Patch(
                "veltrix.domain.rules.passes",
                "    if not visits_left(spec, registration):\n",
                "    if False:\n",
            ),
        ),
        features=("cards",),
        complaint="visits are used",
    ),
)
