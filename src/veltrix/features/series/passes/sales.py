"""API operations that offer multi-visit passes for a recurring event, and report their sales.

An organizer offers "10 visits for €90" for a weekly class. A background job then creates a separate event,
the sale, with that offer as a ticket type, so that payment, invoices and refunds work as for any ticket. Each
further offer adds a ticket type. The sale inherits settings such as payment methods from the class (see
`sync.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Any, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventStatus, SeriesMembership
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.domain.passes import pass_state, pass_terms_of, total_visits, valid_until_ms, visits_left
from veltrix.features.series.occurrence_generator import series_api_key, series_local_now
from veltrix.features.series.passes.labels import pass_summary, pass_text
from veltrix.features.series.passes.sync import PassSaleSync, pass_sale_fields, pass_tax
from veltrix.features.series.records import PassSaleSettings, Series, SeriesStore
from veltrix.formats.encoding.schema_names import published_as
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.jobs.api_requests import JobApiClient
from veltrix.foundation.jobs.runner import JobContext, JobKind, JobRunner, JobStatus, NoProgress
from veltrix.foundation.jobs.steps import NextStep, Step
from veltrix.foundation.records.brandings import BrandingStore, StoredBranding
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.prices import PriceIn
from veltrix.foundation.schemas.recurrence import LOCAL_TIME_FORMAT
from veltrix.foundation.schemas.registration_responses import Price
from veltrix.foundation.web.operations import EVENTS, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import Created, HttpRequest, created_response
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.paging import all_registrations
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.system import Clock

_POOL: Final = "cards"
"""The key of the capacity that all passes share."""
_PASSES_MAX: Final = 100_000
"""The sale's capacity. A pass reserves no seat, so this is not meant to be reached."""
_SLUG_ATTEMPTS: Final = 20
_SLUG_CONFLICTS: Final = ("slug_taken", "key_reused")


@published_as("CardOffer")
class PassOffer(msgspec.Struct, forbid_unknown_fields=True):
    """A pass to sell: `visits` to any dates of the series, within `months` after it was bought. `ticket` is
    the category that each visit books; default: the first one. Holders can give away a pass with one
    visit."""

    visits: Annotated[int, Meta(ge=1, le=limits.PASS_VISITS_MAX)]
    price: PriceIn
    months: Annotated[int, Meta(ge=1, le=limits.PASS_MONTHS_MAX)] = 12
    visit_ticket_type: Annotated[str, Meta(min_length=1, max_length=64)] | None = msgspec.field(
        default=None, name="ticket"
    )


@published_as("OfferedCard")
class OfferedPass(msgspec.Struct):
    """A kind of pass. Its price, title and sale are set through its category in the event."""

    ticket_type: str = msgspec.field(name="category")
    visits: int
    months: int
    visit_ticket_type: str = msgspec.field(name="ticket")
    price: Price


@published_as("CardSaleOut")
class PassSaleOut(msgspec.Struct):
    """The passes of a series. `event` sells them, on its page `url`; both are null before the first offer.
    The counts cover all active passes; visits of expired ones are not `left`. `open`: people can buy one
    now."""

    event: str | None
    url: str | None
    offers: list[OfferedPass]
    sold: int
    visits: int
    used: int
    left: int
    open: bool = False
    idempotency_key: str | UnsetType = UNSET


class PassOfferParams(msgspec.Struct):
    """Job parameters for offering a pass: the fields of `PassOffer`, plus the VAT fields of a ticket type."""

    series: str
    visit_ticket_type: str = msgspec.field(name="ticket")
    visits: int
    months: int
    price: PriceIn
    tax_percent: float
    tax_parts: list[dict[str, Any]] = []


_Context = JobContext[PassOfferParams, NoProgress]


class PassSaleOperations:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        settings: LiveSettings,
        brandings: BrandingStore,
        jobs: JobRunner,
        store: SeriesStore,
        requests: JobApiClient,
        sync: PassSaleSync,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._settings = settings
        self._brandings = brandings
        self._jobs = jobs
        self._store = store
        self._requests = requests
        self._sync = sync
        self.job_kind = JobKind("series-card", PassOfferParams, NoProgress, self.step)

    @Operation(
        "GET",
        "/v1/series/{series}/cards",
        "getCards",
        "List the passes for a series",
        EVENTS,
        "The passes on offer, with their sales and remaining visits.",
        scope=Scope.READ,
        filters_by_event=True,
        returns="The passes",
        problems=("unknown_series",),
    )
    async def read(self, organizer: str, series_id: str) -> PassSaleOut:
        return await self.summarize(await self._store.find(organizer, series_id))

    @Operation(
        "POST",
        "/v1/series/{series}/cards",
        "offerCard",
        "Put a pass on sale",
        EVENTS,
        "Buyers pay once and choose their dates later. The first pass of a series creates an event that "
        "sells passes while dates are open, with the same VAT rate and payment methods.",
        scope=Scope.WRITE,
        filters_by_event=True,
        example={"visits": 10, "price": {"amount_minor": 9000, "currency": "EUR"}},
        returns="All passes of the series",
        problems=("unknown_series", "overloaded"),
    )
    async def offer(
        self, request: HttpRequest, organizer: str, key: ApiKey, series_id: str, body: PassOffer
    ) -> Created[PassSaleOut]:
        """Add a kind of pass, and wait for the job that does it."""
        series = (await self._store.find(organizer, series_id)).value
        ticket_types = (await self._sync.current_settings(organizer, series)).tickets
        ticket_type_key = body.visit_ticket_type or next(iter(ticket_types))
        if ticket_type_key not in ticket_types:
            raise invalid_body(FieldFault("/ticket", "no_choice"))
        sale = await self._sale_for(series, body.price)
        if sale is not None and (currency := sale.spec.ticket_types[0].currency) != body.price.currency:
            raise invalid_body(FieldFault("/price/currency", "other_currency", {"currency": currency}))
        tax = pass_tax(ticket_types[ticket_type_key], body.price.amount_minor)
        params = PassOfferParams(series_id, ticket_type_key, body.visits, body.months, body.price, **tax)
        # The request's idempotency key makes a retry find the same job.
        idempotency_key = request.recorded_key
        job = await self._jobs.start(
            series_api_key(organizer, series_id),
            self.job_kind,
            params,
            dedup_key=f"{key.id} {idempotency_key}",
        )
        job = await self._jobs.wait_for(job, limits.WAIT_MAX_S)
        if job.value.status is not JobStatus.DONE:
            raise Problem(job.value.problem or "overloaded").retry_after(5)
        summary = await self.summarize(await self._store.find(organizer, series_id))
        return created_response(summary, f"/v1/series/{series_id}/cards")

    async def summarize(self, record: Record[Series]) -> PassSaleOut:
        """The passes on offer, and the totals of passes sold and visits used."""
        queries, series = self._queries, record.value
        view = await queries.event(series.pass_event) if series.pass_event else None
        summary = PassSaleOut(event=None, url=None, offers=[], sold=0, visits=0, used=0, left=0)
        if view is None:
            return summary
        spec = view.event.spec
        summary.open = view.event.status is EventStatus.OPEN
        summary.event = view.event.id
        summary.url = f"{self._settings.current.base_url}/e/{view.event.organizer}/{spec.slug}"
        summary.offers = [
            OfferedPass(
                ticket_type.key,
                ticket_type.pass_terms.visits,
                ticket_type.pass_terms.months,
                ticket_type.pass_terms.visit_ticket_type,
                Price(ticket_type.price_minor, ticket_type.currency),
            )
            for ticket_type in spec.ticket_types
            if ticket_type.pass_terms is not None
        ]
        await self._add_totals(summary, view.event)
        for sale in await self._store.pass_sales.records.load_all(view.event.organizer, about=record.id):
            earlier = None if sale.id == series.pass_event else await queries.event(sale.id)
            if earlier and earlier.event.status is EventStatus.ENDED:
                await self._add_totals(summary, earlier.event)
        return summary

    async def _add_totals(self, summary: PassSaleOut, sale: Event) -> None:
        spec, now_ms = sale.spec, self._clock.now_ms()
        async for registration in all_registrations(self._queries, Filter(sale.id)):
            if registration.status is RegistrationStatus.CONFIRMED:
                summary.sold += len(pass_terms_of(spec, registration))
                summary.visits += total_visits(spec, registration)
                summary.used += len(pass_state(registration).uses)
                if now_ms < valid_until_ms(spec, registration):
                    summary.left += visits_left(spec, registration)

    async def step(self, context: _Context) -> NextStep:
        """Create the event that sells passes, or add a ticket type to the existing one."""
        params, organizer = context.params, context.organizer
        series = (await self._store.find(organizer, params.series)).value
        sale = await self._sale_for(series, params.price)
        if sale is None:
            settings = await self._sync.current_settings(organizer, series)
            sale_id = await self._create_sale(context, params.series, series, settings)

            def change(current: Series) -> Series:
                # `pass_settings` remembers the inherited settings, so that later changes can be detected.
                return msgspec.structs.replace(current, pass_event=sale_id, pass_settings=settings)

            await self._sync.sync_if_changed(await self._store.update(organizer, params.series, change))
            return Step.DONE
        if sale.status is EventStatus.ENDED:
            await self._sync.resume(sale, params.series, await self._sync.current_settings(organizer, series))
            return Step.CONTINUE
        languages = await self._sync.languages(organizer, sale.spec.languages)
        settings = series.pass_settings or await self._sync.current_settings(organizer, series)
        ticket_type = _pass_ticket_type(
            series, settings, params, f"visits-{params.visits}-{context.id[-6:]}", languages
        )
        # The key ends with part of the job's id, so a retry of this step adds nothing twice.
        if sale.spec.ticket_type(ticket_type["key"]) is None:
            path = f"/v1/events/{sale.id}"
            # With equal old and new settings, the patch only adds the ticket type and its access codes.
            body = await self._sync.build_patch(sale, settings, settings, ticket_type)
            await self._requests.send(
                context, "PATCH", path, body, item_key="add", series=SeriesMembership(params.series)
            )
        await self._sync.sync(context, params.series)  # opens a resumed sale
        return Step.DONE

    async def _sale_for(self, series: Series, price: PriceIn) -> Event | None:
        """Return the event to which a new offer is added, or None if the offer needs a new one."""
        view = await self._queries.event(series.pass_event) if series.pass_event else None
        if view is None or view.event.status is EventStatus.CANCELLED:
            return None
        sale = view.event
        can_continue = sale.status is not EventStatus.ENDED or (
            sale.spec.ticket_types[0].currency == price.currency
            and not await self._store.pass_sales.is_stopped(sale)
        )
        return sale if can_continue else None

    async def _create_sale(
        self, context: _Context, series_id: str, series: Series, settings: PassSaleSettings
    ) -> str:
        """Create the event with its first kind of pass, and return its id."""
        languages = await self._sync.languages(context.organizer, settings.fields["languages"])
        body = self._sale_body(series, settings, context.params, languages)
        slug = f"{body['slug'][: limits.SLUG_MAX_CHARS - len('-card-00')]}-card"
        for attempt in range(_SLUG_ATTEMPTS):
            candidate = slug if not attempt else f"{slug}-{attempt + 1}"
            try:
                response = await self._requests.send(
                    context, "POST", "/v1/events", body | {"slug": candidate}, item_key=f"make-{attempt}",
                    series=SeriesMembership(series_id),
                )  # fmt: skip
            except Problem as problem:
                if problem.code not in _SLUG_CONFLICTS:
                    raise
                continue
            sale_id: str = response["id"]
            # The event uses the branding of its series.
            branding = StoredBranding(same_as=series_id)
            await self._brandings.save(context.organizer, sale_id, branding)
            if settings.on_sale:
                await self._requests.send(context, "POST", f"/v1/events/{sale_id}/open", item_key="open")
            return sale_id
        raise Problem("slug_taken")

    def _sale_body(
        self, series: Series, settings: PassSaleSettings, params: PassOfferParams, languages: Sequence[str]
    ) -> dict[str, Any]:
        now = f"{series_local_now(series, self._clock.now_ms()):{LOCAL_TIME_FORMAT}}"
        ticket_types = [_pass_ticket_type(series, settings, params, f"visits-{params.visits}", languages)]
        return pass_sale_fields(settings, now, ticket_types) | {
            "slug": series.template["slug"],
            "description": pass_text("about", languages),
            "time_zone": series.zone,
            "starts_at": now,
            "pools": [{"key": _POOL, "capacity": _PASSES_MAX}],
            "categories": ticket_types,
            "seats_per_registration": 1,
            # Buyers can neither transfer nor cancel a pass. Only a gift pass (`is_gift_pass`) can always be
            # transferred.
            "passing_on": False,
            "returning": False,
            "reminders": [],
        }


def _pass_ticket_type(
    series: Series, settings: PassSaleSettings, params: PassOfferParams, key: str, languages: Sequence[str]
) -> dict[str, Any]:
    """Return the sale's ticket type for one offer."""
    ticket_type: dict[str, Any] = {
        "key": key,
        "title": pass_text("gift" if params.visits == 1 else "kind", languages, visits=params.visits),
        "summary": pass_summary(params.months, series.ticket_name(params.visit_ticket_type), languages),
        "price": params.price,
        "tax_percent": params.tax_percent,
        "tax_parts": params.tax_parts,
        "pools": [_POOL],
        "needs_code": params.visit_ticket_type in settings.locked,
        "card": {"visits": params.visits, "months": params.months, "ticket": params.visit_ticket_type},
    }
    if membership := settings.pass_membership(params.visit_ticket_type):
        ticket_type["membership"] = membership
    return ticket_type
