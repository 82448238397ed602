"""The check-in page that door staff ("helpers") use on their phones, and the JSON endpoints that it calls.

A helper opens a link from the organizer and enters a name. This registers the phone as a door device of one
event, and stores the device's secret in a cookie. The page (`door.js`) then downloads the settings and the
ticket list, so that it also works offline, polls for changed tickets, and posts its scans.

In a series, each occurrence is an event of its own. A link for a series lets the helper choose one.
"""

from __future__ import annotations

from typing import Annotated, Any, Final
from urllib.parse import parse_qsl

import msgspec
from msgspec import UNSET, Meta

from veltrix.domain import limits
from veltrix.domain.credentials import read_short_event, short_event
from veltrix.domain.events.event import EventSpec, EventStatus
from veltrix.domain.events.times import known_or
from veltrix.domain.identifiers import REGISTRATION, is_id
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.domain.slots.spanning import extended_to_last_slot
from veltrix.features.registrations.lists import RegistrationPage
from veltrix.formats.encoding.requested_files import ticket_type_questions
from veltrix.formats.formatting.formats import language_of
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.locales import browser_locale
from veltrix.formats.formatting.name_matching import matches_search
from veltrix.formats.formatting.qr_codes import qr_code
from veltrix.formats.formatting.venues import online_ticket_keys
from veltrix.formats.texts import texts
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.feature_interfaces import OnlineSales
from veltrix.foundation.commands.holder_versions import verify_ticket
from veltrix.foundation.schemas.registration_responses import (
    RegistrationOut,
    RegistrationView,
    format_timestamp,
)
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import Operation, html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, json_response, require_media_type
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.console.common.pages import HTML, ConsolePages, PageGroup, faults_of
from veltrix.pages.console.door.devices import Devices, Helper, no_access_page
from veltrix.pages.console.door.scans import Scanner, Scans
from veltrix.pages.console.door.slot_settings import row_titles, schedule_rule, slot_settings
from veltrix.pages.site.common.pages import FORM_MEDIA_TYPES, SECURITY_HEADERS, allow_webassembly
from veltrix.ports.errors import PortError
from veltrix.ports.queries import Queries

_FIELDS_MAX: Final = 10
_RESULTS_MAX: Final = 50
_SHOWN_CHARS: Final = 3
"""How many leading characters of a masked e-mail address stay visible."""
_SVG: Final = b"image/svg+xml"


class Namesakes(msgspec.Struct):
    """Registrations of people who have the same name."""

    registrations: Annotated[list[Annotated[str, Meta(max_length=64)]], Meta(max_length=_RESULTS_MAX)]


class SearchQuery(msgspec.Struct):
    text: Annotated[str, Meta(max_length=limits.EMAIL_MAX_CHARS)]


_namesakes_decoder = msgspec.json.Decoder(Namesakes)
_search_decoder = msgspec.json.Decoder(SearchQuery)
_scans_decoder = msgspec.json.Decoder(Scans)


def _page(method: str, path: str, name: str, open_to: Audience) -> Operation:
    return html_page(method, path, f"door_{name}", open_to)


def _json_endpoint(method: str, path: str, name: str) -> Operation:
    """Declare a JSON endpoint used by the check-in page."""
    path = f"/door/{{event}}/{path}"
    return Operation(method, path, f"door_{name}", name, open_to=Audience.DOOR, documented=False)


class HelperPages(PageGroup):
    """Handlers of the helpers' page."""

    def __init__(
        self,
        console: ConsolePages,
        queries: Queries,
        links: Links,
        event_cache: EventCache,
        online_sales: OnlineSales,
        devices: Devices,
        scanner: Scanner,
    ) -> None:
        super().__init__(console)
        self._queries = queries
        self._links = links
        self._event_cache = event_cache
        self._online_sales = online_sales
        self._devices = devices
        self._scanner = scanner

    @_page("GET", "/door/worker.js", "worker", Audience.EVERYBODY)
    async def worker(self, request: HttpRequest) -> HttpResponse:
        """Serve the service worker that caches the page for offline use. Its URL determines its scope."""
        return self.console.file("door_worker.js")

    @_page("GET", "/door/{event}/join/{secret}", "joinPage", Audience.HELPER)
    async def join_page(self, request: HttpRequest) -> HttpResponse:
        """The page of a link for helpers, which asks for a name."""
        return await self._render_join_form(request)

    @_page("POST", "/door/{event}/join/{secret}", "join", Audience.HELPER)
    async def join(self, request: HttpRequest) -> HttpResponse:
        """Register this browser as a door device of the event."""
        access = self._devices.access
        event_id = request.params["event"]
        require_media_type(request.headers.get(b"content-type"), FORM_MEDIA_TYPES)
        raw = await request.body(self.console.settings.current.body_max_bytes)
        fields = dict(parse_qsl(raw.decode("latin-1"), max_num_fields=_FIELDS_MAX))
        name = fields.get("name", "").strip()
        event_id = fields.get("date", event_id)  # the chosen occurrence of a series
        cached_event = await self._event_cache.find(event_id)
        link = await access.find_link(cached_event, request.params["secret"])
        if link is None:
            return await self._render_join_form(request)
        # A helper who switches back to an occurrence keeps the device that is already registered for it.
        joined = await self._devices.find_helper(request, event_id) if link.value.series else None
        if joined and (joined.device.value.link, joined.device.value.name) == (link.id, name):
            return self.redirect_to_check_in(event_id, joined.secret, link.value.until_ms)
        user_agent = request.headers.get(b"user-agent", b"").decode("latin-1")
        try:
            device_secret = await access.join(cached_event, link, name, user_agent)
        except Problem as problem:
            return await self._render_join_form(request, name, problem)
        except PortError:
            if self.console.can_save():  # a brief outage
                raise
            return await self._render_join_form(request, name, Problem("unavailable"))
        return self.redirect_to_check_in(event_id, device_secret, link.value.until_ms)

    def redirect_to_check_in(self, event: str, secret: str, until_ms: int) -> HttpResponse:
        """Set the device cookie and redirect to the check-in page."""
        cookie = self._devices.cookie(event, secret, until_ms)
        return HttpResponse(
            303, b"", [cookie, (b"location", f"/door/{event}".encode()), *SECURITY_HEADERS], HTML
        )

    async def _render_join_form(
        self, request: HttpRequest, name: str = "", problem: Problem | None = None
    ) -> HttpResponse:
        """Render the form that asks for the helper's name and, for a series, the occurrence."""
        cached_event = await self._devices.access.event_for_link(request.params["event"])
        link = await self._devices.access.find_link(cached_event, request.params["secret"])
        language = self.console.language(request)
        title = cached_event.event.spec.title.best(language)
        spec = cached_event.event.spec
        fmt = Formatter(language, self.console.clock.now_ms())
        # An occurrence that started more than the event's duration ago has ended. The form offers the others
        # or, if none is left, the last occurrence.
        ended_cutoff_ms = fmt.now_ms - (spec.planned_end_ms() - spec.planned_start_ms())
        occurrences = await self._devices.access.dates_of(
            cached_event.event.organizer, link.value.series if link else ""
        )
        upcoming = [
            occurrence
            for occurrence in occurrences
            if not occurrence.cancelled
            and known_or(occurrence.starts_ms(spec.time_zone), 0) > ended_cutoff_ms
        ]
        occurrence_options = [
            (occurrence.event, fmt.when(occurrence.starts_ms(spec.time_zone), spec.time_zone, short=True))
            for occurrence in upcoming or occurrences[-1:]
        ]
        if occurrence_options and (joined := await self._devices.find_helper(request, cached_event.event.id)):
            name = name or joined.device.value.name
        faults = {} if problem is None else faults_of(problem, language)
        response = self.console.render(
            request,
            "door_join.html",
            link=link,
            title=title,
            name=name,
            faults=faults,
            closed=False,
            is_read_only=problem is not None and problem.code == "unavailable",
            dates=occurrence_options,
        )
        if link is None:
            response.status = 410
        else:
            response.status = 200 if problem is None else problem.status
        return response

    @_page("GET", "/door/{event}", "page", Audience.DOOR)
    async def page(self, request: HttpRequest) -> HttpResponse:
        """Render the check-in page. It contains no attendee names, so that the phone may cache it."""
        helper = await self._devices.find_helper(request, request.params["event"])
        if helper is None:
            return no_access_page(self.console, request)
        settings = await self._settings(helper, request)
        language = self.console.language(request)
        seat_words = {key: texts(language, "formats")[key] for key in ("row_seats", "table_seats")}
        words = {**texts(language, "console")["doors"], **seat_words}
        settings_json = msgspec.json.encode(settings | {"texts": words})
        response = self.console.render(
            request,
            "door_page.html",
            door=settings_json.decode(),
            title=settings["title"],
            camera="",
            rights=await self._devices.access.device_rights(helper.device),
            other_dates=await self.other_dates_path(helper),
        )
        response.headers = allow_webassembly(response.headers)  # for the QR decoder
        return response

    async def other_dates_path(self, helper: Helper) -> str:
        """Return the path at which a helper chooses another occurrence; empty unless the link is for a
        series.
        """
        event = helper.cached_event.event
        device = helper.device.value
        if not device.of_series:
            return ""
        link = await self._devices.access.links.get(event.organizer, device.link)
        return f"/door/{event.id}/join/{link.value.secret}" if link else ""

    @_json_endpoint("GET", "settings", "settings")
    async def settings(self, request: HttpRequest) -> HttpResponse:
        """Return the event's check-in lists, ticket types and payment methods."""
        return json_response(await self._settings(await self._devices.require_helper(request), request))

    @_json_endpoint("GET", "tickets", "tickets")
    async def tickets(self, request: HttpRequest) -> HttpResponse:
        """List all tickets or, given a cursor, the changes since then."""
        helper = await self._devices.require_helper(request)
        event = helper.cached_event.event
        cursor = lenient_query(request.scope).get("cursor", "")
        query = {"limit": str(limits.PAGE_MAX_ROWS)} | ({"cursor": cursor} if cursor else {})
        response = await helper.api.send("GET", f"/v1/events/{event.id}/check-ins", query=query)
        assert isinstance(response, HttpResponse), "this operation does not stream"
        # The page reloads its settings when the event's version changes. Every phone polls each second, so
        # the version is spliced in before the closing brace instead of decoding the JSON.
        response.body = response.body[:-1] + b',"version":%d}' % event.version
        return response

    @_json_endpoint("POST", "scans", "scans")
    async def scans(self, request: HttpRequest) -> HttpResponse:
        """Check tickets in, or undo that."""
        helper = await self._devices.require_helper(request)
        batch = await request.json(_scans_decoder, self.console.settings.current.body_max_bytes)
        return json_response({"results": await self._scanner.scan_all(helper, batch.scans)})

    @_json_endpoint("POST", "find", "find")
    async def find(self, request: HttpRequest) -> HttpResponse:
        """Search registrations by e-mail address, since phones do not store addresses.

        `gone` in the response names matching contacts who no longer have a valid ticket, by registration id.
        """
        helper = await self._devices.require_helper(request)
        search = await request.json(_search_decoder, self.console.settings.current.body_max_bytes)
        search_words = search.text.casefold().split()
        path = f"/v1/events/{helper.cached_event.event.id}/registrations"
        page = await self._devices.read_only_api(helper, request).read(
            RegistrationPage, path, q=" ".join(search_words), limit=_RESULTS_MAX
        )
        # The API also matches names, which the phone can search in its own copy of the ticket list.
        matches = [order for order in page.items if all(word in _addresses(order) for word in search_words)]
        ticketless_names = {}
        if search_words:
            ticketless_names = {order.id: _name_if_ticketless(order, search_words) for order in page.items}
        matches += [order for order in page.items if ticketless_names.get(order.id) and order not in matches]
        return json_response(
            {
                "registrations": [order.id for order in matches] if search_words else [],
                "gone": {registration_id: name for registration_id, name in ticketless_names.items() if name},
            }
        )

    @_json_endpoint("POST", "namesakes", "namesakes")
    async def email_hints(self, request: HttpRequest) -> HttpResponse:
        """Return masked e-mail addresses by ticket number, to distinguish people with the same name.

        Phones display the addresses without storing them.
        """
        helper = await self._devices.require_helper(request)
        registration_ids = (
            await request.json(_namesakes_decoder, self.console.settings.current.body_max_bytes)
        ).registrations
        reader = self._devices.read_only_api(helper, request)
        hints = {}
        for registration_id in registration_ids:
            view = await reader.read(RegistrationView, f"/v1/registrations/{registration_id}")
            for ticket in view.registration.items:
                email = (ticket.attendee and ticket.attendee.email) or (view.contact and view.contact.email)
                hints[ticket.number] = _mask_email(email or "")
        return json_response({"seats": hints})

    @_json_endpoint("GET", "payers/{registration}", "payers")
    async def payer(self, request: HttpRequest) -> HttpResponse:
        """Return an SVG QR code that opens the registration's payment page on the guest's phone."""
        helper = await self._devices.require_helper(request)
        registration_id = request.params["registration"]
        registration = None
        if is_id(REGISTRATION, registration_id):
            registration = await self._queries.registration(registration_id)
        if registration is None or registration.event != helper.cached_event.event.id:
            raise Problem("unknown_registration")
        return HttpResponse(
            200, qr_code(self._links.payer_page(registration)).svg().encode(), [*SECURITY_HEADERS], _SVG
        )

    @_page("GET", "/t/{code}/{ticket}", "ticket", Audience.TICKET_CODE)
    async def ticket(self, request: HttpRequest) -> HttpResponse:
        """Handle the URL in a ticket's QR code.

        Helpers are redirected to the check-in page. Other visitors see only the event and the ticket code.
        """
        ticket_code = request.params["ticket"].upper()
        event_id = read_short_event(request.params["code"].upper())
        if event_id is None:
            raise Problem("invalid_ticket")
        if await self._devices.find_helper(request, event_id) is not None:
            return HttpResponse(
                303, b"", [(b"location", f"/door/{event_id}#{ticket_code}".encode()), *SECURITY_HEADERS], HTML
            )
        cached_event = await self._event_cache.find(event_id)
        verified_code = await verify_ticket(self._links, self._queries, event_id, ticket_code)
        if verified_code is None or cached_event.event.status is EventStatus.DRAFT:
            raise Problem("invalid_ticket")
        spec = cached_event.event.spec
        language = self.console.language(request)
        title = spec.title.best(language)
        venue = "" if spec.venue is None else spec.venue.best(language)
        return self.console.render(
            request, "ticket_link.html", ticket=ticket_code, spec=spec, title=title, venue=venue
        )

    async def _settings(self, helper: Helper, request: HttpRequest) -> dict[str, Any]:
        """Return the event and device settings for the check-in page."""
        event = helper.cached_event.event
        device = helper.device
        language = self.console.language(request)
        spec = event.spec
        now_ms = self.console.clock.now_ms()
        currencies = [ticket_type.currency for ticket_type in spec.ticket_types]
        fmt = Formatter(language, now_ms)
        list_titles = _day_titles(spec, fmt) | row_titles(spec, fmt)
        lists = [
            {
                "key": check_in_list.key,
                "title": list_titles.get(check_in_list.key) or check_in_list.title.best(language),
                "is_day": spec.day(check_in_list.key) is not None,
                "categories": list(check_in_list.ticket_types),
                "times": check_in_list.times,
                **schedule_rule(spec, check_in_list.key),
                "opens_at": None if check_in_list.window is None else _iso(check_in_list.window.opens_ms),
                "closes_at": None if check_in_list.window is None else _iso(check_in_list.window.closes_ms),
            }
            for check_in_list in extended_to_last_slot(spec).all_check_in_lists()
            if helper.may_use(check_in_list.key)
        ]
        return {
            "event": event.id,
            # The short form of the event's id that the URLs in QR codes use.
            "short": short_event(event.id),
            "version": event.version,
            "title": _title_with_date(spec, fmt),
            # The placeholder name on tickets without a name, by which the page finds them.
            "nameless": texts(language_of(spec.title.default), "documents")["door"]["nameless"],
            "time_zone": spec.time_zone,
            "language": language,
            "locale": browser_locale(language),
            "decimals": {currency: MINOR_DIGITS.get(currency, 2) for currency in currencies},
            # The prefix of the ids that the page gives to its scans.
            "device": device.id[-12:],
            "name": device.value.name,
            "until_ms": device.value.until_ms,
            "csrf": helper.csrf,
            "categories": {
                ticket_type.key: ticket_type.title.best(language) for ticket_type in spec.ticket_types
            },
            "group_sizes": {group.key: group.admits for group in spec.ticket_types if group.admits > 1},
            "online_categories": online_ticket_keys(spec),
            "questions": _question_labels(spec, language),
            "lists": lists,
            # Whether the helper can check people in without choosing a list.
            "has_entrance": not (spec.days or spec.check_in_lists) and helper.may_use(None),
            **slot_settings(spec, language),
            # Whether the page offers payment by card terminal, in cash and online.
            "terminal": spec.payment is not None,
            "cash": spec.payment is not None and spec.payment.cash_at_door,
            "online": await self._online_sales.accepts_real_payments(event),
        }


def _addresses(registration: RegistrationOut) -> str:
    """Return all e-mail addresses of a registration, case-folded."""
    people = [registration.contact, *(ticket.attendee for ticket in registration.items)]
    return "\n".join((person.email or "").casefold() for person in people if person)


def _title_with_date(spec: EventSpec, fmt: Formatter) -> str:
    title = spec.title.best(fmt.language)
    return f"{title} · {fmt.when(spec.starts_ms(), spec.time_zone, short=True)}" if spec.series else title


def _day_titles(spec: EventSpec, fmt: Formatter) -> dict[str, str]:
    """Return titles for the days whose check-in list the organizer has not named."""
    named = {check_in_list.key for check_in_list in spec.check_in_lists}
    return {
        day.key: fmt.when(spec.starts_ms(day), spec.time_zone, short=True)
        for day in spec.days
        if day.key not in named
    }


def _name_if_ticketless(registration: RegistrationOut, words: list[str]) -> str:
    """Return the contact's name if the contact matches the search words but no longer has a valid ticket.

    This is so when all tickets in their name were cancelled or transferred. Otherwise return an empty string.
    """
    contact, tickets = registration.contact, registration.items
    if not contact or not matches_search(f"{contact.name} {contact.email}", " ".join(words)):
        return ""
    own_tickets = [ticket for ticket in tickets if ticket.addon_to is UNSET]  # without add-ons
    own_tickets = [ticket for ticket in own_tickets if (ticket.attendee or contact).name == contact.name]
    return contact.name if own_tickets and all(ticket.status == "cancelled" for ticket in own_tickets) else ""


def _mask_email(email: str) -> str:
    """Mask an address so that its owner can still recognize it: `ada…e@example.org`."""
    name, _, domain = email.rpartition("@")
    return f"{name[:_SHOWN_CHARS]}…{name[-1:]}@{domain}" if len(name) > _SHOWN_CHARS + 1 else email


def _iso(ms: int | None) -> str | None:
    return None if ms is None else format_timestamp(ms)


def _question_labels(spec: EventSpec, language: str) -> dict[str, str]:
    return {question.key: question.label.best(language) for question in ticket_type_questions(spec.form)}
