"""The pages of the whole organization's people: their list, one person, and that person's erasure.

A person is an e-mail address, which the query string names. `person.py` has the page of a single order.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from typing import Final
from urllib.parse import quote, urlencode

from veltrix.domain import limits
from veltrix.features.bulk.job_operations import JobOut
from veltrix.features.people.consent_operations import WITHDRAWALS_PATH
from veltrix.features.people.schemas import EventBrief, PersonOrder, PersonPage, PersonProfile, PersonSummary
from veltrix.features.privacy.erasure_jobs import ERASURE_JOB
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.pages import Fields, PageGroup, Visitor, console_form, console_page
from veltrix.pages.console.people.person_rows import status_badge
from veltrix.pages.console.people.privacy_scope import other_events_notice, person_url
from veltrix.pages.kit.parts import Badge
from veltrix.ports.access import Scope

_ORDERS_SHOWN: Final = 10


@dataclass(frozen=True, slots=True)
class ListRow:
    person: PersonSummary
    href: str
    day: str


@dataclass(frozen=True, slots=True)
class OrderLine:
    """One of a person's orders."""

    order: PersonOrder
    href: str
    day: str
    tickets: str
    remark: str
    """How the person is connected to the order, unless they placed it under their present name."""
    badges: list[Badge]


class AllPeoplePages(PageGroup):
    @console_page("GET", "/people", "allPeople", Scope.READ)
    async def list_people(self, visitor: Visitor) -> HttpResponse:
        search = visitor.query.get("q", "").strip()[: limits.SEARCH_TEXT_MAX_CHARS]
        page = await visitor.api.read(PersonPage, "/v1/people", q=search, cursor=visitor.query.get("cursor"))
        return visitor.page(
            "all_people.html",
            page=page,
            rows=[_list_row(visitor, person) for person in page.items],
            search=search,
            more=f"?{urlencode({'q': search, 'cursor': page.next_cursor})}" if page.next_cursor else "",
            scope_notice=await other_events_notice(visitor),
        )

    @console_page("GET", "/people/person", "personProfile", Scope.READ)
    async def show(self, visitor: Visitor) -> HttpResponse:
        person = await _read_person(visitor)
        orders = person.orders if "all" in visitor.query else person.orders[:_ORDERS_SHOWN]
        # A consent that was given in several orders is shown once, as long as one of them still has it.
        # The last consent with each text wins below, so sort the withdrawn ones first, and then by time.
        consents = sorted(person.consents, key=lambda consent: (consent.withdrawn_at is None, consent.time))
        return visitor.page(
            "person_profile.html",
            person=person,
            query_string=urlencode({"email": person.email}),
            lines=[_order_line(visitor, person, order) for order in orders],
            invitations=[(event, _day(visitor, event)) for event in person.invitations],
            consents={consent.text: consent for consent in consents}.values(),
            scope_notice=await other_events_notice(visitor),
        )

    @console_form("/people/person/withdraw", "withdrawPersonConsent", Scope.WRITE)
    async def withdraw_consent(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        email = visitor.query.get("email", "")
        body = {
            "email": email,
            "registration": fields.get("registration", ""),
            "key": fields.get("consent", ""),
        }
        await visitor.api.post(WITHDRAWALS_PATH, body)
        return visitor.redirect(person_url(email), "saved")

    @console_page("GET", "/people/person/erase", "personErasure", Scope.WRITE)
    async def ask_to_erase(self, visitor: Visitor) -> HttpResponse:
        """Say what the erasure covers, what stays, and what is still open."""
        if visitor.member.events:
            raise Problem("single_events_only")
        person = await _read_person(visitor)
        lines = [_order_line(visitor, person, order) for order in person.orders]
        return visitor.page(
            "erase_everywhere.html",
            person=person,
            query_string=urlencode({"email": person.email}),
            event_count=len({order.event.id for order in person.orders}),
            upcoming=[line for line in reversed(lines) if line.order.upcoming],
            unrefunded=[line for line in lines if line.order.refund_minor],
        )

    @console_form("/people/person/erase", "erasePersonEverywhere", Scope.WRITE)
    async def erase(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        body = {"email": visitor.query.get("email", "")}
        job = await visitor.api.call(JobOut, "POST", "/v1/people/erasures", body, key=fields.get("key", ""))
        return visitor.redirect(f"/console/people/erasures/{job.id}")

    @console_page("GET", "/people/erasures/{job}", "erasureProgress", Scope.READ)
    async def progress(self, visitor: Visitor) -> HttpResponse:
        job = await visitor.api.read(JobOut, f"/v1/jobs/{quote(visitor.request.params['job'])}")
        if job.kind != ERASURE_JOB:
            raise Problem("unknown_job")
        return visitor.page("erasure_progress.html", job=job)


async def _read_person(visitor: Visitor) -> PersonProfile:
    return await visitor.api.read(PersonProfile, "/v1/people/profile", email=visitor.query.get("email"))


def _day(visitor: Visitor, event: EventBrief | None) -> str:
    if event is None or event.starts_at is None:
        return ""
    return visitor.fmt.day(event.starts_at, event.time_zone)


def _list_row(visitor: Visitor, person: PersonSummary) -> ListRow:
    href = ""
    if person.email:
        href = person_url(person.email)
    elif person.latest_event:
        href = f"/console/events/{person.latest_event.id}/people/{person.latest_order}"
    return ListRow(person, href, _day(visitor, person.latest_event))


def _order_line(visitor: Visitor, person: PersonProfile, order: PersonOrder) -> OrderLine:
    words = visitor.text["all_people"]
    remarks = [words["roles"].get(order.role), order.name if order.name != person.name else ""]
    counts = Counter(ticket.title for ticket in order.tickets)
    return OrderLine(
        order,
        href=f"/console/events/{order.event.id}/people/{order.registration}",
        day=_day(visitor, order.event),
        tickets=" · ".join(f"{count} × {title}" for title, count in counts.items()),
        remark=" · ".join(filter(None, remarks)),
        badges=_badges(visitor, order),
    )


def _badges(visitor: Visitor, order: PersonOrder) -> list[Badge]:
    words, currency = visitor.text["standing"], order.total.currency
    status = "cancelled" if order.event.cancelled else order.status.value
    badges = [] if status == "confirmed" else [status_badge(visitor, status)]
    if order.due_minor and status in ("confirmed", "held"):
        badges.append(Badge(words["due"].format(amount=visitor.fmt.money(order.due_minor, currency))))
    if order.refund_minor:
        badges.append(
            Badge(words["give_back"].format(amount=visitor.fmt.money(order.refund_minor, currency)))
        )
    if any(ticket.checked_in for ticket in order.tickets):
        badges.append(Badge(visitor.text["person"]["checked_in"], "good"))
    return badges
