"""The "Are you sure?" pages for admin console actions that send mail, cancel tickets or close a sale.

Suppose an organizer submits a new venue. The form's handler saves nothing yet, and returns `ask_confirmation`
with the name "move_event". That page says how many people will get a mail, and repeats the form in hidden
fields, adding `sure=move_event`. Confirming posts it to the same handler, which now saves. If a form needs
several confirmations, `sure` collects their names, separated by spaces. No JavaScript is needed.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, Final

from veltrix.domain import limits
from veltrix.domain.events.event import Text
from veltrix.domain.identifiers import SERIES
from veltrix.features.followers.operations import SaleAlertsOut
from veltrix.features.invitations.schemas import InvitationPage
from veltrix.features.organizers.presentations import PresentationOut
from veltrix.features.registrations.lists import RegistrationPage
from veltrix.formats.formatting.venues import Attendance, attendance_with, takes_online_seat
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.registration_requests import parse_instant
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.events import event_json, is_hybrid, summary_of
from veltrix.pages.console.common.pages import Fields, Visitor
from veltrix.pages.console.common.presentations import presentation_path
from veltrix.pages.console.common.ticket_types import ticket_types

ANNOUNCED_FIELDS: Final = ("starts_at", "ends_at", "time_zone", "venue", "days")
"""The event fields whose changes are mailed to attendees."""
_CONTROL_FIELDS: Final = ("csrf", "lang", "sure")
"""The fields that are not copied from the original form."""
_ACTIVE_STATUSES: Final = ("confirmed", "held", "waitlisted", "applied", "entered")
"""The registrations that have a ticket or await one: by payment, waitlist, approval or draw."""
_NON_DESTRUCTIVE_CONFIRMATIONS: Final = (
    "open_event",
    "approve_person",
    "admit_person",
    "waitlist_person",
    "confirm_person",
    "remind_person",
    "remind_invited",
    "enough_person",
    "move_person",
    "catch_up",
    "move_draw",
    "move_event",
    "move_opening",
    "add_room",
    "move_slots",
    "doubtful_slots",
    "change_vat",
    "reissue_invoices",
)
"""The confirmations that are not styled as dangerous, by their key in the translations (`questions`)."""


def has_confirmed(fields: Fields) -> bool:
    """Whether the member has already confirmed the form."""
    return "sure" in fields


def ask_confirmation(  # noqa: PLR0913 - one parameter per optional part of the page
    visitor: Visitor,
    event: EventOut | None,
    fields: Fields,
    name: str,
    people: int,
    who: str = "",
    money: str = "",
    choice: str = "",
    offer_later_occurrences: bool = False,
    preview: Mapping[str, Any] | None = None,
    *,
    note: str = "",
    tickets: Sequence[tuple[int, str, str]] = (),
    back_url: str = "",
    announced: Sequence[tuple[str, str, str]] | None = None,
    preselected: bool = True,
    lines: Sequence[tuple[str, str]] = (),
    options: Sequence[tuple[str, str]] = (),
    effects: str = "",
) -> HttpResponse:
    """Render the confirmation page whose texts are stored under `name`.

    - `people`: the number of mail recipients.
    - `who`, `money`, `effects`: the values of the texts' placeholders with these names.
    - `choice`: the name of an extra field and of its label. As a checkbox, it is checked if `preselected`.
    - `options`, `note`: the extra field's (value, label) pairs with the default first, and a text below.
    - `offer_later_occurrences`: whether to offer applying the action to later occurrences of the series.
    - `preview`: the changes (`new`) and the affected occurrences (`dates`).
    - `tickets`: tickets as (number, name, price), of which one must be selected.
    - `lines`: what the question is about, as (label, remark).
    - `back_url`: the URL of the previous page, if it differs from the form's URL.
    - `announced`: changes as (field, old, new), which can be announced with a note or made silently.
    """
    texts, mail_notice = visitor.text["questions"], _mail_notice(visitor, fields, name, people)
    values = {"who": who, "money": money, "effects": effects}
    control_fields = _CONTROL_FIELDS if announced is None else (*_CONTROL_FIELDS, "change_note")
    # The question's parts, such as its title, become template variables. `{told}` says who gets a mail.
    parts = {part: text.format(told=mail_notice, **values) for part, text in texts[name].items()}
    return visitor.page(
        "confirmation.html",
        event=event,
        sent=[(field, value) for field, value in fields.items() if field not in control_fields],
        announced=announced,
        change_note=fields.get("change_note", ""),
        note_max_chars=limits.CHANGE_NOTE_MAX_CHARS,
        preselected=preselected,
        sure=f"{fields.get('sure', '')} {name}".strip(),
        harmless=name in _NON_DESTRUCTIVE_CONFIRMATIONS,
        choice=choice,
        options=options,
        later=offer_later_occurrences,
        note=note,
        tickets=tickets,
        lines=lines,
        page_before=back_url,
        preview=preview,
        choice_text=texts["choices"][choice].format(**values) if choice and not options else "",
        **parts,
    )


def _mail_notice(visitor: Visitor, fields: Fields, name: str, people: int) -> str:
    texts = visitor.text["questions"]
    custom_notice = texts[name].get("mailed")  # replaces the standard sentence about who gets a mail
    notice: str = custom_notice or texts["mails" if people else "mails_zero"].format(count=people)
    if fields.get("notify") == "no" and name == "later_dates":  # a silent change to later occurrences
        notice = texts["mails_zero"]
    elif people or custom_notice:
        notice = visitor.mail_notice(f"{notice} {texts[name].get('mail_content', '')}".strip())
    return notice


async def count_recipients(
    visitor: Visitor, event: EventOut, statuses: Sequence[str] = _ACTIVE_STATUSES
) -> int:
    """Count the registrations that are notified about changes to the event."""
    if event.status == "draft":
        return 0
    counts = (await summary_of(visitor, event.id)).registrations
    return sum(counts.get(status, 0) for status in statuses)


async def _count_join_link_recipients(visitor: Visitor, event: EventOut, join_url: str | None) -> int:
    """Count the orders that are mailed a new link to join. For a whole series, this is an upper bound."""
    if join_url and is_hybrid(event) and not event.id.startswith(SERIES):
        presentation = await visitor.api.read(PresentationOut, presentation_path(event.id))
        # Only the holders of these ticket types get the link. The filter needs the keys of all their price
        # steps (successive prices, such as early bird and regular).
        online_keys = presentation.join_ticket_types or []
        price_step_keys = []
        for ticket_type in ticket_types(event):
            if ticket_type.key in online_keys:
                price_step_keys += ticket_type.keys
        if keys := ",".join(price_step_keys):
            # The API returns a total only for a search, so search for a blank text.
            query = {"q": " ", "status": "confirmed", "category": keys}
            page = await visitor.api.read(
                RegistrationPage, f"/v1/events/{event.id}/registrations", **query, limit=1
            )
            if page.complete:
                return page.total or 0
    return await count_recipients(visitor, event, ["confirmed"])


async def unanswered_invitations(visitor: Visitor, event: EventOut) -> int:
    """Count the invitees who have not replied. They are also notified of a new time or place."""
    if event.status != "open":
        return 0
    invited = (await visitor.api.read(InvitationPage, f"/v1/events/{event.id}/invitations", limit=1)).counts
    # `none` counts invitees without a reply, including those whose invitation is still unsent.
    return invited.none - invited.unsent


async def next_settings_confirmation(
    visitor: Visitor, event: EventOut, changes: dict[str, Any], given_confirmations: str = ""
) -> tuple[str, int] | None:
    """Return the name of the next confirmation that these changes need, and the number of people affected.

    `changes` is the body of the API request that would edit the event, and `given_confirmations` is the
    form's `sure` field. None means that the changes can be saved.
    """
    if event.status not in ("open", "closed"):  # a draft concerns nobody, and the API refuses the others
        return None
    people = await count_recipients(visitor, event)
    current = event_json(event)
    now_ms = visitor.console.clock.now_ms()
    sale_windows = changes.get("windows", current["windows"])
    closes_sale = _open_at(current["windows"], now_ms) and not _open_at(sale_windows, now_ms)
    existing_code_ids = {code.id for code in event.access_codes or ()}
    new_codes = [code for code in changes.get("access_codes", ()) if code.get("id") not in existing_code_ids]
    changes_time_or_place = any(
        name in changes and changes[name] != current[name] for name in ANNOUNCED_FIELDS
    )
    if changes_time_or_place:
        people += await unanswered_invitations(visitor, event)
    needed_confirmations = {
        "add_room": _gains_room(current, changes),
        "move_event": bool(people) and changes_time_or_place,
        # With `locks`, the code's ticket types can no longer be bought without a code.
        "lock_event": any(code.get("locks", True) for code in new_codes),
        "close_event": closes_sale and event.status == "open",
    }
    confirmed = given_confirmations.split()
    # `join_url` is the link to an online event. Its change concerns only confirmed attendees.
    has_new_link = "join_url" in changes and changes["join_url"] != current.get("join_url")
    if has_new_link and not changes_time_or_place and "new_join_url" not in confirmed:
        attendees = await _count_join_link_recipients(visitor, event, changes["join_url"])
        if attendees:
            return "new_join_url", attendees
    # A new closing time of the draw concerns only the people who have entered it.
    old_draw, new_draw = current.get("draw"), changes.get("draw")
    moves_draw = old_draw and new_draw and old_draw["closes_at"] != new_draw["closes_at"]
    if moves_draw and "move_draw" not in confirmed:
        entrants = await count_recipients(visitor, event, ["entered"])
        if entrants:
            return "move_draw", entrants
    moves_opening = _opening(sale_windows) != _opening(current["windows"])
    if moves_opening and "move_opening" not in confirmed and not event.id.startswith(SERIES):
        alerts = await visitor.api.read(SaleAlertsOut, f"/v1/events/{event.id}/sale-alerts")
        if alerts.told:
            return "move_opening", alerts.told
    for name, applies in needed_confirmations.items():
        if applies and name not in confirmed:
            return name, people
    return None


def _opening(windows: list[dict[str, Any]]) -> int | None:
    return parse_instant(windows[0]["opens_at"] or "") if windows else None


def _gains_room(current: dict[str, Any], changes: dict[str, Any]) -> bool:
    """Whether an online event gets a venue, for which all its tickets then count."""

    def is_online(event: dict[str, Any]) -> bool:
        venue = Text(**event["venue"]) if event.get("venue") else None
        return attendance_with(venue, event.get("join_url") or None) is Attendance.ONLINE

    has_online_seats = any(takes_online_seat(step["pools"]) for step in current["categories"])
    gets_venue = changes.get("venue") and is_online(current) and not is_online(current | changes)
    return bool(gets_venue) and not has_online_seats


def _open_at(windows: list[dict[str, Any]], now_ms: int) -> bool:
    """Whether the sale is open at `now_ms`, as it always is without `windows`.

    Invalid times are left for the API to reject.
    """

    def parse_ms(text: str | None, default: float) -> float:
        try:
            return default if text is None else datetime.fromisoformat(text).timestamp() * 1000
        except ValueError:
            return now_ms

    return not windows or any(
        parse_ms(window["opens_at"], 0) <= now_ms < parse_ms(window["closes_at"], float("inf"))
        for window in windows
    )
