"""Loads the event that a public page is about."""

from __future__ import annotations

from collections import OrderedDict
from dataclasses import replace
from typing import NamedTuple

from veltrix.commands.feature_interfaces import SeriesReader
from veltrix.domain import limits
from veltrix.domain.event import EventStatus
from veltrix.domain.identifiers import EVENT, is_id
from veltrix.domain.money.refunds import Course
from veltrix.invoices.issuer import InvoiceDetailsOperations
from veltrix.payments.online.accounts import AccountStore
from veltrix.ports.queries import EventView, Queries
from veltrix.ports.system import Clock
from veltrix.site.common.pages import (
    Pages,
    is_framed,
)
from veltrix.site.event.event_list import PublicEventListPages
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpRequest, Invitee


class _RecentView(NamedTuple):
    view: EventView
    course: Course | None
    until_s: float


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
        self._clock = clock
        self._recent: OrderedDict[str, _RecentView] = OrderedDict()
        self._series_reader = series_reader
        self._pages = pages
        self._lists = lists
        self._details = details
        self._accounts = accounts

    async def public_event(self, request: HttpRequest) -> EventView:
        """The event in the path, by id or by slug. Raises `Problem` unknown_event, also for drafts."""
        queries = self._queries
        if "slug" in request.params:
            view = await queries.event_by_slug(request.params["organizer"], request.params["slug"])
        else:
            event = request.params["event"]
            view = await queries.event(event) if is_id(EVENT, event) else None
        if view is None or view.event.status is EventStatus.DRAFT:
            raise Problem("unknown_event")
        return view

    async def view(self, request: HttpRequest) -> EventView:
        """Like `public_event`, and prepares the request for the event's page."""
        view = await self.public_event(request)
        first = await self._series_reader.first_of_course(view.event)
        course = None if first is None else Course.beginning_with(first.spec)
        self._remember(event_address(request), view, course)
        return await self.prepare(request, view, course)

    async def recent(self, request: HttpRequest) -> EventView:
        """Like `view`, but from memory: of all who ask within a second, at most one reads the ledger."""
        address = event_address(request)
        known = self._recent.get(address)
        if known is not None and self._clock.monotonic_s() < known.until_s:
            return await self.prepare(request, known.view, known.course)
        if known is not None:
            self._remember(address, known.view, known.course)
        try:
            return await self.view(request)
        except Problem:
            self._recent.pop(address, None)
            raise

    def _remember(self, address: str, view: EventView, course: Course | None) -> None:
        until_s = self._clock.monotonic_s() + limits.CHECKOUT_VIEW_FRESH_S
        self._recent[address] = _RecentView(view, course, until_s)
        self._recent.move_to_end(address)
        if len(self._recent) > limits.PAGES_CACHED:
            self._recent.popitem(last=False)

    async def prepare(self, request: HttpRequest, view: EventView, course: Course | None) -> EventView:
        request.use_event_languages(view.event.spec)
        await self._pages.load_branding(request, view.event.organizer, view.event.id)
        details = await self._details.offered(view.event.organizer)
        request.invoices = None if details is None else details.buyer_form
        request.course = course
        request.series_path = await self._lists.series.path_of(view.event)
        request.few_dates = await self._lists.series.remaining_if_too_few(view.event)
        terms = view.event.spec.payment
        if terms is not None and terms.online is not None:
            request.caution = await self._accounts.caution(view.event.organizer)
        if is_framed(request):
            request.sites = tuple(await self._lists.sites(view.event.organizer))
        return as_invited(view, request.invitee)


def as_invited(view: EventView, invitee: Invitee | None) -> EventView:
    """The event as the decider treats this invitation. Without one, as strangers see it."""
    if invitee is None:
        return replace(view, event=view.event.for_strangers()) if view.event.spec.invited_only else view
    spec = replace(
        view.event.spec,
        invited_only=False,
        seats_per_registration=invitee.tickets,
        needs_approval=False,
        draw=None,
        categories=tuple(replace(category, needs_approval=False) for category in view.event.spec.categories),
    )
    return replace(view, event=replace(view.event, spec=spec))


def event_address(request: HttpRequest) -> str:
    """What names the event in the path: its id, or its organizer and slug."""
    params = request.params
    return f"{params['organizer']}/{params['slug']}" if "slug" in params else params.get("event", "")
