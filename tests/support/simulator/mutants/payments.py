"""Deliberate bugs (mutants) in payments, invoices and multi-visit passes.

The simulator must detect each one, with an error that matches the regular expression `complaint`. Each
`Patch` gives a module, a piece of its source and the replacement. `features` selects the simulated workload,
and `faults` the injected failures.
"""

from tests.support.simulator.mutants.planting import HARMLESS_FAULTS, Mutant, Patch

_PAYMENTS = "veltrix.features.payments.online.lifecycle"

MUTANTS = (
    # A payment for a registration that is no longer active is not refunded.
    Mutant(
        name="money for a lost ticket kept",
        breaks="nobody pays without a ticket or their money back",
        patches=(
            Patch(
                "veltrix.features.payments.online.refunds",
                "        return positive_owed\n",
                "        return Counter()\n",
            ),
            Patch(_PAYMENTS, "if share.is_inactive and late_minor > 0:", "if False:"),
        ),
        features=("online",),
        complaint="was paid for .* which is|had no tickets, and is kept",
        faults=HARMLESS_FAULTS,
    ),
    # A checkout that the buyer has not completed counts as paid in full.
    Mutant(
        name="an open payment taken for a paid one",
        breaks="nobody gets a paid ticket without paying",
        patches=(
            Patch(
                _PAYMENTS,
                "\n        if status.state is ProviderPaymentState.PAID:\n",
                "\n        if status.state is not ProviderPaymentState.CLOSED:\n",
            ),
            Patch(
                "veltrix.features.payments.online.purchases",
                "                amount_minor = paid_minor - other_shares_minor\n",
                "                amount_minor = record.value.amount_minor\n",
            ),
        ),
        features=("online",),
        complaint="counts for a ticket, and was not paid",
    ),
    # The refund for returned tickets is never sent.
    Mutant(
        name="a promised refund kept",
        breaks="people get back what was promised",
        patches=(
            Patch(
                "veltrix.features.payments.online.refunds",
                "if counts[registration_id] < limits.REFUNDS_MAX]",
                "if _reason_for(shares[registration_id].registration) is not RefundReason.GIVEN_BACK]",
            ),
        ),
        features=("online",),
        complaint="for tickets given back, and is kept",
        faults=HARMLESS_FAULTS,
    ),
    # The cancellation fee is the full price, whatever the refund terms say.
    Mutant(
        name="nothing comes back for a ticket",
        breaks="people get back what was promised",
        patches=(
            Patch(
                "veltrix.domain.money.fees",
                "fee_minor = item.price_minor - ticket_refund_minor(item, percents[item.number])",
                "fee_minor = item.price_minor",
            ),
        ),
        features=("online",),
        complaint="is kept, and at most",
    ),
    Mutant(
        name="an invoice for several registrations is never corrected",
        breaks="invoices less credit notes equal the charges",
        patches=(
            Patch(
                "veltrix.features.invoices.reconciler",
                "        if not _needs_work(bill):\n",
                "        if bill.documents or not _needs_work(bill):\n",
            ),
        ),
        features=("invoices", "rebookings"),
        complaint="its invoices add up to .* and it is charged",
    ),
    Mutant(
        name="a requested invoice waits for ever",
        breaks="a paid order gets the invoice that was requested",
        patches=(
            Patch(
                "veltrix.features.invoices.reconciler",
                "elif invoice_request is not UNSET and bill.is_requested_invoice_due():",
                "elif False:",
            ),
        ),
        features=("invoices", "bookings"),
        complaint="was never issued",
    ),
    # A change of date stops halfway: the money leaves the old registration, but never reaches the new one.
    Mutant(
        name="a rebooking ends when it has left",
        breaks="no money stays in transit",
        patches=(
            Patch(
                "veltrix.features.series.rebooking.job",
                "        return await self._join(context, progress.departure, new)\n",
                "        return Step.DONE\n",
            ),
        ),
        features=("rebookings",),
        complaint="audit of the journal: .*transit",
    ),
    # A visit for which the holder has no seat is not credited back to the pass.
    Mutant(
        name="a visit kept without a seat",
        breaks="a card pays only for seats",
        patches=(
            Patch(
                "veltrix.features.series.passes.visits",
                "ReturnVisit(visit_pass.id, record.id,",
                'ReturnVisit(visit_pass.id, "vis_none",',
            ),
        ),
        features=("cards",),
        complaint="nobody has a seat for it",
    ),
    # A pass can still be used when no visits are left.
    Mutant(
        name="a card without an end",
        breaks="nobody uses more visits than they bought",
        patches=(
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
