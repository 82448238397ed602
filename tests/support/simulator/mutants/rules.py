"""Deliberate bugs (mutants) in the business rules, which the simulator must detect.

The audit replays the log with the same faulty rules, so only the simulator's own invariants can find them.

A mutant has a name, the invariant it breaks, and patches of the form (module, old code, new code).
`complaint` is a pattern for the expected error, and `faults` are the failures that the simulation injects. A
`rare` bug takes more runs to appear than the test suite can afford.
"""

from tests.support.simulator.mutants.planting import HARMLESS_FAULTS, Mutant, Patch

_DECIDER = "veltrix.domain.decider"
_STATE = "veltrix.domain.state"
_SEATING = "veltrix.domain.waitlist_promotion"
_ADMISSION = "veltrix.domain.rules.admission"
_CHECK_IN = "veltrix.domain.rules.check_in"
_HOLDS = "veltrix.domain.rules.holds"
_LOOKUP = "veltrix.domain.rules.lookup"
_PAYMENTS = "veltrix.domain.rules.payments"
_TRANSFERS = "veltrix.domain.rules.transfers"
_TABLES = "veltrix.adapters.memory.tables"

MUTANTS = (
    Mutant(
        "duplicate inside a batch",
        "same request twice, same answer, no second effect",
        (
            Patch(
                _DECIDER,
                "    state.decided[envelope.id] = decision\n"
                "    _advance(state, offset, now_ms)\n"
                "    is_unfinished",
                "    _advance(state, offset, now_ms)\n    is_unfinished",
            ),
        ),
        complaint="was decided at .* already|has a first decision already",
        faults=("log_duplicates",),
    ),
    Mutant(
        # A different request that reuses an idempotency key is mistaken for a retry.
        "another body under a used key taken for the same",
        "a used key is good for the same request and for no other",
        (
            Patch(
                _DECIDER,
                "    is_same_request = original.fingerprint == envelope.fingerprint\n",
                "    is_same_request = True\n",
            ),
        ),
        complaint="duplicate, which its body is not",
    ),
    Mutant(
        "log time runs backward",
        "log time never runs backward",
        (
            Patch(
                _DECIDER,
                "    return max(previous_ms, min(append_ms, stamp_ms + limits.STAMP_AHEAD_MS))\n",
                "    return min(append_ms, stamp_ms + limits.STAMP_AHEAD_MS)\n",
            ),
        ),
        complaint="log time runs back",
        faults=("log_leader_change", "clock_step"),
    ),
    Mutant(
        "a ticket lets two people in",
        "a ticket is good for one",
        (
            Patch(
                _CHECK_IN,
                "    elif previous_visits is not None and allowed_times and previous_visits.times >= allowe"
                "d_times:\n",
                "    elif previous_visits is not None and allowed_times and previous_visits.times >= allowe"
                "d_times * 2:\n",
            ),
        ),
        complaint="was already in|came .* times to",
    ),
    Mutant(
        "waitlist promoted twice",
        "who waits is promoted once",
        (
            Patch(
                _STATE,
                "    else:\n        event.waiting.remove(registration.id, registration.arrival)\n",
                "    elif registration.arrival % 2:\n"
                "        event.waiting.remove(registration.id, registration.arrival)\n",
            ),
        ),
        complaint="only waitlisted registrations are promoted",
        faults=HARMLESS_FAULTS,
    ),
    Mutant(
        "hold expiry against confirm",
        "a hold ends once: by confirm or by expiry, as the log has it",
        (
            Patch(
                _HOLDS,
                "        or registration.hold_deadline_ms is None\n    ):\n",
                "    ):\n",
            ),
            Patch(
                _HOLDS,
                "registration.hold_deadline_ms) - context.now_ms\n",
                "registration.hold_deadline_ms or 0) - context.now_ms\n",
            ),
            Patch(_HOLDS, "    if registration.status is RegistrationStatus.HELD:\n", "    if True:\n"),
        ),
        rare=True,
        complaint="from confirmed to expired",
        faults=("slow_commits", "log_lag"),
    ),
    Mutant(
        "hold expires early",
        "a hold stands until its deadline in log time",
        (
            Patch(
                _HOLDS,
                "    if remaining_ms > 0:\n",
                "    if remaining_ms > 60_000:\n",
            ),
        ),
        rare=True,
        complaint="before its deadline",
        faults=("log_leader_change",),
    ),
    Mutant(
        "oversold by one, refused by the ledger",
        "no pool above its ceiling",
        (
            Patch(
                _SEATING,
                "        if pool.capacity - pool.taken < count:",
                "        if pool.capacity - pool.taken < count - 1:",
            ),
        ),
        complaint="quarantined.*seats taken",
    ),
    Mutant(
        "oversold by one, and the ledger does not mind",
        "no pool above its ceiling",
        (
            Patch(
                _SEATING,
                "        if pool.capacity - pool.taken < count:",
                "        if pool.capacity - pool.taken < count - 1:",
            ),
            Patch(
                _TABLES,
                "            if row.capacity < 0 or not 0 <= row.taken <= ceiling:\n",
                "            if row.capacity < 0:\n",
            ),
        ),
        complaint="taken, .* allowed",
    ),
    Mutant(
        "newcomers overtake the waitlist",
        "who came first is served first",
        (
            Patch(
                _SEATING,
                "    if not event.waiting.parties or not event.waiting.waits_for(need):\n"
                "        return False\n",
                "    if True:\n        return False\n",
            ),
        ),
        complaint="a newcomer gets seats",
    ),
    Mutant(
        "an admission adds a seat for the waitlist",
        "seats that are added for a chosen person go to nobody else",
        (Patch("veltrix.domain.overtaking", "{pool: seats for pool", "{pool: seats + 1 for pool"),),
        complaint="adds more seats to .* than it takes",
        faults=HARMLESS_FAULTS,
        features=("office",),
    ),
    Mutant(
        "the last in line is promoted first",
        "who came first is served first",
        (
            Patch(
                _SEATING,
                "        (arrival, chosen_key), need = min(candidates)\n",
                "        (arrival, chosen_key), need = max(candidates)\n",
            ),
            Patch(
                _SEATING,
                "    queues = {need: iter(queue) for need, queue in event.waiting.lines()}\n",
                "    queues = {need: reversed(queue) for need, queue in event.waiting.lines()}\n",
            ),
        ),
        complaint="is promoted before",
    ),
    Mutant(
        "a freed seat is offered to nobody",
        "nobody waits for seats that are free",
        (Patch(_DECIDER, "        FactKind.REGISTRATION_CANCELLED,\n", ""),),
        complaint="waits for .* although that is free",
    ),
    Mutant(
        "what a seat that moves leaves free is offered to nobody",
        "nobody waits for seats that are free",
        (Patch(_DECIDER, "        FactKind.REGISTRATION_MOVED,\n", ""),),
        features=("holders",),
        complaint="waits for .* although that is free",
        faults=HARMLESS_FAULTS,
    ),
    Mutant(
        "who handed a registration on still decides",
        "a link counts for its present holder alone",
        (
            Patch(
                _LOOKUP,
                "    if (context.by_registrant or envelope.holder is not None)"
                " and envelope.holder != holder:\n",
                "    if context.by_registrant and envelope.holder is None:\n",
            ),
        ),
        features=("holders",),
        complaint="handed on at offset",
        faults=("slow_commits", "log_lag"),
    ),
    Mutant(
        "a full workshop closes the conference",
        "people wait only for what is short",
        (
            Patch(
                _SEATING,
                "    if strict and any(_is_short(other_need, pools, free) for other_need in competing):\n",
                "    if strict and competing:\n",
            ),
        ),
        features=("conference",),
        complaint="must wait for",
    ),
    Mutant(
        "a workshop outlives its ticket",
        "add-ons belong to a ticket",
        (
            Patch(
                "veltrix.domain.money.returns",
                "in order.returned_with(each)",
                "in [each]",
            ),
        ),
        features=("conference",),
        complaint="add-on .* has no ticket",
    ),
    Mutant(
        "who gives a ticket away keeps the seat",
        "a ticket that is passed on changes hands",
        (
            Patch(
                _TRANSFERS,
                "replace(item, active=False, passed_on=True, ",
                "replace(item, passed_on=True, ",
            ),
        ),
        features=("conference",),
        complaint="and the giver gave|its giver has it",
        faults=HARMLESS_FAULTS,
    ),
    Mutant(
        "a code is used by more people than it is for",
        "a code counts for as many tickets as it says",
        (
            Patch(_ADMISSION, "    if uses_left < max(1, len(locked_tickets)):\n", "    if uses_left < 0:\n"),
            Patch(
                "veltrix.domain.rules.registering", "AppliedCode(code, uses_left)", "AppliedCode(code, None)"
            ),
        ),
        features=("conference",),
        complaint="code .* was used",
        faults=HARMLESS_FAULTS,
    ),
    Mutant(
        "people confirm tickets that they have not paid",
        "what is paid by bank transfer is held until then",
        (
            Patch(
                _HOLDS,
                "        spec.payment is not None\n        or registration.payment",
                "        False and registration.payment",
            ),
        ),
        features=("conference",),
        complaint="is confirmed for",
        faults=HARMLESS_FAULTS,
    ),
    Mutant(
        "tickets are confirmed before they are paid",
        "what is paid by bank transfer is held until then",
        (
            Patch(
                _SEATING,
                "    return None if is_paid else ttl_s",
                "    return None if is_paid or True else ttl_s",
            ),
        ),
        features=("conference",),
        complaint="is confirmed for",
    ),
    Mutant(
        "add-ons of people who were promoted are forgotten",
        "nobody waits for seats that are free",
        (
            Patch(
                _DECIDER,
                "        if len(promoted) == limit:\n            event.is_waitlist_checked = False\n",
                "        if True:\n            event.is_waitlist_checked = True\n",
            ),
        ),
        features=("conference",),
        complaint="waits for .* although that is free",
    ),
    Mutant(
        "money for a ticket that was passed on counts for its giver too",
        "money is neither lost nor counted twice",
        (
            Patch(
                _PAYMENTS,
                "arrived_minor=body.amount_minor - forwarded_minor)",
                "arrived_minor=body.amount_minor)",
            ),
        ),
        features=("conference",),
        complaint="recorded .* and people have",
    ),
    Mutant(
        "an unpaid ticket that was passed on stays its giver's",
        "a ticket that was passed on has one owner",
        (
            Patch(
                _TRANSFERS,
                "return registration.status in SEATED",
                "return registration.status is RegistrationStatus.CONFIRMED",
            ),
        ),
        features=("conference",),
        complaint="was passed on, and its giver has it",
        faults=HARMLESS_FAULTS,
    ),
    Mutant(
        "the clock takes a seat that is almost paid",
        "whoever paid keeps the seat",
        (Patch(_HOLDS, "    if until_ms <= context.now_ms:\n", "    if until_ms >= 0:\n"),),
        seeds=400,
        rare=True,
        features=("conference",),
        complaint="the seat is lost",
        faults=HARMLESS_FAULTS,
    ),
    Mutant(
        "invoice numbers go back",
        "invoices have numbers without gaps, and never change",
        (
            Patch(
                "veltrix.domain.state",
                "= max(event.counters.last_invoice, new.invoices[-1].number)\n",
                "= new.invoices[-1].number\n",
            ),
        ),
        features=("invoices",),
        complaint="invoice .* follows",
        faults=HARMLESS_FAULTS,
    ),
    Mutant(
        "money that goes back is a sale",
        "there are invoices only for what was sold",
        (
            Patch(
                "veltrix.domain.money.allocation",
                "if position.pot is Pot.UNDECIDED and position.ticket_number in books.rates:\n"
                "                undecided[position.claim] += amount_minor\n",
                "if position.pot in (Pot.UNDECIDED, Pot.OWED) and position.ticket_number in books.rates:\n"
                "                undecided[position.claim._replace(pot=Pot.UNDECIDED)] += amount_minor\n",
            ),
        ),
        features=("invoices",),
        complaint="is charged for cancelled seats|are on a new invoice",
        faults=HARMLESS_FAULTS,
    ),
)
