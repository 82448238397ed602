"""The list of an event's attendees, with search, filters and actions on the selected orders.

The filters in the query string, such as `?status=waitlisted`, form the "selection". The API returns the
matching orders, each of which can fill several rows, one per person. Above the list, "shortcuts" link to
common selections with their counts, such as "Waitlist 12".
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple
from urllib.parse import urlencode

from veltrix.features.bulk.actions import TASK_ACTIONS
from veltrix.features.bulk.job_operations import JobOut
from veltrix.features.registrations.lists import RegistrationPage
from veltrix.features.registrations.summaries import EventSummary
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse, Sendable
from veltrix.pages.console.common.events import (
    count_draw_tickets,
    read_event,
    summary_of,
    takes_applications,
    ticket_type_filters,
)
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.people.export import export_people
from veltrix.pages.console.people.person_rows import PersonRows
from veltrix.pages.console.people.selection import (
    default_selection,
    describe_selection,
    filter_fields,
    search_orders,
    selection_of,
)
from veltrix.pages.kit.parts import Link
from veltrix.ports.access import Scope

_ORDERS_PER_PAGE: Final = 50
_ENDED_STATUSES: Final = ("cancelled", "expired")
_CHECKBOX_PREFIX: Final = "chosen."
_TICKETS_SHOWN: Final = 4
"""How many of the best-selling ticket types get a filter link."""
_PAGE_BY_ACTION: Final = {"write": "messages/new", "badges": "print", "more": "actions"}
"""The page that each action opens for the selected people. Other actions start a job."""


class PeoplePages(PageGroup):
    """Handlers of the list of people."""

    @console_page("GET", "/events/{event}/people", "people", Scope.READ)
    async def list_people(self, visitor: Visitor) -> HttpResponse:
        """List the people who match the query string, or show the filter dialog for `open=filters`."""
        event = await read_event(visitor)
        query = visitor.query
        totals = await summary_of(visitor, event.id)
        selection = _normalize_addon_filter(event, selection_of(visitor) or default_selection(event))
        if query.get("open") == "filters":
            filters = await filter_fields(visitor, event, totals.tags, selection)
            return visitor.page("people_filters.html", event=event, fields=selection, filters=filters)
        problem = None
        page = RegistrationPage([], None, 0, complete=True)
        try:
            page = await search_orders(visitor, selection, _ORDERS_PER_PAGE, query.get("cursor", ""))
        except Problem as error:
            problem = error
        row_builder = PersonRows(visitor, event, selection)
        rows = [row for order in page.items for row in row_builder.for_order(order)]
        shortcuts = list(shortcuts_of(visitor, event, totals, selection))
        words = visitor.text["people"]
        # Describe the selection in a line, unless a highlighted filter link (a shortcut) already names it.
        # People can be counted only if all results are on this page; otherwise the line counts orders.
        selection_summary = ""
        if not any(shortcut.current for shortcut in shortcuts):
            count = (
                words["found"].format(count=len(rows))
                if page.total == len(page.items)
                else words["orders"].format(count=page.total)
            )
            selection_summary = f"{await describe_selection(visitor, event, selection)} · {count}"
        return visitor.page(
            "people.html",
            problem,
            event=event,
            rows=rows,
            selection=selection,
            shortcuts=shortcuts,
            result=selection_summary,
            # Groups of many unpaid orders from one mailbox or network, if the filter selects them.
            suspicious=[
                group
                for group in totals.suspicious_groups
                if selection.get("suspicious") in ("true", group.id)
            ],
            # The number of applications that await approval.
            applied=0 if selection_summary else totals.registrations.get("applied", 0),
            is_loading=not page.complete,
            is_empty=bool(page.complete) and not totals.registrations,
            next_page=page.next_cursor and "?" + urlencode(selection | {"cursor": page.next_cursor}),
            tagged=lambda tag: "?" + urlencode(selection | {"tag": tag}),
        )

    @console_form("/events/{event}/people", "chosenPeople", Scope.READ)
    async def act(self, visitor: Visitor, fields: Fields) -> Sendable:
        """Start an action for the ticked orders, or else for all that match the query string."""
        selection = (
            ticked_orders(fields) or selection_of(visitor) or default_selection(await read_event(visitor))
        )
        action = fields.get("action", "")
        event_id = visitor.event_id
        if action in _PAGE_BY_ACTION:
            return visitor.redirect(
                f"/console/events/{event_id}/{_PAGE_BY_ACTION[action]}?{urlencode(selection)}"
            )
        if action == "download":
            return await export_people(visitor, selection, "registration", "xlsx")
        if action == "paid":
            body = {"action": "confirm"}
        elif action == "release":
            body = {"action": "release_unpaid"}
        elif action in TASK_ACTIONS:
            body = {"action": action}
        elif action == "ask":
            body = {"action": "ask_to_confirm"}
        else:
            raise Problem("not_found")
        job = await visitor.api.call(
            JobOut, "POST", f"/v1/events/{event_id}/actions", {**body, "people": selection}
        )
        return visitor.redirect(f"/console/events/{event_id}/jobs/{job.id}")


def ticked_orders(fields: Fields) -> Fields:
    """Return a filter that selects the orders ticked in the form; empty if none is ticked."""
    ticked = [name.removeprefix(_CHECKBOX_PREFIX) for name in fields if name.startswith(_CHECKBOX_PREFIX)]
    return {"registrations": ",".join(ticked)} if ticked else {}


def has_guest_list(event: EventOut, totals: EventSummary) -> bool:
    """Whether the event has the separate page for applications and invitations."""
    has_applications = takes_applications(event) or bool(totals.registrations.get("applied"))
    return has_applications or event.invited_only or totals.has_invitations


def _normalize_addon_filter(event: EventOut, selection: Fields) -> Fields:
    """Turn a ticket type filter into an `addon` filter if it names an add-on."""
    addon_keys = {ticket_type.key for ticket_type in event.ticket_types if ticket_type.addon_to is not None}
    return {
        "addon" if name == "category" and value in addon_keys else name: value
        for name, value in selection.items()
    }


class _Shortcut(NamedTuple):
    """A link to a common selection, with the number of its tickets or orders."""

    label: str
    total: int
    filters: Fields


def _best_sellers(visitor: Visitor, event: EventOut, totals: EventSummary) -> list[_Shortcut]:
    """Return the shortcuts to the most sold tickets and donations, if there are several."""
    seats_per_ticket = {ticket_type.key: ticket_type.admits or 1 for ticket_type in event.ticket_types}
    shortcuts = []
    for keys, title in ticket_type_filters(visitor, event).items():
        type_totals = [row for row in totals.tickets if row.ticket_type in keys.split(",")]
        # `taken` counts seats, of which a group ticket has several.
        sold = sum(row.taken // seats_per_ticket[row.ticket_type] for row in type_totals)
        shortcuts.append(_Shortcut(title, sold, {"status": "confirmed,held", "category": keys}))
    if len(shortcuts) <= 1:
        return []
    shortcuts.sort(key=lambda shortcut: -shortcut.total)
    donation_keys = {ticket_type.key for ticket_type in event.ticket_types if ticket_type.is_donation}
    donations = [shortcut for shortcut in shortcuts if shortcut.filters["category"] in donation_keys]
    tickets = [shortcut for shortcut in shortcuts if shortcut not in donations]
    return tickets[:_TICKETS_SHOWN] + donations[:_TICKETS_SHOWN]


def shortcuts_of(
    visitor: Visitor, event: EventOut, totals: EventSummary, selection: Fields | None
) -> Iterator[Link]:
    """Yield links for the common filters that have matches.

    "Going", "everybody" and the waitlist count people, ticket types count tickets, and the others orders.
    `selection` is None on the page of applications and invitations, which shows the same links.
    """
    words = visitor.text["shortcuts"]
    status_labels = visitor.text["person_status"]
    admission_keys = {ticket_type.key for ticket_type in event.ticket_types if ticket_type.is_for_people}
    admission_totals = [total for total in totals.tickets if total.ticket_type in admission_keys]
    orders_by_payment_state = totals.payments.registrations if totals.payments else {}
    uses_guest_list = has_guest_list(event, totals) or bool(totals.registrations.get("declined"))
    ended_statuses = (*_ENDED_STATUSES, "declined") if uses_guest_list else _ENDED_STATUSES
    waitlisted_count = sum(total.waiting for total in admission_totals)
    draw_ticket_count = count_draw_tickets(event, totals)
    seated_count = sum(total.taken for total in admission_totals)
    # The default selection includes people on the waitlist or in a draw. If there are any, "going" selects
    # only confirmed and reserved ("held") orders.
    if not uses_guest_list:
        everybody_count = seated_count + waitlisted_count + draw_ticket_count
        first_shortcut = _Shortcut(words["everybody"], everybody_count, default_selection(event))
    elif waitlisted_count or draw_ticket_count:
        first_shortcut = _Shortcut(words["going"], seated_count, {"status": "confirmed,held"})
    else:
        first_shortcut = _Shortcut(words["going"], seated_count, default_selection(event))
    shortcuts: list[tuple[str, int, Fields]] = [  # with the fields of `_Shortcut`
        first_shortcut,
        (words["due"], orders_by_payment_state.get("due", 0), {"payment": "due"}),
        (words["refund"], orders_by_payment_state.get("refund_owed", 0), {"payment": "refund_owed"}),
        (words["waitlist"], waitlisted_count, {"status": "waitlisted"}),
        (visitor.text["draw"]["entries"], totals.registrations.get("entered", 0), {"status": "entered"}),
        (status_labels["unverified"], totals.registrations.get("unverified", 0), {"status": "unverified"}),
        (words["returned"], totals.returned_mails, {"mail": "returned"}),  # bounced mails
        (words["twice"], totals.registered_twice, {"twice": "true"}),
        (words["suspicious"], totals.suspicious_orders, {"suspicious": "true"}),
        *_best_sellers(visitor, event, totals),
        (
            words["not_going" if uses_guest_list else "ended"],
            sum(totals.registrations.get(name, 0) for name in ended_statuses),
            {"status": ",".join(ended_statuses)},
        ),
    ]
    base = f"/console/events/{event.id}"
    if selection is None or has_guest_list(event, totals):
        yield Link(words["guests"], f"{base}/guests", current=selection is None)
    path = f"{base}/people" if selection is None else ""
    for label, count, query in shortcuts:
        # The link to the default selection is shown even if its count is 0.
        if count or query == default_selection(event):
            current = _normalize_addon_filter(event, query) == selection
            separator = " · " if label[-1:].isdigit() else " "  # as in "Table for 8"
            yield Link(
                f"{label}{separator}{visitor.fmt.count(count)}", f"{path}?{urlencode(query)}", current=current
            )
