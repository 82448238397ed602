"""Defines the dialogs of an event's Settings tab: their form fields and the options that they offer.

All settings form one flat mapping of field names to strings (`Fields`), and each dialog edits a few of them.
Lists are numbered rows of fields: `q2.label` is the label of the third checkout question. `settings.py`
renders a dialog's template with a `DialogView`, which fills the template's select boxes.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from datetime import date, datetime, timedelta
from functools import cache
from typing import Final, NamedTuple
from zoneinfo import available_timezones

from veltrix.domain import limits
from veltrix.domain.events.event import SETTINGS, QuestionKind
from veltrix.domain.events.local_times import instant_ms
from veltrix.domain.events.settings import Setting
from veltrix.domain.events.times import UnknownTime
from veltrix.domain.money.refunds import cap_refund_deadlines, delayed
from veltrix.domain.orders.registration import PromisedRefund
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.formats.formatting.refund_terms import refund_terms, terms_before_entry
from veltrix.foundation.schemas.events import EventOut
from veltrix.pages.console.common.event_sentences import EventSentences
from veltrix.pages.console.common.events import answer_labels, summary_of, text_of, ticket_type_choices
from veltrix.pages.console.common.forms import parse_cancellation_deadline, refund_steps
from veltrix.pages.console.common.pages import Fields, Visitor
from veltrix.pages.console.common.whole_series import SeriesAsEventApi
from veltrix.pages.console.setup import question_rows
from veltrix.pages.console.setup.event_patches import REMINDER_PREFIX

_ADVANCED_PAGE: Final = "/settings/advanced"
_QUESTIONS_PAGE: Final = "/settings/questions"
_HOUR_MS: Final = 3_600_000
_DEADLINE_HOURS: Final = (2, 12, 24, 48, 72, 168, 336, 720, 1440, 2160)
_REMINDER_HOURS: Final = (2, 24, 72, 168)
_HOLD_MINUTES: Final = (10, 15, 30, 60, 120, 720, 1440, 2880, 4320)

Options = list[tuple[str, str]]
"""The value and the label of each option of an input."""


class SettingsDialog(NamedTuple):
    """The definition of one settings dialog."""

    field_pattern: str
    """A regular expression that matches the dialog's field names."""
    page: str = "/settings"
    """The path, relative to the event, of the page that opens the dialog."""
    row_letter: str = ""
    """The field prefix letter if the dialog edits one row of a list, such as `q` for questions."""

    def has_field(self, name: str) -> bool:
        return re.fullmatch(self.field_pattern, name) is not None


SETTINGS_DIALOGS: Final[Mapping[str, SettingsDialog]] = {
    "details": SettingsDialog("title|description"),
    "time": SettingsDialog("begins|ends|time_zone"),
    "venue": SettingsDialog("venue|join_url"),
    "period": SettingsDialog("opens|closes"),
    "waitlist": SettingsDialog("waitlist"),
    "draw": SettingsDialog("draw|draw_closes|draw_beacon|draw_payment_days"),
    "approval": SettingsDialog("needs_approval|approval_days|one_application"),
    "invited": SettingsDialog("invited_only|hides_details"),
    "methods": SettingsDialog("online|transfer|at_door|account_holder|iban|days"),
    "refunds": SettingsDialog(r"returning|returning_until|back\..*"),
    "reminders": SettingsDialog(r"reminder\..*"),
    "names": SettingsDialog("attendee_names", _QUESTIONS_PAGE),
    "question": SettingsDialog(r"q\d+\..*", _QUESTIONS_PAGE, row_letter="q"),
    "item": SettingsDialog(r"r\d+\..*", "/programme", row_letter="r"),
    "languages": SettingsDialog(r"language\..*", _ADVANCED_PAGE),
    # Whether attendees may pass their tickets on to somebody else.
    "passing": SettingsDialog("passing_on", _ADVANCED_PAGE),
    # How long tickets are reserved during an online payment.
    "holds": SettingsDialog("minutes|waitlist_minutes", _ADVANCED_PAGE),
    # Details of payment by bank transfer.
    "transfer": SettingsDialog("transfers_in_time|transfer_grace_days|ends_days|bic", _ADVANCED_PAGE),
    "prorated": SettingsDialog("prorated"),
    "additions": SettingsDialog("separate_invoices", _ADVANCED_PAGE),
    "cash": SettingsDialog("cash_at_door", _ADVANCED_PAGE),
    # How many unpaid tickets one IP network or e-mail address may reserve.
    "unpaid": SettingsDialog("limits_unpaid|network_percent|mailbox_seats", _ADVANCED_PAGE),
    "retention": SettingsDialog("delete|kept_days", _ADVANCED_PAGE),
}


def _refund_policy_fields(returning: str, full_refund_hours: int | None = None) -> Fields:
    """Return the form fields of preset refund terms.

    `returning` is "1" if buyers may cancel, and `returning_until` is their deadline (empty for the start).
    Each `back` row is a refund step: `back.0.percent=100` with `back.0.hours=24` refunds everything until 24
    hours before the start. Without steps, the organizer decides each refund.
    """
    fields = {f"back.{row}.percent": "" for row in range(limits.REFUND_STEPS_MAX)}
    if full_refund_hours is not None:
        fields |= {"back.0.percent": "100", "back.0.hours": str(full_refund_hours)}
    return fields | {"returning": returning, "returning_until": ""}


_FULL_REFUND_HOURS: Final = (0, 24, 168, 336, 720)
REFUND_TERMS: Final[Mapping[str, Fields]] = {
    "undecided": _refund_policy_fields(returning="1"),
    **{f"full-{hours}": _refund_policy_fields("1", hours) for hours in _FULL_REFUND_HOURS},
    "none": _refund_policy_fields(returning=""),
}
"""The presets that the field `terms` offers, each with the form fields that it sets."""


def row_number(fields: Fields, letter: str, key: str) -> int:
    """Return the number of the row to edit: 2 for the letter "q" and the key "diet" if `q2.key=diet`.

    For an unknown key, return the first row that is unsaved (has no key), or else the next free number.
    """
    pattern = re.compile(rf"{letter}(\d{{1,4}})\.", re.ASCII)
    rows = sorted({int(match[1]) for match in map(pattern.match, fields) if match})
    # Reversed, so that the first of several unsaved rows wins.
    row_by_key = {fields.get(f"{letter}{row}.key", ""): row for row in reversed(rows)}
    return row_by_key.get(key, row_by_key.get("", max(rows, default=-1) + 1))


def programme_days(visitor: Visitor, event: EventOut) -> Options:
    """Return the day number (from 1) and label of each day on which a programme item can be placed."""
    first, last = (date.fromisoformat(time[:10]) for time in (event.starts_at, event.ends_at))
    day_count = max([(last - first).days + 1, *(item.day for item in event.programme)])
    # An event that lists its `days` may have gaps, which are offered only if an item is already there.
    used_offsets = {(date.fromisoformat(day.starts_at[:10]) - first).days for day in event.days}
    used_offsets |= {item.day - 1 for item in event.programme}
    return [
        (str(day + 1), visitor.fmt.day(first + timedelta(days=day), event.time_zone, weekday=True))
        for day in range(min(day_count, limits.PROGRAMME_DAYS_MAX))
        if not event.days or day in used_offsets
    ]


class DrawLocks(NamedTuple):
    """The settings of a draw that can no longer be changed."""

    terms: bool = False
    """Locks whether the event has a draw, and whether it uses the public randomness beacon."""
    time: bool = False
    """Locks the time at which entries close."""


async def draw_locks(visitor: Visitor, event: EventOut) -> DrawLocks:
    """Return what is locked: the terms once somebody has entered, and everything once entries have closed."""
    if event.draw is None or event.status == "draft":
        return DrawLocks()
    totals = await summary_of(visitor, event.id)
    has_passed = datetime.fromisoformat(event.draw.closes_at).timestamp() * 1000 <= visitor.fmt.now_ms
    return DrawLocks(terms=has_passed or bool(totals.draw and totals.draw.has_entries), time=has_passed)


class DialogView:
    """The options of a dialog's inputs: the presets, plus any custom values set through the API."""

    def __init__(self, visitor: Visitor, event: EventOut, fields: Fields) -> None:
        self._visitor = visitor
        self._event = event
        self._fields = fields
        self._sentences = EventSentences(visitor, event)
        self.is_paid = self._sentences.is_paid
        self.allocation = self._sentences.allocation()
        self.has_beacon_relays = visitor.console.settings.current.has_beacon_relays

    def settings(self, part: str) -> dict[str, Setting]:
        return {name: setting for name, setting in SETTINGS.items() if SETTINGS_DIALOGS[part].has_field(name)}

    def time_zones(self) -> list[str]:
        return _time_zones()

    def days(self) -> Options:
        return programme_days(self._visitor, self._event)

    def question_kinds(self) -> Options:
        kinds = dict.fromkeys((QuestionKind.TEXT, QuestionKind.YES_NO, *QuestionKind))
        return [(kind.value, self._visitor.text["question_kinds"][kind.value]) for kind in kinds]

    def tickets(self, row: int) -> dict[str, str]:
        questions = self._event.form.questions
        chosen = questions[row].ticket_types if row < len(questions) else ()
        return ticket_type_choices(self._visitor, self._event, chosen)

    def conditions(self, row: int) -> Options:
        """Return the answers to earlier questions that can be a condition for showing this question.

        A value such as "diet vegan" is a question's key and an answer's key. The current condition may name
        several answers, so it is added as an option of its own.
        """
        selected_question, _, selected_answers = self._fields.get(f"q{row}.only_if", "").partition(" ")
        options = {}
        for question in self._event.form.questions[:row]:
            labels = answer_labels(self._visitor, question)
            offered_answers = list(labels)
            if question.key == selected_question:
                offered_answers.append(selected_answers)
            for answers in offered_answers:
                text = " / ".join(labels.get(key, key) for key in answers.split())
                options[f"{question.key} {answers}"] = f"{text_of(question.label, self._visitor)} · {text}"
        return list(options.items())

    def choices(self, row: int) -> list[str]:
        return question_rows.choices_of(self._fields, row)

    def deadlines(self, name: str, at_start: str) -> Options:
        """Return the deadline options of a field. `at_start` is the value for the start of the event."""
        hours = _with_custom_values(_DEADLINE_HOURS, [self._fields.get(name, "")])
        return [(str(hour or at_start), self._sentences.until(hour)) for hour in (0, *hours)]

    def durations(self, name: str) -> Options:
        minutes = _with_custom_values(_HOLD_MINUTES, [self._fields.get(name, "")])
        return [(str(count), self._sentences.duration(count)) for count in minutes]

    def reminders(self) -> Options:
        entered = (
            name.removeprefix(REMINDER_PREFIX) for name in self._fields if name.startswith(REMINDER_PREFIX)
        )
        hours = _with_custom_values(_REMINDER_HOURS, entered)
        return [(f"{REMINDER_PREFIX}{hour}", self._sentences.before_start(hour)) for hour in reversed(hours)]

    def terms_options(self) -> Options:
        sentences = self._sentences
        full_refund_labels = {
            hours: sentences.say("full_refund", until=sentences.until(hours)) for hours in _FULL_REFUND_HOURS
        }
        return [
            ("undecided", sentences.say("cancelling_undecided", until=sentences.until(0))),
            *((f"full-{hours}", text[:1].upper() + text[1:]) for hours, text in full_refund_labels.items()),
            ("none", sentences.say("no_cancelling")),
            ("", self._visitor.text["settings"]["own_terms"]),
        ]

    def chosen_terms(self) -> str:
        """Return the name of the selected preset refund terms; empty for custom terms."""
        fields = self._fields
        presets = (
            name
            for name, terms in REFUND_TERMS.items()
            if all(fields.get(field, "") == text for field, text in terms.items())
        )
        return fields.get("terms", next(presets, "") if fields.get("returning") else "none")

    def refund_rows(self) -> range:
        """Return the refund rows to show: the filled ones (at least one), plus one if `more` was pressed."""
        filled = [row for row in range(limits.REFUND_STEPS_MAX) if self._fields.get(f"back.{row}.percent")]
        row_count = max(filled, default=0) + 1
        if "more" in self._fields:
            row_count += 1
        return range(min(row_count, limits.REFUND_STEPS_MAX))

    def may_add_refund(self) -> bool:
        has_first = bool(self._fields.get("back.0.percent"))
        return has_first and len(self.refund_rows()) < limits.REFUND_STEPS_MAX

    def refund_preview(self) -> str:
        """Return the refund terms as buyers will see them; empty if there are none or a number is invalid."""
        starts_ms = self._event.start
        if isinstance(starts_ms, UnknownTime) or not (self.is_paid and self._fields.get("returning")):
            return ""
        steps = refund_steps(self._fields)
        deadline_hours = parse_cancellation_deadline(self._fields) or 0
        numbers = [deadline_hours, *(value for step in steps for value in step.values())]
        if not isinstance(deadline_hours, int) or not all(isinstance(number, int) for number in numbers):
            return ""
        promised = [PromisedRefund(starts_ms - step["hours"] * _HOUR_MS, step["percent"]) for step in steps]
        terms = cap_refund_deadlines(promised, starts_ms - deadline_hours * _HOUR_MS)
        fmt = self._visitor.fmt
        if self._has_entry_times():
            return terms_before_entry(terms, starts_ms, fmt.language)
        # A series shows the terms of its first date for which no deadline has passed.
        lapsed_ms = fmt.now_ms - min((step.until_ms for step in terms), default=fmt.now_ms)
        shifts_ms = (date_ms - starts_ms for date_ms in self._separately_sold_starts_ms())
        shift_ms = next((shift_ms for shift_ms in shifts_ms if shift_ms > lapsed_ms), 0)
        return refund_terms(delayed(terms, shift_ms), fmt.now_ms, self._event.time_zone, fmt.language)

    def _has_entry_times(self) -> bool:
        """Whether buyers choose among several entry slots, each with its own deadlines."""
        admissions = {
            ticket_type.key for ticket_type in self._event.ticket_types if ticket_type.addon_to is None
        }
        rows = (item.slots for item in self._event.programme if item.slots)
        return sum(row.count for row in rows if admissions.intersection(row.ticket_types)) > 1

    def _separately_sold_starts_ms(self) -> list[int]:
        """Return the upcoming starts if the dialog edits a whole series that is no course."""
        api = self._visitor.api
        if not isinstance(api, SeriesAsEventApi) or api.whole_series.series.only_together:
            return []
        dates = (date for date in api.whole_series.upcoming if not date.undated)
        return [instant_ms(date.starts_at, self._event.time_zone) for date in dates]


def _with_custom_values(presets: Iterable[int], entered: Iterable[str]) -> list[int]:
    """Return the presets and the valid, nonzero numbers among `entered`, sorted."""
    return sorted({*presets, *(whole_number(text[:6]) or 0 for text in entered)} - {0})


@cache
def _time_zones() -> list[str]:
    return sorted(zone for zone in available_timezones() if "/" in zone and not zone.startswith("Etc/"))
