"""Helpers for the console's order page: form answers, multi-visit passes, and erasure of personal data.

The registration form asks some questions once per order, such as the company, and others once per ticket,
such as the meal.
"""

from __future__ import annotations

import re
from collections.abc import Container, Iterator, Mapping, Sequence
from datetime import date, datetime, timedelta
from typing import Any, Final
from zoneinfo import ZoneInfo

from markupsafe import Markup

from veltrix.domain.events.event import QuestionKind
from veltrix.features.invoices.operations import InvoiceOut
from veltrix.features.privacy.erasures import RefundsDue
from veltrix.features.privacy.export_schemas import KeptTicket
from veltrix.features.registrations.consents import agreed_label
from veltrix.features.registrations.metadata import organizers_metadata
from veltrix.formats.encoding.encryption import Answer
from veltrix.formats.encoding.file_answers import file_name
from veltrix.formats.formatting.number_parsing import parse_amount, parse_count
from veltrix.formats.formatting.time_parsing import typed_instant
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.registration_responses import (
    BalanceOut,
    ConsentOut,
    PassBalance,
    RegistrationOut,
    RegistrationView,
    TicketOut,
)
from veltrix.pages.console.common.events import text_of
from veltrix.pages.console.common.pages import Fields, Visitor
from veltrix.pages.console.people.privacy_scope import count_other_orders, other_events_notice

QuestionAnswerPairs = list[tuple[str, str]]
"""Questions with their answers as text."""
_PLAIN_AMOUNT: Final = re.compile(r"\d+(?:[.,]\d\d?)?")
"""Matches an amount without a currency or thousands separators, such as 12 or 12,50."""


def sort_with_extras(tickets: Sequence[TicketOut]) -> list[TicketOut]:
    """Sort tickets so that each is followed by its add-ons, whose `addon_to` is that ticket's number."""
    positions = {ticket.number: position for position, ticket in enumerate(tickets)}
    return sorted(
        tickets, key=lambda ticket: (positions[ticket.addon_to or ticket.number], bool(ticket.addon_to))
    )


def amount_paid_elsewhere(visitor: Visitor, event: EventOut, imported_text: str) -> str:
    """Format what an imported attendee list says was paid.

    "12 + 8" becomes 20 in the event's currency. Text that is not numeric, such as "voucher", stays as it is.
    """
    currency = event.ticket_types[0].price.currency
    parts = imported_text.split(" + ")  # the import joins the amounts of an order's rows, as in "12 + 8"
    parse_results = [
        parse_amount(part, currency, visitor.language) for part in parts if _PLAIN_AMOUNT.fullmatch(part)
    ]
    amounts_minor = [minor for minor in parse_results if isinstance(minor, int)]
    if len(amounts_minor) != len(parts):
        return imported_text
    return visitor.fmt.money(sum(amounts_minor), currency, column=True)


def _format_metadata(
    visitor: Visitor, registration: RegistrationOut, without: Container[str]
) -> Iterator[tuple[str, str]]:
    """Yield the label and value of each metadata entry. The label says if the organizer is not its author."""
    words, organizer_metadata = visitor.text["columns"], organizers_metadata(registration)
    for key, value in (registration.metadata or {}).items():
        if key not in organizer_metadata:
            has_author = key in (registration.metadata_authors or {})
            yield words["from_buyer" if has_author else "from_unknown"].format(key=key), value
        elif key not in without:
            yield words["noted"].get(key, key), value


def answers_of(
    visitor: Visitor, event: EventOut, order: RegistrationView | RegistrationOut, without: Container[str] = ()
) -> dict[int, QuestionAnswerPairs]:
    """Return an order's answers by ticket number.

    Key 0 holds the order's own answers and its metadata, except the organizer's keys in `without`.
    """
    consents = {consent.key: consent for consent in order.consents or ()}
    registration = order.registration if isinstance(order, RegistrationView) else order
    answers = {
        0: [
            *_format_answers(
                visitor,
                event,
                order.answers or {},
                consents,
                position=0,
                file_url=_file_url(event, registration.id),
            ),
            *_format_metadata(visitor, registration, without),
        ]
    }
    for position, ticket in enumerate(registration.items, 1):
        answers[ticket.number] = _format_answers(
            visitor,
            event,
            ticket.answers or {},
            consents,
            position,
            _file_url(event, registration.id, ticket.number),
        )
    question_labels = {question.key: text_of(question.label, visitor) for question in event.form.questions}
    # Only the detailed `RegistrationView` says which answers are missing.
    if not isinstance(order, RegistrationView):
        return answers
    for missing in order.missing_answers or ():
        label = question_labels.get(missing.question, missing.question)
        answers[missing.ticket_number or 0].append((label, visitor.text["person"]["answer_missing"]))
    return answers


def guest_answers(visitor: Visitor, event: EventOut, ticket: KeptTicket) -> QuestionAnswerPairs:
    """Return the answers of a person's ticket in somebody else's order."""
    file_url = _file_url(event, ticket.registration, ticket.number)
    return _format_answers(visitor, event, ticket.answers, consents={}, position=0, file_url=file_url)


def _file_url(event: EventOut, order_id: str, ticket_number: int | None = None) -> str:
    return f"/console/events/{event.id}/answer-files/{order_id}?seat={ticket_number or ''}"


def _format_answers(
    visitor: Visitor,
    event: EventOut,
    answers: Mapping[str, Answer],
    consents: Mapping[str, ConsentOut],
    position: int,
    file_url: str,
) -> QuestionAnswerPairs:
    """Return (question, answer) pairs for display, with uploaded files as links.

    The answer to a consent question includes when the consent was given, and when it was withdrawn.
    `position` is the ticket's position in the order, counted from 1, or 0 for the order's own answers.
    """
    questions = {question.key: question for question in event.form.questions}
    words = visitor.text["people"]
    pairs = []
    for key, answer in answers.items():
        question = questions.get(key)
        # An answer may refer to a question or a choice that the organizer has since removed.
        choices = question.former_choices | question.choices if question else {}
        # Each value is shown as yes or no, a choice's label, an uploaded file's name, or the text as typed.
        values = answer if isinstance(answer, list) else [answer]
        texts = []
        for value in values:
            if isinstance(value, bool):
                texts.append(words["true" if value else "false"])
            elif value in choices:
                texts.append(text_of(choices[str(value)], visitor))
            else:
                texts.append(file_name(value) or str(value))
        label = text_of(question.label, visitor) if question else key
        consent = consents.get(f"{key}.{position}" if position else key)
        if question and consent and question.kind in (QuestionKind.PERMISSION, QuestionKind.CONSENT):
            label = agreed_label(consent.text or None, question.label.values.values()) or label
            if consent.withdrawn_at:
                texts = [_describe_withdrawal(visitor, consent.time, consent.withdrawn_at, event.time_zone)]
            else:
                texts.append(_moment(visitor, consent.time, event.time_zone))
        text = ", ".join(texts)
        if question and question.kind is QuestionKind.FILE and file_name(answer):
            text = Markup('<a href="{}&amp;question={}" download>{}</a>').format(file_url, key, text)
        pairs.append((label, text))
    return pairs


def _describe_withdrawal(visitor: Visitor, given_at: str, withdrawn_at: str, time_zone: str) -> str:
    words = visitor.text["all_people"]
    given = words["given"].format(day=_moment(visitor, given_at, time_zone))
    withdrawn = words["withdrawn"].format(day=_moment(visitor, withdrawn_at, time_zone))
    return f"{visitor.text['people']['false']} · {given} · {withdrawn}"


def _moment(visitor: Visitor, time: str, time_zone: str) -> str:
    return f"{visitor.fmt.day(time, time_zone)}, {visitor.fmt.time(time, time_zone)}"


def unsent_refund_minor(payment: BalanceOut) -> int:
    """Return the part of an order's refund that is not yet being paid out by a bank or payment provider."""
    return (payment.refund_minor or 0) - (payment.sending_minor or 0)


async def erasure_preview(visitor: Visitor, event: EventOut, email: str) -> tuple[str, str]:
    """Return two texts for the page that confirms erasing a person's data. Either may be empty.

    The first is the amount of the refunds that the person is still owed. The second describes the erasure's
    further effects, such as on other events.
    """
    refunds = await visitor.api.read(RefundsDue, f"/v1/events/{event.id}/refunds-due", email=email)
    minor_by_currency: dict[str, int] = {}
    for refund in refunds.items:
        minor_by_currency[refund.currency] = minor_by_currency.get(refund.currency, 0) + refund.amount_minor
    other_events = refunds.other_events or []
    counts = {
        "erase_others": len(other_events),
        "erase_remaining": await count_other_orders(visitor, email, {event.id, *other_events}),
    }
    texts = visitor.text["person"]
    notes = [texts[name].format(count=count) for name, count in counts.items() if count]
    if event.draw and event.status in ("open", "closed"):
        notes.append(texts["erase_entries"])
    if visitor.member.events:
        notes.append(await other_events_notice(visitor))
    elif counts["erase_remaining"]:
        notes.append(texts["erase_everywhere"])
    amounts = [visitor.fmt.money(minor, currency) for currency, minor in minor_by_currency.items()]
    return ", ".join(amounts), " ".join(notes)


def describe_retained_invoices(visitor: Visitor, invoices: Sequence[InvoiceOut]) -> list[str]:
    """Describe which invoices of an erased person are retained, and until when."""
    numbers_by_deadline: dict[str, list[str]] = {}
    for invoice in invoices:
        if invoice.buyer:
            numbers_by_deadline.setdefault(invoice.kept_until, []).append(invoice.number)
    return [
        visitor.text["person"]["kept_until"].format(
            numbers=", ".join(invoice_numbers), day=visitor.fmt.day(until)
        )
        for until, invoice_numbers in sorted(numbers_by_deadline.items())
    ]


def last_valid_day(event: EventOut, visit_pass: PassBalance) -> date:
    """Return the last day on which a multi-visit pass is valid, in the event's time zone."""
    # `valid_until` is exclusive, so midnight belongs to the previous day.
    ends = datetime.fromisoformat(visit_pass.valid_until) - timedelta(seconds=1)
    return ends.astimezone(ZoneInfo(event.time_zone)).date()


def pass_change(event: EventOut, order: RegistrationOut, fields: Fields) -> dict[str, Any]:
    """Build the request that sets a multi-visit pass's number of visits and last valid day.

    A ticket type is a pass if it has `pass_terms`.
    """
    purchased_visits = sum(
        ticket_type.pass_terms.visits
        for ticket in order.items
        for ticket_type in event.ticket_types
        if ticket_type.key == ticket.ticket_type and ticket_type.pass_terms and ticket.status == "active"
    )
    visits = parse_count(fields.get("visits", ""))
    until = fields.get("until", "")
    # The API takes the difference from the visits bought: 12 visits on a pass for 10 are `more=2`.
    body: dict[str, Any] = {"more": visits - purchased_visits if isinstance(visits, int) else visits}
    return body | {"valid_until": typed_instant(until, event.time_zone, end_of_day=True)}
