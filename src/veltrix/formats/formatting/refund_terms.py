"""Describes refund terms and quantity discounts in translated sentences, for pages and mails."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec
from veltrix.domain.events.terms import FullRefund, QuantityDiscount
from veltrix.domain.history.accounts import account_of
from veltrix.domain.money.refunds import cap_refund_deadlines, usable_terms
from veltrix.domain.money.returns import full_refund_for
from veltrix.domain.orders.registration import PromisedRefund, Registration, Ticket
from veltrix.formats.formatting.formats import format_percent
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.slot_labels import ticket_kind_label
from veltrix.formats.texts import texts

_FULL_PERCENT = 100
_HOUR_MS = 3_600_000


def refund_terms(promised: Sequence[PromisedRefund], now_ms: int, zone: str, language: str) -> str:
    """Describe the refund steps that still apply, such as 100% until 1 May and then 50% until 8 May.

    If all deadlines have passed, the text says so. It is empty if no refund was promised.
    """
    page_texts = texts(language, "pages")
    # A mail may be read days later, so deadlines must not be relative, such as "tomorrow".
    fmt = Formatter(language, now_ms, read_later=True)
    steps = [
        page_texts["policy_full" if step.percent == _FULL_PERCENT else "policy_part"].format(
            percent=format_percent(basis_points=step.percent * 100, language=language),
            deadline=fmt.deadline(step.until_ms, zone),
        )
        for step in promised
        if now_ms < step.until_ms
    ]
    return " ".join(steps or [page_texts["refunds_over"]]) if promised else ""


def refund_terms_for(
    spec: EventSpec, registration: Registration, now_ms: int, language: str, ticket: int | None = None
) -> str:
    """Describe the refund terms of one registration, or of one of its tickets with the add-ons.

    If a change of time or venue entitles the buyer to a full refund, that offer comes first, followed by the
    regular refund deadlines that end after it.
    """
    fmt = Formatter(language, now_ms, read_later=True)
    offer = full_refund_for(spec, registration, now_ms, ticket)
    regular_text = regular_terms(spec, registration, fmt, ticket, after_ms=offer.until_ms if offer else 0)
    if offer is None:
        return regular_text
    account = account_of(spec, registration)
    # Payers are identified by order id, and `account.order` is that of the current ticket holder.
    is_paid_by_others = any(payment.payer != account.order for payment in account.payments)
    text_key = "full_refund_payer" if is_paid_by_others else "full_refund"
    deadline = fmt.deadline(offer.until_ms, spec.time_zone)
    full_refund_text = texts(language, "pages")[text_key].format(
        deadline=offer_deadline(offer, deadline, language)
    )
    return f"{full_refund_text} {regular_text}".rstrip()


def regular_terms(
    spec: EventSpec,
    registration: Registration,
    fmt: Formatter,
    ticket: int | None = None,
    *,
    after_ms: int = 0,
    last_ms: int = limits.CLOCK_MAX_MS,
) -> str:
    """Describe the refund steps that end after `after_ms`, with their deadlines capped at `last_ms`.

    If the order's items have different terms, the text names the items. `ticket` is a ticket's number, and
    limits the text to that ticket and its add-ons.
    """

    def terms_of(item: Ticket | None) -> str:
        steps = [step for step in usable_terms(spec, registration, item) if after_ms < step.until_ms]
        return refund_terms(cap_refund_deadlines(steps, last_ms), fmt.now_ms, spec.time_zone, fmt.language)

    if not registration.payment:
        return ""
    titles_by_terms = defaultdict[str, Counter[str]](Counter)
    items = registration.with_addons(ticket) if ticket else registration.priced_units()
    for item in items:
        if item.has_place and not item.donation:
            titles_by_terms[terms_of(item)][ticket_kind_label(spec, item.kind, fmt)] += 1
    if len(titles_by_terms) <= 1:
        return next(iter(titles_by_terms)) if titles_by_terms else terms_of(None)
    colon = texts(fmt.language, "formats")["colon"]
    return " ".join(
        fmt.comma.join(f"{count} × {title}" for title, count in titles.items()) + f"{colon} {terms}"
        for terms, titles in titles_by_terms.items()
        if terms
    )


def deadline_before_entry(lead_ms: int, language: str) -> str:
    """Describe a deadline that depends on the buyer's slot, such as "until 2 days before your entry time"."""
    words = texts(language, "pages")["slots"]
    if not lead_ms:
        return str(words["until_entry"])
    days, rest_ms = divmod(lead_ms, limits.DAY_MS)
    duration = (
        words["hours"].format(count=lead_ms // _HOUR_MS) if rest_ms else words["days"].format(count=days)
    )
    return str(words["until_before_entry"].format(duration=duration))


def terms_before_entry(steps: Sequence[PromisedRefund], starts_ms: int, language: str) -> str:
    """Describe the refund steps of an event with this start, for buyers who have not chosen a slot yet."""
    page_texts = texts(language, "pages")
    return " ".join(
        page_texts["policy_full" if step.percent == _FULL_PERCENT else "policy_part"].format(
            percent=format_percent(basis_points=step.percent * 100, language=language),
            deadline=deadline_before_entry(starts_ms - step.until_ms, language),
        )
        for step in steps
    )


def offer_deadline(offer: FullRefund, deadline: str, language: str) -> str:
    """Return the formatted `deadline` of a full refund, with a caveat if an earlier start could end it."""
    if offer.earliest_end_ms == offer.until_ms:
        return deadline
    return str(texts(language, "formats")["or_until_start"].format(deadline=deadline))


def discount_text(discount: QuantityDiscount, titles: Sequence[str], language: str) -> str:
    """Describe a quantity discount. `titles` names its ticket types, and is empty if it applies to all."""
    words = texts(language, "pages")["quantity_discount"]
    # With `min_tickets=3`, either all tickets are discounted from 3 on, or each further one after 2.
    kind = "all" if discount.all_tickets else "further"
    count = discount.min_tickets if discount.all_tickets else discount.min_tickets - 1
    text = str(words[kind].format(percent=discount.percent, count=count))
    return f"{text} ({', '.join(titles)})" if titles else text
