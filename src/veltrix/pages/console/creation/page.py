"""The admin console's page for creating an event: a short form with a preview beside it.

The organizer picks a kind of event, such as a single event or weekly tours, and fills in that kind's form.
While the organizer types, the fields are autosaved as a draft, which is not an event yet. On submission, they
are converted into a `Blueprint`: the API request bodies for the event and, if it repeats, its series. The
event is created with its sale not yet open, and the draft is deleted.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime, timedelta
from itertools import combinations
from math import ceil
from typing import Any, Final, NamedTuple
from zoneinfo import ZoneInfo

import msgspec
from markupsafe import Markup

from veltrix.domain import limits
from veltrix.domain.validation.event import is_time_zone
from veltrix.domain.values import replace
from veltrix.features.organizers.drafts import DraftOut
from veltrix.features.series.schemas import SeriesOut
from veltrix.features.upgrades.drafts import convert_draft
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.event_days import split_into_days
from veltrix.pages.console.common.events import localize_text
from veltrix.pages.console.common.forms import CURRENCIES, unique_key
from veltrix.pages.console.common.member_events import member_query, read_events
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.common.presentations import presentation_path
from veltrix.pages.console.common.seats import SavedHall, saved_halls
from veltrix.pages.console.creation.event_kinds import (
    EVENT_KINDS,
    ONE_EVENT,
    Blueprint,
    KindForm,
    date_fields,
)
from veltrix.pages.console.creation.hybrid import ONLINE, is_hybrid, with_online_ticket
from veltrix.pages.console.setup.event_presets import FREE_PRESET, PRESETS, SINGLE_EVENT_PRESETS
from veltrix.pages.console.setup.new_event import (
    ACCOUNT_FIELDS,
    PAYMENT_METHOD_FIELDS,
    build_event_body,
    create,
    validate_basics,
)
from veltrix.pages.console.tickets.slot_corrections import ask_about_doubtful_times
from veltrix.pages.site.common.cover_images import cover_svg
from veltrix.ports.access import Scope
from veltrix.ports.event_query import EventOrder, EventTrait

_DEFAULT_SETTINGS: Final[dict[str, Any]] = {
    "one_application": True,  # somebody with an active registration cannot apply again
    "hides_details": True,  # an invitation-only event hides its details from the uninvited
    "transfers_in_time": True,  # offer bank transfer only while the money can arrive in time
    "transfer_grace_days": limits.TRANSFER_GRACE_DAYS,
    "separate_invoices": True,  # an addition to a paid invoice gets an invoice of its own
}
"""The settings in which the console's new events differ from the defaults of the API."""
_DRAFT_ID_PATTERN: Final = r"[0-9a-f]{16,64}"
_UNSAVED_FIELDS: Final = frozenset({"csrf", "key", "later", "lang"})
_EXAMPLE_DATE_OFFSET: Final = timedelta(days=30)
"""How far in the future the preview's example date lies."""
_FIELD_BY_POINTER: Final = {
    "title": "title",
    "slug": "title",
    "venue": "venue",
    "join_url": "join_url",
    "time_zone": "time_zone",
    "starts_at": "begins",
    "ends_at": "ends",
    "days": "begins",
    "pools": "seats",
    "pools/1": "online_seats",
    "categories": "price",
    "hall": "rows",
    "programme": "titles",
    "payment": "pay",
    **{f"payment/transfer/{name}": name for name in ACCOUNT_FIELDS},
}
"""The form field that shows the errors of each JSON pointer in the request body."""


class NewEventPages(PageGroup):
    """Handlers of the form for a new event."""

    @console_page("GET", "/events/new", "newEvent", Scope.WRITE)
    async def new(self, visitor: Visitor) -> HttpResponse:
        """Show the form for a new event, either empty or restored from a saved draft."""
        draft_id = visitor.query.get("draft", "")
        if re.fullmatch(_DRAFT_ID_PATTERN, draft_id):
            draft_fields = (await visitor.api.read(DraftOut, f"/v1/drafts/{draft_id}")).fields
            return await self._form(visitor, convert_draft(draft_fields) | {"draft": draft_id})
        chosen = {"kind": visitor.query.get("kind", FREE_PRESET)}
        return await self._form(
            visitor, await _default_fields(visitor) | EVENT_KINDS[_kind_of(chosen)].initial | chosen
        )

    @console_form("/drafts", "saveDraft", Scope.WRITE)
    async def save_draft(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Autosave the form. The button `later` also leaves the page, and `discard` deletes the draft."""
        draft_id = fields.get("draft", "")
        if not re.fullmatch(_DRAFT_ID_PATTERN, draft_id):
            raise Problem("not_found")
        if "discard" in fields:
            await visitor.api.delete(f"/v1/drafts/{draft_id}")
            return visitor.redirect("/console", "deleted")
        await _save_draft(visitor, draft_id, fields)
        return visitor.redirect("/console", "draft_saved") if "later" in fields else HttpResponse(204)

    @console_form("/events/new/preview", "newEventPreview", Scope.WRITE)
    async def preview(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Preview the event page; respond with 204 while the input is invalid."""
        return await self._render_preview(visitor, fields) or HttpResponse(204)

    @console_form("/events/new", "createEvent", Scope.WRITE)
    async def create(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Create the event. The `look` (preview) and `add_date` buttons only redisplay the form."""
        fields = _expand_payment_methods(fields)
        if "look" in fields:
            return await self._form(visitor, fields)
        if "add_date" in fields:
            new_date_field = unique_key(f"begins.{len(date_fields(fields))}", set(fields))
            return await self._form(visitor, fields | {new_date_field: ""})
        if faults := validate_basics(fields, visitor.text["new_event"]):
            return await self._form(visitor, fields, invalid_body(), faults)
        language_fields = {f"language.{tag}": "1" for tag in visitor.request.page.branding.languages}
        try:
            blueprint = self._blueprint(language_fields | fields, await _halls(visitor, fields))
            if blueprint.times:
                question = ask_about_doubtful_times(visitor, None, fields, blueprint.times)
                if question:
                    return question
            response = await _create_blueprint(visitor, blueprint, fields)
        except Problem as problem:
            return await self._form(
                visitor, fields, problem, errors_by_field(visitor.faults(problem), fields)
            )
        # Discard the autosaved form. `member.events` is set for members who are restricted to certain events.
        if re.fullmatch(_DRAFT_ID_PATTERN, fields.get("draft", "")) and not visitor.member.events:
            await visitor.api.delete(f"/v1/drafts/{fields['draft']}")
        return response

    def _blueprint(self, fields: Fields, halls: list[SavedHall]) -> Blueprint:
        """Build the request bodies from the form. Raises `Problem`."""
        kind = _kind_of(fields)
        zone = fields.get("time_zone", "")
        if kind != ONE_EVENT and not is_time_zone(zone):
            raise invalid_body(FieldFault("/time_zone", "no_time_zone", {"given": zone}))
        form = KindForm(fields, {hall.event: hall.plan for hall in halls})
        blueprint = EVENT_KINDS[kind].complete(form, build_event_body(fields, self._now()))
        if is_hybrid(blueprint.event) and _offers_online_ticket(fields):
            event = with_online_ticket(blueprint.event, fields)
            return blueprint._replace(event=event, presentation={"join_categories": [ONLINE]})
        return blueprint

    def _now(self) -> datetime:
        return datetime.fromtimestamp(self.console.clock.now_ms() / 1000, ZoneInfo("UTC"))

    async def _render_preview(self, visitor: Visitor, fields: Fields) -> HttpResponse | None:
        """Render the event page with examples for empty fields; None if the input is invalid."""
        now = self._now()
        examples = {"title": visitor.text["events"]["unnamed"], "at_door": "1", "time_zone": "UTC"}
        examples["begins"] = f"{now + _EXAMPLE_DATE_OFFSET:%Y-%m-%dT19:00}"
        # Turn bank transfer off, so that the preview needs no bank account.
        filled = {name: text for name, text in fields.items() if text.strip()} | {"transfer": ""}
        try:
            body = msgspec.json.encode(build_event_body(examples | filled, now))
            response = await visitor.api.send("POST", "/v1/preview", body)
        except (Problem, TypeError):  # an unparsable amount cannot be encoded as JSON
            return None
        assert isinstance(response, HttpResponse), "a page does not stream"
        return response

    async def _form(
        self,
        visitor: Visitor,
        fields: Fields,
        problem: Problem | None = None,
        faults: Mapping[str, str] | None = None,
    ) -> HttpResponse:
        """Render the form with these values, and a preview of as much as they already describe."""
        fields = _expand_payment_methods(fields)
        fields["pay"] = " ".join(filter(fields.get, PAYMENT_METHOD_FIELDS))
        fields.setdefault("draft", visitor.new_key())
        kind = _kind_of(fields)
        halls = await _halls(visitor, fields)
        if kind == ONE_EVENT and fields.get("kind") not in SINGLE_EVENT_PRESETS:
            fields["kind"] = "other" if fields.get("price") else FREE_PRESET
        submitted = fields | {"lang": visitor.language}
        try:
            blueprint = self._blueprint(submitted, halls)
        except Problem:  # the form is not complete yet
            blueprint = Blueprint(build_event_body(submitted | {"begins": ""}, self._now()))
        return visitor.page(
            "new_event.html",
            problem,
            fields=fields,
            kind=kind,
            kinds=EVENT_KINDS,
            default_online_seats=limits.ONLINE_SEATS,
            offers_online_ticket=_offers_online_ticket(fields),
            presets={
                name: PRESETS[name] for name in (SINGLE_EVENT_PRESETS if kind == ONE_EVENT else (kind,))
            },
            halls=[(hall.event, hall.label) for hall in halls],
            date_fields=date_fields(fields),
            summary=blueprint.summary,
            ways_to_pay=_payment_method_options(visitor.text["new_event"]),
            currencies=[(code, code) for code in CURRENCIES],
            faults=faults or {},
            card=_build_preview_card(visitor, fields, blueprint.event),
        )


def _kind_of(fields: Fields) -> str:
    """Return the kind of event. For a single event, the `kind` field holds a preset name instead."""
    return fields["kind"] if fields.get("kind") in EVENT_KINDS else ONE_EVENT


def _offers_online_ticket(fields: Fields) -> bool:
    """Whether this kind of event is often attended online too."""
    return _kind_of(fields) in (ONE_EVENT, "course")


async def _halls(visitor: Visitor, fields: Fields) -> list[SavedHall]:
    """Return the seating plans that can be reused. Only the form for performances offers them."""
    return await saved_halls(visitor) if _kind_of(fields) == "performances" else []


async def _create_blueprint(visitor: Visitor, blueprint: Blueprint, fields: Fields) -> HttpResponse:
    """Create the event and its series, and redirect to the next step. Raises `Problem`."""
    event_id = await create(visitor, _with_defaults(blueprint.event, fields), fields.get("key", ""))
    if blueprint.presentation:
        await visitor.api.put(presentation_path(event_id), blueprint.presentation)
    if blueprint.needs_days:
        return visitor.redirect(f"/console/events/{event_id}/days/plan")
    if blueprint.series is None:
        return visitor.redirect(f"/console/events/{event_id}", "created")
    body = blueprint.series | {"event": event_id}
    try:
        series = await visitor.api.call(SeriesOut, "POST", "/v1/series", body, key=fields.get("key", ""))
    except Problem as problem:
        if problem.code == "invalid_body":  # the corrected form creates another event
            await visitor.api.delete(f"/v1/events/{event_id}")
        raise
    return visitor.redirect(f"/console/series/{series.id}", "created")


class PreviewCard(NamedTuple):
    """The preview beside the form. Missing and invalid values are omitted."""

    cover: Markup
    title: str
    details: list[str]
    prices: list[tuple[str, str]]


def _build_preview_card(visitor: Visitor, fields: Fields, event: dict[str, Any]) -> PreviewCard:
    fmt = visitor.fmt
    labels = visitor.text["new_event"]
    when = ""
    with suppress(ValueError, OverflowError):
        when = fmt.when(event["starts_at"], "UTC", event["ends_at"], short=True)
    capacity = event["pools"][0]["capacity"]
    details = [when, fields.get("venue", "")]
    if "join_url" in event:
        details.append(visitor.text["settings"]["is_online"])
    if isinstance(capacity, int) and len(event["pools"]) == 1:
        details.append(labels["seat_count"].format(count=capacity))
    prices = [
        (
            localize_text(ticket_type["title"], visitor),
            fmt.price(ticket_type["price"]["amount_minor"], ticket_type["price"]["currency"]),
        )
        for ticket_type in event["categories"]
        if "addon_to" not in ticket_type
        and isinstance(ticket_type["price"]["amount_minor"], int)
        and ticket_type["price"]["currency"] in CURRENCIES
    ]
    cover = Markup(cover_svg(fields["kind"], visitor.request.page.branding.colour))  # noqa: S704 - it has no user text
    return PreviewCard(
        cover,
        fields.get("title", "").strip() or visitor.text["events"]["unnamed"],
        list(filter(None, details)),
        prices,
    )


def _unpaid_limit(body: dict[str, Any], fields: Fields) -> dict[str, int]:
    """Return relaxed limits on unpaid tickets if payment is only possible at the door, and else no overrides.

    To prevent hoarding, one mailbox may hold only a few unpaid tickets, and one IP network only a percentage
    of the capacity. With payment at the door all tickets are unpaid, so both limits must fit a school class.
    """
    seats = body["pools"][0]["capacity"]
    payment_methods = [method for method in PAYMENT_METHOD_FIELDS if fields.get(method)]
    if payment_methods != ["at_door"] or not isinstance(seats, int):
        return {}
    percent = ceil(100 * limits.UNPAID_CLASS_TICKETS / max(seats, limits.UNPAID_CLASS_TICKETS))
    return {
        "mailbox_seats": limits.UNPAID_CLASS_TICKETS,
        "network_percent": max(percent, limits.UNPAID_NETWORK_PERCENT),
    }


def _with_defaults(body: dict[str, Any], fields: Fields) -> dict[str, Any]:
    """Add the settings that the form does not ask for."""
    defaults = _DEFAULT_SETTINGS | {"unpaid_limit": _unpaid_limit(body, fields)}
    if _kind_of(fields) == ONE_EVENT:
        defaults["days"] = split_into_days(body["starts_at"], body["ends_at"])
    return body | defaults


def _payment_method_options(labels: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Return the options of the `pay` field: each payment method, followed by their combinations."""
    choices = (
        methods
        for count in range(len(PAYMENT_METHOD_FIELDS))
        for methods in combinations(PAYMENT_METHOD_FIELDS, count + 1)
    )
    return [(" ".join(methods), " + ".join(labels[method] for method in methods)) for methods in choices]


def _expand_payment_methods(fields: Fields) -> Fields:
    """Expand the space-separated `pay` field into one field per payment method."""
    return fields | {
        method: "1" for method in PAYMENT_METHOD_FIELDS if method in fields.get("pay", "").split()
    }


def errors_by_field(faults: Mapping[str, str], fields: Fields) -> dict[str, str]:
    """Map the API's errors from JSON pointers to form fields, by the longest known prefix.

    An error at `/pools/0/capacity` is shown at the field `seats`. Errors without a field get the empty key.
    """
    form_names = {name: name for name in (*fields, "weekdays")}
    field_by_pointer = form_names | {
        pointer: name for pointer, name in _FIELD_BY_POINTER.items() if name in form_names
    }
    if fields.get("reduced"):
        field_by_pointer["categories/1"] = "reduced"
    errors = {}
    for pointer, text in faults.items():
        name = pointer.strip("/")
        while name and name not in field_by_pointer:
            name = name.rpartition("/")[0]
        errors[field_by_pointer.get(name, "")] = text
    return errors


async def _default_fields(visitor: Visitor) -> Fields:
    """Return the initial form values.

    Currency, VAT and payment methods are copied from the newest event that sets them.
    """
    newest = replace(await member_query(visitor), order=EventOrder.LAST_CREATED)
    events = await read_events(visitor, newest, limits.RECENT_EVENTS)
    events += await read_events(visitor, replace(newest, having=EventTrait.BANK_ACCOUNT), 1)
    fields = {"time_zone": "Europe/Berlin", "currency": "EUR"}
    fields["account_holder"] = visitor.request.page.branding.name
    for event in events:
        paid_types = [ticket_type for ticket_type in event.ticket_types if ticket_type.price.amount_minor]
        if paid_types:
            vat_basis_points = round(max(ticket_type.tax_percent for ticket_type in paid_types) * 100)
            fields |= {"currency": paid_types[0].price.currency, "tax_bp": str(vat_basis_points)}
            break
    payments = [event.payment for event in events if event.payment]
    if account := next((payment.transfer for payment in payments if payment.transfer), None):
        fields |= {name: getattr(account, name) for name in ACCOUNT_FIELDS}
    return fields | {
        method: "1" for method in PAYMENT_METHOD_FIELDS if payments and getattr(payments[0], method)
    }


async def _save_draft(visitor: Visitor, draft: str, fields: Fields) -> None:
    """Keep the fields of the form for later."""
    draft_fields = {name: text for name, text in fields.items() if text and name not in _UNSAVED_FIELDS}
    body = {"title": fields.get("title", "").strip()[: limits.TEXT_MAX_CHARS], "fields": draft_fields}
    await visitor.api.put(f"/v1/drafts/{draft}", body)
