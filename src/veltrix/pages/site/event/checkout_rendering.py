"""Renders a step of the checkout, for a single event or for several dates of a series.

A handler first calls `offered_page` to learn what the visitor can order. It combines that with the form's
values in a `Checkout`, which `render_checkout` turns into HTML. If a submitted form cannot be accepted, for
example because the price has risen, the step is rendered again with `Feedback` that says why.
"""

from __future__ import annotations

import re
from typing import Any, Final, NamedTuple

from veltrix.domain.events.event import Event
from veltrix.domain.money.pricing import (
    AppliedCode,
)
from veltrix.domain.orders.referrals import clean_referral
from veltrix.domain.orders.registration import PaymentMethod
from veltrix.domain.passes import NO_DATES_LEFT
from veltrix.features.payments.online.accounts import NOT_SET_UP
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.formats.texts import texts
from veltrix.foundation.web.headers import is_strong_key
from veltrix.foundation.web.problem_codes import problem_text
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.referral_links import REFERRAL_FIELD, url_referral
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.pages.site.common.event_view import (
    EventPageView,
    cancellation_policy_text,
    describe_changes,
    event_view,
    terms_fingerprint,
)
from veltrix.pages.site.common.forms import (
    faults_by_field,
)
from veltrix.pages.site.common.pages import (
    RERENDER_FIELD,
    Pages,
)
from veltrix.pages.site.common.ticket_types import (
    TicketTypeAvailability,
)
from veltrix.pages.site.event.checkout_view import Checkout
from veltrix.pages.site.event.event_views import EventContext
from veltrix.pages.site.event.seat_selection import seat_wishes
from veltrix.ports.queries import EventView

SLOTS_NOTICE: Final = "check_slots"
"""The text key of the notice that asks the visitor to check the chosen time slots."""
_ATTENDEE_FIELD: Final = re.compile(r"s[0-9]+\.(attendee|email)")
_SINGLE_EVENT_DEFAULTS: Final = dict.fromkeys(
    ("countdown", "reservation", "changes", "schedule", "shortage", "is_preview", "seats_only", "waiting")
)
"""Defaults (None) for the template variables that only the single-event checkout provides."""


class Feedback(NamedTuple):
    """The status, messages and hidden fields with which a checkout step is shown again."""

    status: int = 200
    notice: str = ""
    """The key of a message in the text catalog. It takes precedence over `obstacle`."""
    obstacle: str = ""
    """A sentence that explains why the selection cannot be ordered."""
    problem: Problem | None = None
    code_fault: str = ""
    """The error code for the entered access code."""
    key: str = ""
    """The idempotency key for the next attempt, if the submitted one is used up."""
    earlier_order_ms: int | None = None
    """When this browser registered the same address, if the page must warn of a duplicate."""
    allows_duplicate: bool = False
    """Whether the form is to be accepted without that warning."""


def render_checkout(
    pages: Pages, request: HttpRequest, context: EventContext, template: str, checkout: Checkout,
    feedback: Feedback, *, is_shared: bool = False, **variables: Any,
) -> HttpResponse:  # fmt: skip
    """Render a checkout step. With `is_shared`, the page is cacheable and has no idempotency key."""
    fmt = pages.formatter(request)
    values = checkout.values
    page_view = checkout.page
    spec = checkout.view.event.spec
    notice = feedback.notice
    problem = feedback.problem
    earlier_order_ms = feedback.earlier_order_ms or _shown_earlier_order_ms(values)
    errors = faults_by_field(problem, fmt.language)
    key = feedback.key or values.get("key", "")
    if feedback.code_fault:
        errors["new_code"] = problem_text(feedback.code_fault, fmt.language).title
    # That online payments are not set up is not worth a warning if the buyer can pay in another way.
    has_other_methods = context.payment_warning == NOT_SET_UP and page_view.ways_to_pay
    member = context.member
    if checkout.is_for_members:
        values["email"] = member.email
    response = pages.page(
        request,
        template,
        **_SINGLE_EVENT_DEFAULTS | variables,
        event=page_view,
        checkout=checkout,
        member=member,
        wishes=seat_wishes(values, spec, fmt.language),
        # A form that is shown again keeps its idempotency key, unless the key could be guessed.
        key="" if is_shared else (key if is_strong_key(key) else pages.new_idempotency_key()),
        caution="" if page_view.closed or has_other_methods else context.payment_warning,
        invoices=context.invoice_form,
        is_posted=request.method == "POST" or member.panel is not None,  # its fields belong in no URL
        applied=checkout.applied,
        values=values,
        referral=_referral(request, values),
        errors=checkout.all_errors(errors),
        notice=texts(fmt.language, "pages")[notice] if notice else feedback.obstacle,
        shows_slot_faults=notice == SLOTS_NOTICE,
        is_ordered=notice == "sent_before",  # this form has already placed an order
        waits=checkout.waits or notice == "waits_now",  # the order would join the waitlist
        # The page warns of the buyer's earlier order. Submitting the field `again` overrides the warning.
        earlier=fmt.time(earlier_order_ms, spec.time_zone) if earlier_order_ms else "",
        again=earlier_order_ms or ("yes" if feedback.allows_duplicate else values.get("again", "")),
        problem=None if problem is None else problem.body(fmt.language, request.trace_id),
    )
    response.status = feedback.status if problem is None else problem.status
    if member.panel is not None:
        response.status = max(response.status, member.panel.status)
    if member.cookie is not None:
        response.headers.append(member.cookie)
    # The back button is to show the form as it was submitted, but a member's page is never stored.
    if not (is_shared or member.email):
        response.private = False
        response.headers.append((b"cache-control", b"private, no-cache"))
    return response


def offered_page(
    context: EventContext, translated: Event, view: EventView, values: dict[str, str],
    applied: AppliedCode | None, fmt: Formatter,
) -> EventPageView:  # fmt: skip
    """Build the event's view model, restricted to what this visitor can order.

    Setting `closed` ends the sale on the page: it is the sentence that tells visitors why they cannot order.
    """
    spec = translated.spec
    language = fmt.language
    now_ms = fmt.now_ms
    may_wait = spec.waitlist is not None and view.waiting < spec.waitlist.size
    page_view = event_view(translated, language, now_ms, view.pools, view.waiting, applied, may_wait=may_wait)
    if context.course is not None:  # the event belongs to a series that is sold only as a whole
        closed_reason = page_view.closed or texts(language, "pages")["several_whole_only"]
        cancellation_policy = cancellation_policy_text(spec, language, now_ms, context.course)
        sold_out_note = texts(language, "pages")["offer_full"]  # a course has no waitlist
        tickets = [
            ticket._replace(note=sold_out_note)
            if ticket.offer is TicketTypeAvailability.WAITLIST and ticket.note
            else ticket
            for ticket in page_view.tickets
        ]
        page_view = page_view._replace(closed=closed_reason, returning=cancellation_policy, tickets=tickets)
    # "By invitation only" replaces "sold out" and "opens later", but no other reason for being closed.
    if spec.invited_only and (page_view.full or page_view.opens or not page_view.closed):
        closed_reason = texts(language, "pages")["invitation"]["only"]
        page_view = page_view._replace(closed=closed_reason, full=False, opens="", opens_in_ms=0)
    if context.date_shortage == NO_DATES_LEFT:
        page_view = page_view._replace(closed=texts(language, "pages")["pass_no_more"])
    if context.payment_warning == NOT_SET_UP:
        options = [option for option in page_view.ways_to_pay if option.value != PaymentMethod.ONLINE]
        page_view = page_view._replace(ways_to_pay=options)
    # Without a usable payment method, close the sale unless some ticket may be free. That includes a
    # ticket whose price the buyer chooses (`choice`).
    if spec.payment is not None and not (page_view.ways_to_pay or page_view.closed):
        reason_key = context.payment_warning or ("transfers_ended" if spec.payment.transfer else "")
        if reason_key and not any(
            not ticket_type.price_minor or ticket_type.choice for ticket_type in page_view.on_sale
        ):
            page_view = page_view._replace(closed=texts(language, "pages")[reason_key])
    if any(_ATTENDEE_FIELD.fullmatch(name) and text for name, text in values.items()):
        page_view = page_view._replace(names=True)  # typed before the organizer stopped asking
    return page_view.for_visitor(context.member.allowances) if spec.membership_lists else page_view


def changed_terms(pages: Pages, request: HttpRequest, values: dict[str, str], event: Event) -> list[str]:
    """One sentence for each change of the event since the form was shown."""
    # The hidden field `terms` holds the fingerprint of the event as the form showed it.
    shown_fingerprint = values.get("terms", "")
    current_fingerprint = terms_fingerprint(event.spec)
    if shown_fingerprint in ("", current_fingerprint):
        return []
    chosen = {value for name, value in values.items() if re.fullmatch(r"s[0-9]+\.category", name)}
    translated_spec = pages.translated(request, event).spec
    return describe_changes(
        shown_fingerprint, current_fingerprint, translated_spec, chosen, pages.formatter(request)
    )


def _referral(request: HttpRequest, values: dict[str, str]) -> str:
    """The visitor's referral: from the submitted form, or else from the link."""
    if REFERRAL_FIELD in values:
        return clean_referral(values[REFERRAL_FIELD])
    return url_referral(request.scope)


def _shown_earlier_order_ms(values: dict[str, str]) -> int | None:
    """Return the time in the duplicate warning of a form that is only shown again, as in another language."""
    return whole_number(values.get("again", "")) if RERENDER_FIELD in values else None
