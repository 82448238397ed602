"""Asks before an action that mails people, ends tickets or closes a sale: the page says whom it concerns.

The question is a page with the same form, so it works without scripts. Programs that use the API are not
asked.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, Final

from veltrix.console.common.events import event_json
from veltrix.console.common.pages import Fields, Visitor
from veltrix.domain import limits
from veltrix.invitations.schemas import InvitationPage
from veltrix.registrations.summaries import EventSummary
from veltrix.schemas.events import EventOut
from veltrix.web.requests import HttpResponse

ANNOUNCED_FIELDS: Final = ("starts_at", "ends_at", "time_zone", "venue", "days")
_OWN: Final = ("csrf", "lang", "sure")
_ACTIVE: Final = ("confirmed", "held", "waitlisted", "applied", "entered")
_HARMLESS: Final = (
    "open_event",
    "approve_person",
    "confirm_person",
    "remind_person",
    "remind_invited",
    "enough_person",
    "move_person",
    "catch_up",
    "move_draw",
    "move_event",
    "move_slots",
)


def confirmed(fields: Fields) -> bool:
    """Whether the member has answered the question already."""
    return "sure" in fields


def ask(  # noqa: PLR0913 - each is a part of the page that some question has
    visitor: Visitor,
    event: EventOut | None,
    fields: Fields,
    name: str,
    people: int,
    who: str = "",
    money: str = "",
    choice: str = "",
    later: bool = False,
    preview: Mapping[str, Any] | None = None,
    *,
    note: str = "",
    seats: Sequence[tuple[int, str, str]] = (),
    back: str = "",
    announced: Sequence[tuple[str, str, str]] | None = None,
    preselected: bool = True,
    options: Sequence[tuple[str, str]] = (),
) -> HttpResponse:
    """The page that asks the question with this name in the texts. `people` get a mail, and `money` moves.
    `choice` is something that they can have as well, which is a field and a text of this name. `later`: the
    same can happen to all later dates. `preview` has what is `new`, and for which `dates`. `note` follows the
    choice. One of `seats` (number, name, price) must be chosen. `back` is the page before, if its address is
    not the form's. `announced` (field, before, now) are changes that can have a note, or be silent.
    `options` are the values of the choice with their labels, the suggested one first."""
    words = visitor.text["questions"]
    own_promise = words[name].get("mailed")
    told = own_promise or words["mails" if people else "mails_zero"].format(count=people)
    if fields.get("notify") == "no" and name == "later_dates":
        told = words["mails_zero"]
    elif people or own_promise:
        told = visitor.promise(f"{told} {words[name].get('mail_content', '')}".strip())
    own = _OWN if announced is None else (*_OWN, "change_note")
    return visitor.page(
        "confirmation.html",
        event=event,
        sent=[(field, value) for field, value in fields.items() if field not in own],
        announced=announced,
        change_note=fields.get("change_note", ""),
        note_max_chars=limits.CHANGE_NOTE_MAX_CHARS,
        preselected=preselected,
        sure=f"{fields.get('sure', '')} {name}".strip(),
        harmless=name in _HARMLESS,
        choice=choice,
        options=options,
        later=later,
        note=note,
        seats=seats,
        page_before=back,
        preview=preview,
        choice_text=words["choices"][choice].format(money=money, who=who) if choice else "",
        **{part: text.format(told=told, who=who, money=money) for part, text in words[name].items()},
    )


async def people_of(visitor: Visitor, event: EventOut, statuses: Sequence[str] = _ACTIVE) -> int:
    """The registrations whose people are told when something happens to the event."""
    if event.status == "draft":
        return 0
    counts = (await visitor.api.read(EventSummary, f"/v1/events/{event.id}/summary")).registrations
    return sum(counts.get(status, 0) for status in statuses)


async def unanswered_invitations(visitor: Visitor, event: EventOut) -> int:
    """The invited people who hear of a new time or place although they have not registered."""
    if event.status != "open":
        return 0
    invited = (await visitor.api.read(InvitationPage, f"/v1/events/{event.id}/invitations", limit=1)).counts
    return invited.none - invited.unsent


async def settings_question(
    visitor: Visitor, event: EventOut, changes: dict[str, Any], sure: str = ""
) -> tuple[str, int] | None:
    """The next question before these changes of an event, and the number of people it concerns. `sure` has
    those that were answered already."""
    if event.status not in ("open", "closed"):  # a draft concerns nobody, and the API refuses the others
        return None
    people = await people_of(visitor, event)
    current, now_ms = event_json(event), visitor.console.clock.now_ms()
    windows = changes.get("windows", current["windows"])
    closes = _open_at(current["windows"], now_ms) and not _open_at(windows, now_ms)
    known = {code.id for code in event.access_codes or ()}
    new = [each for each in changes.get("access_codes", ()) if each.get("id") not in known]
    moves = any(name in changes and changes[name] != current[name] for name in ANNOUNCED_FIELDS)
    if moves:
        people += await unanswered_invitations(visitor, event)
    questions = {
        "move_event": bool(people) and moves,
        "lock_event": any(each.get("locks", True) for each in new),
        "close_event": closes and event.status == "open",
    }
    answered = sure.split()
    has_new_link = "join_url" in changes and changes["join_url"] != current.get("join_url")
    if has_new_link and not moves and "new_join_url" not in answered:
        holders = await people_of(visitor, event, ["confirmed"])
        if holders:
            return "new_join_url", holders
    before, after = current.get("draw"), changes.get("draw")
    if before and after and before["closes_at"] != after["closes_at"] and "move_draw" not in answered:
        entrants = await people_of(visitor, event, ["entered"])
        if entrants:
            return "move_draw", entrants
    return next(((name, people) for name, asks in questions.items() if asks and name not in answered), None)


def _open_at(windows: list[dict[str, Any]], now_ms: int) -> bool:
    """Whether people can register at this time. A time that cannot be read is the API's to refuse."""

    def instant(text: str | None, default: float) -> float:
        try:
            return default if text is None else datetime.fromisoformat(text).timestamp() * 1000
        except ValueError:
            return now_ms

    return not windows or any(
        instant(each["opens_at"], 0) <= now_ms < instant(each["closes_at"], float("inf")) for each in windows
    )
