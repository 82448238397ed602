"""Loads the event that a public page shows, from the id or slug in the URL.

While the database is unavailable, the last cached version of the event is used.
"""

from __future__ import annotations

from typing import NamedTuple

from starlette.requests import empty_receive

from veltrix.domain import limits
from veltrix.domain.events.event import EventStatus
from veltrix.domain.identifiers import EVENT, is_id
from veltrix.domain.money.refunds import Course
from veltrix.domain.orders.registration import Registration
from veltrix.domain.passes import DateShortage
from veltrix.domain.values import replace
from veltrix.features.followers.settings import FollowSettingsStore
from veltrix.features.invoices.issuer import BuyerForm, InvoiceDetailsOperations
from veltrix.features.payments.online.accounts import AccountStore
from veltrix.foundation.commands.feature_interfaces import SeriesReader
from veltrix.foundation.records.cache import FallbackCache
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.rate_limits import RateLimiter
from veltrix.foundation.web.requests import HttpRequest
from veltrix.pages.site.common.pages import (
    Pages,
    is_framed,
)
from veltrix.pages.site.event.event_list import PublicEventListPages
from veltrix.pages.site.event.member_checks import NO_MEMBER, MemberCheck
from veltrix.ports.presentation import NO_PRESENTATION, Presentation
from veltrix.ports.queries import EventView, Queries
from veltrix.ports.system import Clock

_Address = str | tuple[str, str]
"""What names an event in a path: its id, or its organizer and slug."""


class Invitee(NamedTuple):
    """A person who orders through an invitation link. `tickets` is the most that they may order."""

    link: str
    name: str
    email: str
    tickets: int


class EventContext(NamedTuple):
    """What the checkout knows about an event and its visitor, apart from the submitted form."""

    view: EventView
    """The event as this visitor may see it."""
    presentation: Presentation
    invoice_form: BuyerForm | None = None
    """Set if buyers can get invoices."""
    payment_warning: str = ""
    """The key of the text that explains why no real money is paid online."""
    course: Course | None = None
    """Set if the event is sold only as part of a whole series."""
    date_shortage: DateShortage | None = None
    """Set if a pass on sale has more visits than dates to use them on."""
    series_path: str = ""
    """The path of the page of the event's series; otherwise empty."""
    invitee: Invitee | None = None
    reservation: Registration | None = None
    """The unpaid order from which this browser tab has come back, and which a new order replaces."""
    member: MemberCheck = NO_MEMBER
    offers_sale_alert: bool = False


class _PublicEvent(NamedTuple):
    """A published event, and its course if it belongs to a series that is sold only as a whole."""

    view: EventView
    course: Course | None


class EventViews:
    """Loads a page's event, and the settings that its checkout depends on."""

    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        series_reader: SeriesReader,
        pages: Pages,
        lists: PublicEventListPages,
        details: InvoiceDetailsOperations,
        accounts: AccountStore,
        follow_settings: FollowSettingsStore,
    ) -> None:
        self._queries = queries
        self._cache = FallbackCache(self._read, clock, limits.CHECKOUT_VIEW_FRESH_S, 2 * limits.EVENTS_CACHED)
        self._page_reads = RateLimiter(clock, limits.EVENT_READS_PER_S, limits.EVENT_READS_PER_S, ())
        self._series_reader = series_reader
        self._pages = pages
        self._lists = lists
        self._details = details
        self._follow_settings = follow_settings
        self._accounts = accounts

    async def public_event(self, request: HttpRequest) -> EventView:
        """Return the event named in the path. Raises `Problem` unknown_event, also for drafts."""
        return (await self._cache.latest(_address(request))).view

    async def recent_event(self, request: HttpRequest) -> EventView:
        """Return the event like `public_event`, but query the database at most once a second."""
        return (await self._cache.get(_address(request))).view

    def is_in_rush(self) -> bool:
        """Count a visit to an event's page, and return whether the visits are too many for a query each."""
        return self._page_reads.take("") > 0

    async def load(
        self, request: HttpRequest, invitee: Invitee | None = None, *, recent: bool = False
    ) -> EventContext:
        """Load the context of the event in the path. With `recent`, the event may be a second old."""
        read = self._cache.get if recent else self._cache.latest
        view, course = await read(_address(request))
        return await self.context(request, view, course, invitee)

    async def preload(self, event_id: str) -> EventView:
        """Fill all caches that the event's pages use. Raises `Problem` unknown_event."""
        public = await self._read(event_id)
        event = public.view.event
        for address in (event_id, (event.organizer, event.spec.slug)):
            self._cache.set_fallback(address, public)
        self._lists.series.preload(public.view)
        request = HttpRequest({"method": "GET", "path": "/", "headers": []}, empty_receive, {})
        await self.context(request, public.view, public.course)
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
        course = None if first is None else Course.beginning_with(first.spec)
        return _PublicEvent(view, course)

    async def context(
        self,
        request: HttpRequest,
        view: EventView,
        course: Course | None = None,
        invitee: Invitee | None = None,
    ) -> EventContext:
        """Load the context of this event, and set `request.page` for its pages."""
        event = view.event
        request.use_event_languages(event.spec)
        await self._pages.load_event_branding(request, event)
        if is_framed(request):
            await self._lists.allow_embedding(request, event.organizer)
        hides_details = invitee is None and event.spec.invited_only and event.spec.hides_details
        details = await self._details.offered(event.organizer)
        is_paid_online = event.spec.payment is not None and event.spec.payment.online is not None
        follow_settings = await self._follow_settings.cached(event.organizer)
        return EventContext(
            view=as_invited(view, invitee),
            presentation=NO_PRESENTATION if hides_details else await self._pages.presentation(event),
            invoice_form=None if details is None else details.buyer_form,
            payment_warning=await self._accounts.payment_warning(event.organizer) if is_paid_online else "",
            course=course,
            date_shortage=await self._lists.series.date_shortage(event),
            series_path=await self._lists.series.path_of(event, request.page.branding.alias),
            invitee=invitee,
            offers_sale_alert=follow_settings.sale_alerts and not event.spec.invited_only,
        )


def as_invited(view: EventView, invitee: Invitee | None) -> EventView:
    """Return the event with the rules that apply to this invitee, or its public view if there is no
    invitee.
    """
    if invitee is None:
        return replace(view, event=view.event.public_view()) if view.event.spec.invited_only else view
    spec = replace(
        view.event.spec,
        invited_only=False,
        tickets_per_registration=invitee.tickets,
        needs_approval=False,
        draw=None,
        ticket_types=tuple(
            replace(ticket_type, needs_approval=False) for ticket_type in view.event.spec.ticket_types
        ),
    )
    return replace(view, event=replace(view.event, spec=spec))


def _address(request: HttpRequest) -> _Address:
    params = request.params
    return (params["organizer"], params["slug"]) if "slug" in params else params["event"]
