"""Tests of the invoicing rules and their invariants: gapless numbers, amounts that add up, and immutable
documents.

An invoice is corrected by a credit note followed by a new invoice.

Commands go to an in-memory `Partition`, which returns a decision and its facts. Amounts (`_minor`) are in
cents. Tax rates (`_bp`) are in hundredths of a percent. A hold reserves an unpaid order's seats until a
deadline. After a ticket transfer, the buyer and the new holder each have their own order within the
registration.
"""

from __future__ import annotations

from datetime import date
from random import Random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec import UNSET

from tests.support.domain.conference import TRANSFER, submit_as_buyer
from tests.support.domain.partition import (
    Partition,
    dummy_payload,
    event_spec,
    make_ticket_type,
    text,
)
from tests.support.domain.random_commands import CommandGenerator, any_intent, any_spec
from tests.support.domain.recorded import recorded_orders
from veltrix.domain import commands, limits
from veltrix.domain.commands import Actor
from veltrix.domain.decider import Judgement
from veltrix.domain.events.event import OnlinePayment, PaymentTerms, PoolSpec, TaxPart, Waitlist
from veltrix.domain.identifiers import received_id
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.money.invoicing import (
    invoice_payload,
    line_nets,
    net_total,
    part_prices,
    rate_sums,
    spans_other_registrations,
)
from veltrix.domain.money.orders import order_of
from veltrix.domain.notices import addressees
from veltrix.domain.orders.registration import (
    Invoice,
    InvoiceLine,
    InvoiceWish,
    MoneySource,
    PaymentMethod,
    Registration,
    RegistrationStatus,
)
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.rules.billing import invoiced_orders, invoices_of, open_invoice
from veltrix.domain.statement import statement_of
from veltrix.domain.values import replace
from veltrix.features.invoices.content import title_of

# A placeholder for the encrypted personal data that commands carry.
ENCRYPTED_PAYLOAD = dummy_payload("cmd_" + "7" * 32)
# A request at checkout for an English invoice whose number begins with "HC27-".
INVOICE_REQUEST = InvoiceWish("HC27-", "en", ENCRYPTED_PAYLOAD)
FOOD = TaxPart(text("food"), price_minor=3_000, rate_bp=700)

amounts = st.integers(0, 10**9)
invoice_line_lists = st.lists(
    st.builds(
        InvoiceLine,
        title=st.just("Ticket"),
        ticket_type=st.just("std"),
        ticket_numbers=st.integers(1, 50).map(lambda count: tuple(range(count))),
        price_minor=amounts,
        tax_bp=st.sampled_from([0, 250, 700, 810, 1_900, 2_700, 10_000]),
    ),
    min_size=1,
    max_size=12,
)


@pytest.fixture
def partition() -> Partition:
    return Partition()


@pytest.fixture
def event(partition: Partition) -> str:
    """A conference for 149 euros, with a dinner of which the food has another tax rate."""
    dinner = make_ticket_type("dinner", price_minor=4_500, addon_to=(), tax_bp=1_900, tax_parts=(FOOD,))
    std = make_ticket_type("std", price_minor=14_900, tax_bp=1_900)
    vip = make_ticket_type("vip", price_minor=30_000, tax_bp=1_900)
    return partition.create(
        event_spec(ticket_types=(std, vip, dinner), payment=PaymentTerms(at_door=True, transfer=TRANSFER))
    )


def issue_invoice(partition: Partition, registration: Registration, **envelope: Any) -> Judgement:
    return partition.submit(
        commands.IssueInvoice(registration.id, "HC27-", "en", ENCRYPTED_PAYLOAD),
        registration.event,
        **envelope,
    )


def record_payment(partition: Partition, registration: Registration, amount_minor: int) -> None:
    """Record a bank transfer, or a refund if the amount is negative."""
    body = commands.RecordPayment(
        registration.id, registration.person, amount_minor, source=MoneySource.TRANSFER
    )
    assert partition.submit(body, registration.event).decision.refusal is None


def current_invoice(registration: Registration) -> Invoice | None:
    return open_invoice(registration, order_of(registration))


def documents(partition: Partition, registration: Registration) -> list[tuple[str, int]]:
    """Return the name and total of each document. Credit notes have negative totals."""
    return [
        (invoice.name, -invoice.total_minor() if invoice.cancels else invoice.total_minor())
        for invoice in partition.registration(registration.id).invoices or ()
    ]


@given(invoice_line_lists)
def test_net_and_tax_add_up_to_the_gross_price(lines: list[InvoiceLine]):
    """No line's net amount may be more than a cent off its exact value."""
    sums = rate_sums(lines)
    assert sum(rate_sum.gross_minor for rate_sum in sums) == sum(
        line.price_minor * len(line.ticket_numbers) for line in lines
    )
    for rate_sum in sums:
        assert rate_sum.net_minor + rate_sum.tax_minor == rate_sum.gross_minor
        exact = rate_sum.gross_minor * rate_sum.tax_bp / (10_000 + rate_sum.tax_bp)
        assert abs(rate_sum.tax_minor - exact) <= 0.5 + exact * 1e-12
    nets = line_nets(lines)
    assert sum(nets) == net_total(lines)
    for line, net_minor in zip(lines, nets, strict=True):
        exact = line.price_minor * len(line.ticket_numbers) * 10_000 / (10_000 + line.tax_bp)
        assert abs(net_minor - exact) <= 1 + exact * 1e-12


@given(
    st.lists(st.integers(1, 10**6), max_size=limits.TAX_PARTS_MAX),
    st.integers(0, 10**6),
    st.integers(0, 10**7),
)
def test_tax_parts_never_exceed_the_discounted_ticket_price(parts: list[int], rest: int, price_minor: int):
    ticket_type = make_ticket_type(
        "std",
        price_minor=sum(parts) + rest,
        tax_parts=tuple(TaxPart(text("part"), part_minor, rate_bp=700) for part_minor in parts),
    )
    assert part_prices(ticket_type, ticket_type.price_minor) == parts
    prices = part_prices(ticket_type, price_minor)
    assert all(part_minor >= 0 for part_minor in prices)
    assert sum(prices) <= price_minor


def test_invoice_groups_equal_tickets_splits_tax_parts_and_is_due_with_the_hold(
    partition: Partition, event: str
):
    registration = partition.registration(partition.registered(event, "std", "std", addons=((0, "dinner"),)))
    issue_invoice(partition, registration)
    [invoice] = partition.registration(registration.id).invoices or ()
    assert [
        (line.title, len(line.ticket_numbers), line.price_minor, line.tax_bp) for line in invoice.lines
    ] == [
        ("Std", 2, 14_900, 1_900),
        ("Dinner", 1, 1_500, 1_900),
        ("Dinner – food", 1, 3_000, 700),
    ]
    assert (invoice.name, invoice.date, invoice.due) == ("HC27-0001", "2027-01-15", "2027-01-29")
    assert [(rate_sum.net_minor, rate_sum.tax_minor) for rate_sum in rate_sums(invoice.lines)] == [
        (2_804, 196),
        (26_303, 4_997),
    ]


def test_partial_refund_replaces_the_invoice(partition: Partition, event: str):
    """A cancelled ticket stays invoiced until it is refunded, and then only with the retained amount."""
    registration = partition.registration(partition.registered(event, "std", "std"))
    record_payment(partition, registration, 29_800)
    issue_invoice(partition, registration)
    partition.submit(commands.Cancel(registration.id, registration.items[0].number), event)
    assert documents(partition, registration) == [("HC27-0001", 29_800)]
    record_payment(partition, registration, -10_000)
    assert documents(partition, registration)[1:] == [("HC27-0002", -29_800), ("HC27-0003", 19_800)]
    _, cancellation, invoice = partition.registration(registration.id).invoices or ()
    assert (cancellation.about, invoice.about) == ("HC27-0001", "HC27-0001")
    assert [(line.price_minor, line.kept) for line in invoice.lines] == [(4_900, True), (14_900, UNSET)]


@pytest.mark.parametrize(("decides", "undecided"), [(False, True), (True, UNSET)])
def test_remainder_is_labelled_kept_only_after_the_organizer_decides(partition, event, decides, undecided):
    registration = partition.registration(partition.registered(event, "std", "std"))
    record_payment(partition, registration, 29_800)
    issue_invoice(partition, registration)
    partition.submit(commands.Cancel(registration.id, registration.items[0].number), event)
    record_payment(partition, registration, -10_000)
    if decides:
        assert (
            partition.submit(commands.ReturnMoney(registration.id, keep=True), event).decision.refusal is None
        )
        assert len(documents(partition, registration)) == 3, "“not refunded” is still true"
        issue_invoice(partition, registration)
    lines = current_invoice(partition.registration(registration.id)).lines
    assert [line.undecided for line in lines] == [undecided, UNSET]
    assert title_of(lines[0], None, "en").endswith("amount kept)" if decides else "not refunded so far)")


def test_cancelled_ticket_has_no_benefit_value(partition: Partition):
    """`worth_minor` is the value that a donation receipt says the donor received."""
    gala = make_ticket_type("std", price_minor=25_000, worth_minor=8_000)
    event = partition.create(event_spec(ticket_types=(gala,), payment=PaymentTerms(transfer=TRANSFER)))
    registration = partition.registration(partition.registered(event, "std", "std"))
    record_payment(partition, registration, 50_000)
    issue_invoice(partition, registration)
    partition.submit(commands.Cancel(registration.id, registration.items[0].number), event)
    record_payment(partition, registration, -12_500)
    lines = current_invoice(partition.registration(registration.id)).lines
    assert [line.worth_minor for line in lines] == [0, 8_000]


def test_the_thousandth_ticket_is_charged_once(partition: Partition, event: str):
    partition.state_of(event).next_ticket_number = 1_000
    registration = partition.registration(partition.registered(event, "std"))
    issue_invoice(partition, registration)
    for _ in range(2):
        record_payment(partition, registration, 100)
        assert documents(partition, registration)[-1][1] == 14_900


def test_invoice_that_repeats_the_thousandth_ticket_is_corrected_by_the_next_change():
    """The recorded invoice took ticket 1000, at €149, for a ticket of another occurrence."""
    partition, (registration,) = recorded_orders("thousandth-ticket")
    assert documents(partition, registration)[-1][1] == 44_700
    record_payment(partition, registration, 100)
    assert documents(partition, registration)[-1][1] == 14_900


def test_automatic_correction_after_a_transfer_is_not_sent_to_the_new_holder(
    partition: Partition, event: str
):
    registration = partition.registration(partition.registered(event, "std"))
    issue_invoice(partition, registration)
    partition.submit(commands.Transfer(registration.id, "b" * 32, dummy_payload("cmd_" + "8" * 32)), event)
    (fact,) = issue_invoice(partition, registration, actor=Actor.SYSTEM).facts
    assert (fact.registration.holder, fact.registration.invoices[-1].holder) == (2, 1)
    assert addressees(fact) == []


def test_price_reduction_sends_a_mail_only_if_there_is_an_invoice(partition: Partition, event: str):
    """The online refund may follow days later, and has its own mail."""
    for invoice_count in (0, 1):
        registration = partition.registration(partition.registered(event, "std"))
        partition.submit(
            commands.RecordPayment(
                registration.id, registration.person, amount_minor=14_900, source=MoneySource.PROVIDER
            ),
            event,
        )
        if invoice_count:
            issue_invoice(partition, registration)
        lowered = partition.submit(commands.ReturnMoney(registration.id, percent=10), event)
        notice_kinds = [addressee.kind for fact in lowered.facts for addressee in addressees(fact)]
        assert notice_kinds == [NoticeKind.INVOICE] * invoice_count


@pytest.mark.parametrize("paid_first", [True, False])
def test_reversing_a_mistaken_payment_replaces_only_an_invoice_marked_paid(
    partition: Partition, event: str, paid_first
):
    registration = partition.registration(partition.registered(event, "std"))
    if not paid_first:
        issue_invoice(partition, registration)
    record_payment(partition, registration, 14_900)
    if paid_first:
        issue_invoice(partition, registration)
    before = partition.registration(registration.id).invoices
    partition.submit(
        commands.RecordPayment(registration.id, registration.person, -14_900, mistaken=True), event
    )
    after = partition.registration(registration.id).invoices
    assert (len(before), len(after)) == (1, 3 if paid_first else 1)
    assert after[-1].paid_minor == 0
    assert (date.fromisoformat(after[-1].due) - date.fromisoformat(after[-1].date)).days == TRANSFER.days


@pytest.mark.parametrize(("hours", "days"), [(-72, 3), (72, TRANSFER.days)])
def test_invoice_without_a_hold_is_due_by_the_event_start_unless_that_has_passed(
    partition: Partition, event: str, hours, days
):
    registration = partition.registration(partition.registered(event, "std"))
    partition.submit(commands.ConfirmHold(registration.id), event)
    partition.now_ms = partition.event(event).spec.starts_ms() + hours * 3_600_000
    issue_invoice(partition, registration)
    (invoice,) = partition.registration(registration.id).invoices
    assert (date.fromisoformat(invoice.due) - date.fromisoformat(invoice.date)).days == days


def test_expired_hold_cancels_the_invoice_and_late_payment_issues_a_new_one(partition: Partition, event: str):
    registration = partition.registration(partition.registered(event, "std"))
    issue_invoice(partition, registration)
    # The hold for a bank transfer lasts 14 days.
    partition.advance_time(15 * 86_400)
    partition.submit(commands.ExpireHold(registration.id, hold_number=1), event, actor=Actor.SYSTEM)
    assert documents(partition, registration) == [("HC27-0001", 14_900), ("HC27-0002", -14_900)]
    record_payment(partition, registration, 14_900)
    assert partition.registration(registration.id).status is RegistrationStatus.CONFIRMED
    assert documents(partition, registration)[2:] == [("HC27-0003", 14_900)]


def test_retained_late_payment_is_invoiced_and_pays_for_a_reinstated_ticket(partition: Partition):
    std = make_ticket_type("std", price_minor=14_900, tax_bp=1_900)
    spec = event_spec(
        ticket_types=(std,), pools=(PoolSpec("main", capacity=1),), payment=PaymentTerms(transfer=TRANSFER)
    )
    event = partition.create(spec)
    registration = partition.registration(partition.registered(event, "std"))
    issue_invoice(partition, registration)
    partition.advance_time(15 * 86_400)
    partition.submit(commands.ExpireHold(registration.id, hold_number=1), event, actor=Actor.SYSTEM)
    other = partition.registered(event, "std")
    record_payment(partition, registration, 14_900)
    late = partition.registration(registration.id)
    assert late.status == RegistrationStatus.EXPIRED
    assert statement_of(partition.event(event), late).undecided_minor == 14_900
    partition.submit(commands.ReturnMoney(registration.id, keep=True), event)
    assert documents(partition, registration)[2:] == [("HC27-0003", 14_900)]
    partition.submit(commands.ReleaseHold(other), event)
    record_payment(partition, registration, 100)
    reinstated = partition.registration(registration.id)
    assert (reinstated.status, reinstated.total_minor()) == (RegistrationStatus.CONFIRMED, 14_900)
    assert current_invoice(reinstated) is not None


def test_second_request_replaces_the_invoice_but_a_duplicate_command_does_not(
    partition: Partition, event: str
):
    registration = partition.registration(partition.registered(event, "std"))
    issue_invoice(partition, registration, key="first")
    assert issue_invoice(partition, registration, key="first").decision.outcome is Outcome.DUPLICATE
    issue_invoice(partition, registration)
    assert [total for _, total in documents(partition, registration)] == [14_900, -14_900, 14_900]


def test_a_transferred_ticket_stays_on_its_invoice(partition: Partition, event: str):
    """The rules do not correct an invoice that also covers another registration's tickets."""
    registration = partition.registration(partition.registered(event, "std", "std", addons=((1, "dinner"),)))
    record_payment(partition, registration, 34_300)
    issue_invoice(partition, registration)
    ticket = registration.items[1].number
    submit_as_buyer(
        partition, registration, commands.Transfer(registration.id, "colleague", ENCRYPTED_PAYLOAD, ticket)
    )
    partition.submit(commands.Move(registration.id, registration.items[0].number, "vip"), event)
    assert documents(partition, registration) == [("HC27-0001", 34_300)]
    assert partition.registration(received_id(registration.id, ticket)).invoices is UNSET


def test_each_order_of_a_registration_has_its_own_documents(partition: Partition, event: str):
    """The new holder is invoiced what they add. Each credit note has the recipient of its own invoice."""
    registration = partition.registration(partition.registered(event, "std"))
    record_payment(partition, registration, 14_900)
    issue_invoice(partition, registration)
    buyer_order = order_of(registration)
    holder_payload = dummy_payload("cmd_" + "9" * 32)
    partition.submit(commands.Transfer(registration.id, "b" * 32, dummy_payload("cmd_" + "8" * 32)), event)
    holder_order = order_of(partition.registration(registration.id))

    def request_invoice(order: str, holder_version: int) -> Refusal | None:
        body = commands.IssueInvoice(registration.id, "HC27-", "en", holder_payload, order=order)
        return partition.submit(body, event, actor=Actor.REGISTRANT, holder=holder_version).decision.refusal

    assert request_invoice(holder_order, holder_version=2) is Refusal.NOT_ACTIVE
    assert request_invoice(buyer_order, holder_version=2) is Refusal.ORGANIZER_MUST_CHANGE
    partition.submit(commands.ChooseAddOn(registration.id, registration.items[0].number, "dinner"), event)
    assert request_invoice(holder_order, holder_version=1) is Refusal.LINK_REPLACED
    assert request_invoice(holder_order, holder_version=2) is None
    partition.submit(commands.Cancel(registration.id), event)
    partition.submit(commands.ReturnMoney(registration.id), event)
    after = partition.registration(registration.id)
    for order, total_minor, payload in (
        (buyer_order, 14_900, ENCRYPTED_PAYLOAD),
        (holder_order, 4_500, holder_payload),
    ):
        chain = [
            (entry.cancels, entry.total_minor(), invoice_payload(after, entry))
            for entry in invoices_of(after, order)
        ]
        assert chain == [(UNSET, total_minor, payload), (True, total_minor, payload)]
    assert [entry.number for entry in after.invoices] == [1, 2, 3, 4]


@pytest.mark.parametrize("step", [1, -1])
def test_parts_of_a_split_invoice_are_credited_separately(step):
    """Of two paid and invoiced tickets (€149 and €300), the second was transferred with its invoice line."""
    partition, (buyer, colleague) = recorded_orders("split-invoice")
    event = buyer.event
    partition.submit(commands.CancelEvent(), event)
    for registration, paid_minor in [(buyer, 14_900), (colleague, 30_000)][::step]:
        record_payment(partition, registration, -paid_minor)
        if registration is buyer:
            issue_invoice(partition, buyer, actor=Actor.SYSTEM)
        assert [total for _, total in documents(partition, registration)[1:]] == [-paid_minor]
        last = partition.registration(registration.id).invoices[-1]
        assert (last.about, last.partly) == ("HC27-0001", True)


def test_refund_for_a_cancelled_event_cancels_the_invoice(partition: Partition, event: str):
    registration = partition.registration(partition.registered(event, "std"))
    record_payment(partition, registration, 14_900)
    issue_invoice(partition, registration)
    partition.submit(commands.CancelEvent(), event)
    record_payment(partition, registration, -14_900)
    assert documents(partition, registration) == [("HC27-0001", 14_900), ("HC27-0002", -14_900)]


def test_invoice_is_refused_for_a_single_ticket_link_or_an_inactive_order(partition: Partition, event: str):
    registration = partition.registration(partition.registered(event, "std"))
    by_ticket = issue_invoice(
        partition, registration, actor=Actor.REGISTRANT, holder=1, ticket_number=registration.items[0].number
    )
    assert by_ticket.decision.refusal is Refusal.ORGANIZER_MUST_CHANGE
    partition.submit(commands.ReleaseHold(registration.id), event)
    assert issue_invoice(partition, registration).decision.refusal is Refusal.NOT_ACTIVE


def test_corrections_stop_at_the_document_limit(
    partition: Partition, event: str, monkeypatch: pytest.MonkeyPatch
):
    """The limit bounds the size of a registration. The last document is a credit note."""
    monkeypatch.setattr(limits, "INVOICES_MAX", 4)
    monkeypatch.setattr(limits, "REQUESTED_INVOICES_MAX", 4)
    registration = partition.registration(partition.registered(event, "std"))
    issue_invoice(partition, registration)
    for key in ("vip", "std", "vip", "std"):
        partition.submit(commands.Move(registration.id, registration.items[0].number, key), event)
    assert [total for _, total in documents(partition, registration)] == [14_900, -14_900, 30_000, -30_000]
    assert issue_invoice(partition, registration).decision.refusal is Refusal.PAYMENT_REFUSED


@pytest.mark.parametrize("seed", range(25))
def test_random_commands_keep_documents_immutable_gapless_and_balanced(seed: int):
    random = Random(seed)
    partition = Partition()
    events = [partition.create(any_spec(random, slug)) for slug in ("first", "second")]
    generator = CommandGenerator(partition, events)
    # Make ticket numbers cross 1000, the `SHORT_INVOICE_DATE_OFFSET`.
    partition.state_of(events[1]).next_ticket_number = 990
    written: dict[str, tuple[Invoice, ...]] = {}
    numbers: dict[str, list[int]] = {event: [] for event in events}
    for _ in range(150):
        envelope = generator.envelope(any_intent(random))
        if random.random() < 0.2:
            candidates = [
                candidate
                for candidate in partition.state_of(random.choice(events)).registrations.values()
                if candidate
            ]
            if candidates:
                registration = random.choice(candidates)
                envelope = partition.envelope(
                    commands.IssueInvoice(registration.id, "X", "en", ENCRYPTED_PAYLOAD), registration.event
                )
        if envelope is not None and isinstance(envelope.body, commands.Register) and random.random() < 0.3:
            envelope.body.invoice = INVOICE_REQUEST
        for fact in partition.judge(envelope).facts if envelope is not None else ():
            after = fact.registration
            if after is None or after.invoices is UNSET:
                continue
            before = written.get(after.id, ())
            assert after.invoices[: len(before)] == before, "a document never changes"
            numbers[after.event] += [invoice.number for invoice in after.invoices[len(before) :]]
            written[after.id] = after.invoices
            if any(invoice.order == order_of(after) for invoice in after.invoices[len(before) :]):
                notified = {addressee.key_id for addressee in addressees(fact)}
                assert after.payload.key_id in notified, (
                    f"nobody gets the documents of {fact.kind}, {fact.reason}"
                )
            for order in invoiced_orders(after):
                chain = invoices_of(after, order)
                if not spans_other_registrations(chain[-1], after):
                    charges = () if after.account is UNSET else after.account.charges
                    invoiced_minor = sum(
                        (-1 if entry.cancels else 1) * entry.total_minor() for entry in chain
                    )
                    assert invoiced_minor == sum(
                        charge.amount_minor for charge in charges if charge.order == order
                    )
    assert any(numbers.values())
    for event, used in numbers.items():
        assert used == list(range(1, len(used) + 1)), "numbers have no gaps"
        assert partition.state_of(event).counters.last_invoice == len(used)


def test_event_changes_appear_only_on_later_documents(partition: Partition, event: str):
    registration = partition.registration(partition.registered(event, "std"))
    issue_invoice(partition, registration)
    before = partition.registration(registration.id).invoices
    spec = replace(partition.event(event).spec, title=text("Other"), starts_local="2027-05-01T09:00")
    partition.submit(commands.ChangeEvent(spec, partition.event(event).version), event)
    partition.submit(commands.Move(registration.id, registration.items[0].number, "vip"), event)
    after = partition.registration(registration.id).invoices or ()
    assert after[:1] == before
    assert [(invoice.title, invoice.starts[-5:]) for invoice in after[1:]] == [
        ("Conference", "10:00"),
        ("Other", "09:00"),
    ]


def register_with_invoice(
    partition: Partition, event: str, *ticket_types: str, method: PaymentMethod
) -> Registration:
    return partition.registration(
        partition.registered(event, *ticket_types, payment=method, invoice=INVOICE_REQUEST)
    )


@pytest.mark.parametrize("method", [PaymentMethod.TRANSFER, PaymentMethod.AT_DOOR])
def test_invoice_requested_at_checkout_is_issued_with_the_registration(
    partition: Partition, event: str, method: PaymentMethod
):
    """Both are in the same fact, so that the confirmation mail can attach the invoice."""
    registration = register_with_invoice(partition, event, "std", method=method)
    [invoice] = registration.invoices or ()
    assert invoice.name == "HC27-0001"
    assert invoice.version == 1
    assert registration.version == 1
    assert (invoice.due is not UNSET) == (method is PaymentMethod.TRANSFER)
    assert registration.invoice_wish is UNSET


def test_waitlisted_order_is_invoiced_when_it_is_promoted(partition: Partition):
    event = partition.create(
        event_spec(
            ticket_types=(make_ticket_type("std", price_minor=14_900),),
            capacity=1,
            waitlist=Waitlist(5),
            payment=PaymentTerms(at_door=True, transfer=TRANSFER),
        )
    )
    first = partition.registration(partition.registered(event, "std", payment=PaymentMethod.AT_DOOR))
    registration = register_with_invoice(partition, event, "std", method=PaymentMethod.AT_DOOR)
    assert (registration.status, registration.invoices) == (RegistrationStatus.WAITLISTED, UNSET)
    partition.submit(commands.Cancel(first.id), event)
    assert documents(partition, registration) == [("HC27-0001", 14_900)]


def test_receipt_is_issued_only_after_full_payment(partition: Partition, event: str):
    receipt_request = replace(INVOICE_REQUEST, receipt=True)
    method = PaymentMethod.AT_DOOR
    registration = partition.registration(
        partition.registered(event, "std", payment=method, invoice=receipt_request)
    )
    assert registration.invoices is UNSET
    record_payment(partition, registration, 10_000)
    assert partition.registration(registration.id).invoices is UNSET
    record_payment(partition, registration, 4_900)
    assert documents(partition, registration) == [("HC27-0001", 14_900)]


def test_online_order_is_invoiced_only_after_payment(partition: Partition):
    prices = (make_ticket_type("std", price_minor=14_900),)
    event = partition.create(event_spec(ticket_types=prices, payment=PaymentTerms(online=OnlinePayment())))
    registration = register_with_invoice(partition, event, "std", method=PaymentMethod.ONLINE)
    assert (registration.status, registration.invoices) == (RegistrationStatus.HELD, UNSET)
    body = commands.RecordPayment(
        registration.id,
        registration.person,
        amount_minor=14_900,
        reference="pay_1",
        source=MoneySource.PROVIDER,
    )
    partition.submit(body, event, actor=Actor.SYSTEM)
    assert documents(partition, registration) == [("HC27-0001", 14_900)]


def test_payment_for_a_cancelled_order_is_invoiced_only_if_retained(partition: Partition, event: str):
    registration = partition.registration(partition.registered(event, "std"))
    issue_invoice(partition, registration)
    partition.submit(commands.Cancel(registration.id), event)
    record_payment(partition, registration, 14_900)
    assert documents(partition, registration) == [("HC27-0001", 14_900), ("HC27-0002", -14_900)]
    assert issue_invoice(partition, registration).decision.refusal is Refusal.NOT_ACTIVE
    record_payment(partition, registration, -10_000)
    partition.submit(commands.ReturnMoney(registration.id, keep=True), event)
    assert documents(partition, registration)[2:] == [("HC27-0003", 4_900)]


@pytest.mark.parametrize(
    ("ending", "undecided"),
    [(commands.ExpireHold, []), (commands.ReleaseHold, [10_000]), (commands.Cancel, [10_000])],
)
def test_a_part_payment_for_a_hold_is_invoiced_as_it_is_charged(partition, event, ending, undecided):
    """An expired hold was never sold. One that is given up stays charged until the organizer has decided."""
    registration = partition.registration(partition.registered(event, "std"))
    issue_invoice(partition, registration)
    record_payment(partition, registration, 10_000)
    body = ending(registration.id, 1) if ending is commands.ExpireHold else ending(registration.id)
    partition.advance_time(15 * 86_400 if ending is commands.ExpireHold else 0)
    partition.submit(body, event, actor=Actor.SYSTEM)
    assert [total for _, total in documents(partition, registration)] == [14_900, -14_900, *undecided]
    partition.submit(commands.ReturnMoney(registration.id), event)
    assert sum(total for _, total in documents(partition, registration)) == 0


def test_payment_for_an_already_cancelled_ticket_is_not_invoiced(partition: Partition, event: str):
    registration = partition.registration(partition.registered(event, "std", "std"))
    issue_invoice(partition, registration)
    partition.submit(commands.Cancel(registration.id, registration.items[0].number), event)
    record_payment(partition, registration, 29_800)
    assert [total for _, total in documents(partition, registration)] == [29_800, -29_800, 14_900]


def test_cancellation_drops_an_unpaid_addon_from_the_invoice_but_keeps_the_paid_ticket(
    partition: Partition, event: str
):
    registration = partition.registration(partition.registered(event, "std"))
    record_payment(partition, registration, 14_900)
    partition.submit(commands.ChooseAddOn(registration.id, registration.items[0].number, "dinner"), event)
    issue_invoice(partition, registration)
    partition.submit(commands.Cancel(registration.id), event)
    assert [total for _, total in documents(partition, registration)] == [19_400, -19_400, 14_900]
    *_, invoice = partition.registration(registration.id).invoices or ()
    assert [line.title for line in invoice.lines] == ["Std"]


@pytest.mark.parametrize("method", [PaymentMethod.TRANSFER, PaymentMethod.AT_DOOR])
def test_part_payment_for_a_cancelled_event_stays_invoiced_until_refunded(method: PaymentMethod):
    partition = Partition()
    event = partition.create(
        event_spec(
            ticket_types=(make_ticket_type("std", price_minor=14_900, tax_bp=1_900),),
            payment=PaymentTerms(at_door=True, transfer=TRANSFER),
        )
    )
    registration = partition.registration(partition.registered(event, "std", "std", payment=method))
    issue_invoice(partition, registration)
    record_payment(partition, registration, 10_000)
    partition.submit(commands.CancelEvent(), event)
    issue_invoice(partition, registration)
    assert [total for _, total in documents(partition, registration)] == [29_800, -29_800, 10_000]
    record_payment(partition, registration, -4_000)
    assert sum(total for _, total in documents(partition, registration)) == 6_000
    partition.submit(commands.ReturnMoney(registration.id, keep=True), event)
    assert sum(total for _, total in documents(partition, registration)) == 6_000
    record_payment(partition, registration, -6_000)
    assert sum(total for _, total in documents(partition, registration)) == 0
