"""View models for payments that need the organizer's decision, rendered by `money_parts.html`.

Each is shown as a "question" with buttons as answers. For example, a bank transfer of 40 arrives for an order
that owes 50, and the organizer can accept it as enough, ask for the rest, or choose another order. Online
payments raise a question if they are disputed or their refund failed.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from veltrix.features.payments.bank.unmatched_operations import PaymentQuestion, SuggestedPart
from veltrix.features.payments.online.operations import PaymentShown, RefundOut
from veltrix.foundation.schemas.events import EventOut
from veltrix.pages.console.common.disputes import describe_dispute
from veltrix.pages.console.common.failed_refunds import describe_refund_failure
from veltrix.pages.console.common.pages import Visitor
from veltrix.pages.console.money.views import event_name, payments_page, person_page
from veltrix.pages.kit.parts import Link


class PersonLink(NamedTuple):
    name: str
    href: str
    note: str = ""


@dataclass(frozen=True, slots=True)
class Question:
    """A payment that needs a decision, and the possible answers."""

    payment: str
    """The payment's id, which is posted together with the chosen answer's action."""
    amount: str
    payer: str
    source: str = ""
    """Text that identifies the payment, such as the transfer's reference and date."""
    explanation: str = ""
    people: Sequence[PersonLink] = ()
    """The people to whom the payment may belong, listed after `explanation`."""
    answers: Sequence[Link] = ()
    menu: Sequence[Link] = ()
    """Further answers, which appear only in a drop-down menu."""
    payer_href: str = ""
    account: str = ""
    """The payer's bank account, if known."""


def transfer_question(visitor: Visitor, question: PaymentQuestion) -> Question:
    """Build the question for a bank transfer that could not be matched to an order."""
    words = visitor.text["payments"]
    # `suggestion` lists the orders to which the transfer probably belongs, each with its share.
    explanation = words["reasons"][question.reason]
    candidates = question.suggestion
    if candidates:
        explanation += f" {words['by'][question.suggested_by]}"
    elif question.taken_from:  # the order for which the transfer was once recorded by mistake
        explanation = f"{explanation} {words['taken_from']}"
        candidates = [question.taken_from]
    reference_text = words["erased"] if question.text is None else question.text
    day = question.day and visitor.fmt.day(question.day, short=True)
    has_dismiss_button = question.reason in ("recorded_before", "other_currency")
    dismiss_label = words["dismiss" if "event" in visitor.request.params else "dismiss_everywhere"]
    return Question(
        payment=question.id,
        amount=visitor.fmt.money(question.amount_minor, question.currency),
        payer=question.payer or "",
        source=" · ".join(filter(None, (reference_text, day))),
        explanation=explanation,
        people=[_person(visitor, question, candidate) for candidate in candidates],
        answers=_transfer_answers(visitor, question),
        menu=() if has_dismiss_button else [Link(dismiss_label, "", action="dismiss")],
        account=question.account or "",
    )


def _person(visitor: Visitor, question: PaymentQuestion, part: SuggestedPart) -> PersonLink:
    """Link to a candidate order, noting its event and its amount due if they are not the expected ones."""
    words = visitor.text["payments"]
    notes = []
    if part.event.id != visitor.request.params.get("event"):
        notes.append(event_name(visitor, part.event))
    if question.suggestion and part.due_minor != question.amount_minor:
        notes.append(words["owes"].format(due=visitor.fmt.money(max(0, part.due_minor), question.currency)))
    href = person_page(part.event.id, part.registration)
    return PersonLink(part.name or words["erased_person"], href, ", ".join(notes))


def _transfer_answers(visitor: Visitor, question: PaymentQuestion) -> list[Link]:
    """Return the possible answers for an unmatched transfer, the suggested one first.

    The action "record" books the transfer as suggested, "accept" also waives what is still missing, and
    "dismiss" books nothing.
    """
    words = visitor.text["payments"]
    reason = question.reason

    def answer(label_key: str, action: str) -> Link:
        """Return a button that posts `action`."""
        return Link(words[label_key], "", action=action)

    def choose(label_key: str) -> Link:
        """Return a link to the dialog in which the organizer chooses the order."""
        return Link(words[label_key], f"{payments_page(visitor)}?payment={question.id}", dialog=True)

    missing_minor = sum(part.due_minor for part in question.suggestion) - question.amount_minor
    if reason == "other_currency":
        return [answer("dealt_with", "dismiss")]
    if reason == "returned_refund":  # it looks like a refund that the bank has sent back
        return [answer("refund_returned", "record"), choose("new_payment")]
    # The transfer may duplicate a payment that was recorded by hand or from another bank statement.
    if reason == "recorded_before" and question.suggestion:
        return [answer("same", "dismiss"), answer("another", "record"), choose("other")]
    if reason == "recorded_before":
        return [answer("same", "dismiss"), choose("choose")]
    if reason == "too_little" and missing_minor > 0:
        request_rest_label = words["ask"].format(amount=visitor.fmt.money(missing_minor, question.currency))
        return [answer("accept", "accept"), Link(request_rest_label, "", action="record"), choose("other")]
    return [answer("yes", "record"), choose("other")] if question.suggestion else [choose("choose")]


def failed_refunds(payment: PaymentShown) -> list[RefundOut]:
    """Return the failed refunds whose money is still owed, or whose failure is still unresolved."""
    return [refund for refund in payment.refunds if refund.owed or refund.unsettled]


def owed_refunds(payment: PaymentShown) -> list[RefundOut]:
    """Return the failed refunds that must be paid another way.

    There are none while the payment is contested, since the payer's bank has taken the money or may take it.
    """
    return [] if payment.is_contested else [refund for refund in payment.refunds if refund.owed]


def concerned_registration(payment: PaymentShown) -> str:
    """Return the id of the registration whose refund failed last, or else of the payment's registration."""
    failed = failed_refunds(payment)
    return failed[-1].registration if failed else payment.registration


def online_question(visitor: Visitor, event: EventOut, payment: PaymentShown, name: str | None) -> Question:
    """Build the question for an online payment that is disputed or whose refund failed."""
    words = visitor.text["payments"]
    failed = failed_refunds(payment)
    # The amount at stake is what the bank took back or may take back, or else the failed refunds.
    if payment.is_contested:
        amount_minor = payment.withdrawn_minor or payment.amount_minor
    else:
        amount_minor = sum(refund.amount_minor for refund in failed)
    sentences = [describe_dispute(visitor, event.time_zone, payment)] if payment.dispute_status else []
    for refund in failed:
        amount = visitor.fmt.money(refund.amount_minor, payment.currency)
        reason = describe_refund_failure(refund.detail, visitor.language)
        sentences.append(
            words["refund_failed_because" if reason else "refund_failed"].format(amount=amount, why=reason)
        )
        # If the ticket has changed hands, the refund belongs to the person who paid.
        if original_payer := refund.owed_to:
            owed_to = visitor.text["online_payment"]["owed_to" if original_payer.email else "owed_to_unknown"]
            sentences.append(owed_to.format(name=original_payer.name, email=original_payer.email))
    answers = [Link(words["dealt_with"], "", action="dealt_with")]
    href = person_page(visitor.event_id, concerned_registration(payment))
    if payment.dispute_status == "lost" and event.status == "cancelled" and event.days:
        sentences.append(words["written_off"])
    elif payment.dispute_status == "lost":
        answers.insert(0, Link(words["decide_tickets"], href))
    if owed_refunds(payment):
        answers.insert(0, Link(words["returned_otherwise"], "", dialog=True, action="returned"))
    return Question(
        payment=payment.id,
        amount=visitor.fmt.money(amount_minor, payment.currency),
        payer=name or words["erased_person"],
        explanation=" ".join(sentences),
        answers=answers,
        payer_href=href,
    )
