"""Loads the event that a public page shows, from the id or slug in the URL.

While the database is unavailable, the last cached version of the event is used.
"""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

from starlette.requests import empty_receive

from veltrix.domain import limits
from veltrix.domain.events.event import EventStatus
from veltrix.domain.identifiers import EVENT, is_id
from veltrix.domain.money.refunds import Course
from veltrix.features.invoices.issuer import InvoiceDetailsOperations
from veltrix.features.payments.online.accounts import AccountStore
from veltrix.foundation.commands.feature_interfaces import SeriesReader
from veltrix.foundation.records.cache import FallbackCache
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, Invitee
from veltrix.pages.site.common.pages import (
    Pages,
    is_framed,
)
from veltrix.pages.site.event.event_list import PublicEventListPages
from veltrix.ports.queries import EventView, Queries
from veltrix.ports.system import Clock

_Address = str | tuple[str, str]
"""What names an event in a path: its id, or its organizer and slug."""


class _PublicEvent(NamedTuple):
    """A published event, and its course if it belongs to a series that is sold only as a whole."""

    view: EventView
    course: Course | None


class EventViews:
    """Loads a page's event, and stores its languages, branding and related settings on the request."""

    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        series_reader: SeriesReader,
        pages: Pages,
        lists: PublicEventListPages,
        details: InvoiceDetailsOperations,
        accounts: AccountStore,
    ) -> None:
        self._queries = queries
        self._cache = FallbackCache(self._read, clock, limits.CHECKOUT_VIEW_FRESH_S, 2 * limits.EVENTS_CACHED)
        self._series_reader = series_reader
        self._pages = pages
        self._lists = lists
        self._details = details
        self._accounts = accounts

    async def public_event(self, request: HttpRequest) -> EventView:
        """Return the event named in the path. Raises `Problem` unknown_event, also for drafts."""
        return (await self._cache.latest(_address(request))).view

    async def recent_event(self, request: HttpRequest) -> EventView:
        """Return the event like `public_event`, but from the cache that `recent` uses."""
        return (await self._cache.get(_address(request))).view

    async def view(self, request: HttpRequest) -> EventView:
        """Load the event in the path, and prepare the request for its page."""
        return await self.prepare(request, *await self._cache.latest(_address(request)))

    async def recent(self, request: HttpRequest) -> EventView:
        """Load the event like `view`, but from a cache that queries the database at most once a second."""
        return await self.prepare(request, *await self._cache.get(_address(request)))

    async def preload(self, event_id: str) -> EventView:
        """Fill all caches that the event's pages use. Raises `Problem` unknown_event."""
        public = await self._read(event_id)
        event = public.view.event
        for address in (event_id, (event.organizer, event.spec.slug)):
            self._cache.set_fallback(address, public)
        self._lists.series.preload(public.view)
        request = HttpRequest({"method": "GET", "path": "/", "headers": []}, empty_receive, {})
        await self.prepare(request, *public)
        return public.view

    async def _read(self, address: _Address) -> _PublicEvent:
        if isinstance(address, tuple):
            view = await self._queries.event_by_slug(*address)
        else:
            view = await self._queries.event(address) if is_id(EVENT, address) else None
        if view is None or view.event.status is EventStatus.DRAFT:
            self._cache.invalidate(address)
            raise Problem("unknown_event")
        first = await self._series_reader.first_of_course(view.event)
        return _PublicEvent(view, None if first is None else Course.beginning_with(first.spec))

    async def prepare(self, request: HttpRequest, view: EventView, course: Course | None) -> EventView:
        """Store the event's page settings on the request, and return the event as this visitor may see it."""
        request.use_event_languages(view.event.spec)
        await self._pages.load_event_branding(request, view.event)
        if request.invitee or not (view.event.spec.invited_only and view.event.spec.hides_details):
            await self._pages.load_presentation(request, view.event)
        details = await self._details.offered(view.event.organizer)
        request.invoice_form_settings = None if details is None else details.buyer_form
        request.course = course
        request.series_path = await self._lists.series.path_of(view.event, request.branding.alias)
        request.date_shortage = await self._lists.series.date_shortage(view.event)
        terms = view.event.spec.payment
        if terms is not None and terms.online is not None:
            request.test_mode_notice = await self._accounts.payment_warning(view.event.organizer)
        if is_framed(request):
            request.embedding_sites = tuple(await self._lists.sites(view.event.organizer))
        return as_invited(view, request.invitee)


def as_invited(view: EventView, invitee: Invitee | None) -> EventView:
    """Return the event with the rules that apply to this invitee, or its public view if there is no
    invitee.
    """
    if invitee is None:
        return replace(view, event=view.event.public_view()) if view.event.spec.invited_only else view
    spec = replace(
        view.event.spec,
        invited_only=False,
        seats_per_registration=invitee.tickets,
        needs_approval=False,
        draw=None,
        categories=tuple(
            replace(ticket_type, needs_approval=False) for ticket_type in view.event.spec.categories
        ),
    )
    return replace(view, event=replace(view.event, spec=spec))


def _address(request: HttpRequest) -> _Address:
    params = request.params
    return (params["organizer"], params["slug"]) if "slug" in params else params["event"]
