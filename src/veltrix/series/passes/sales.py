"""Sells cards for a series: by an event of its own, so that buying, paying, invoices and refunds are as for
any ticket. It belongs to the series, and is none of its dates."""

from __future__ import annotations

from typing import Annotated, Any, Final

import msgspec
from msgspec import Meta

from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import RandomBytes
from veltrix.domain import limits
from veltrix.domain.event import Event, EventStatus, OfSeries
from veltrix.domain.passes import cards_of, state_of, valid_until_ms, visits_left, visits_of
from veltrix.domain.registration import RegistrationStatus
from veltrix.jobs.api_requests import JobRequests
from veltrix.jobs.runner import JobContext, JobKind, Jobs, JobStatus, NoProgress
from veltrix.ports.access import Scope
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports
from veltrix.records.brandings import BrandingStore, StoredBranding
from veltrix.schemas.prices import PriceIn
from veltrix.schemas.registration_responses import Price
from veltrix.series.occurrence_generator import key_of, now_there
from veltrix.series.passes.labels import in_all_languages, summary_of_card
from veltrix.series.passes.sync import CardLikeness, fields_of_sale, tax_of_card
from veltrix.series.records import CardModel, Series, SeriesStore
from veltrix.series.recurrence import LOCAL
from veltrix.web.operations import EVENTS, Operation, Shape
from veltrix.web.problems import FaultAt, Problem, invalid_body
from veltrix.web.requests import Answer, Call, json_answer

_POOL: Final = "cards"
_CARDS_MAX: Final = 100_000
_SLUGS_TRIED: Final = 20
_TAKEN: Final = ("slug_taken", "key_reused")


class CardOffer(msgspec.Struct, forbid_unknown_fields=True):
    """A card to sell: `visits` to any dates of the series, within `months` after it was bought. `ticket` is
    the category that each visit takes at its date; default: the first one."""

    visits: Annotated[int, Meta(ge=2, le=limits.CARD_VISITS_MAX)]
    price: PriceIn
    months: Annotated[int, Meta(ge=1, le=limits.CARD_MONTHS_MAX)] = 12
    ticket: Annotated[str, Meta(min_length=1, max_length=64)] | None = None


class OfferedCard(msgspec.Struct):
    """A kind of card. Its price, title and sale change with its category in the event."""

    category: str
    visits: int
    months: int
    ticket: str
    price: Price


class CardSaleOut(msgspec.Struct):
    """The cards of a series. `event` sells them, on its page `url`; both are null before the first offer. The
    numbers are those of all cards that somebody has; visits of expired ones are not `left`. `open`: people
    can buy one now."""

    event: str | None
    url: str | None
    offers: list[OfferedCard]
    sold: int
    visits: int
    used: int
    left: int
    open: bool = False


class PassOfferParams(msgspec.Struct):
    """A `CardOffer` for a series, with the VAT of its ticket as in a category of the API."""

    series: str
    ticket: str
    visits: int
    months: int
    price: PriceIn
    tax_percent: float
    tax_parts: list[dict[str, Any]] = []


_Context = JobContext[PassOfferParams, NoProgress]
_decoder = msgspec.json.Decoder(CardOffer)


class CardSales:
    """Handlers of these offers, and the job that makes the event."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        random_bytes: RandomBytes,
        brandings: BrandingStore,
        jobs: Jobs,
        store: SeriesStore,
        requests: JobRequests,
        likeness: CardLikeness,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._random_bytes = random_bytes
        self._brandings = brandings
        self._jobs = jobs
        self._store = store
        self._requests = requests
        self._likeness = likeness
        self.job_kind = JobKind("series-card", PassOfferParams, NoProgress, self.step)

    @Operation(
        "GET",
        "/v1/series/{series}/cards",
        "getCards",
        "See the cards for a series",
        EVENTS,
        "What is offered, how many were sold, and how many visits are left.",
        scope=Scope.READ,
        by_event=True,
        answers={200: Shape(CardSaleOut, meaning="The cards")},
        problems=("unknown_series",),
    )
    async def read(self, call: Call) -> Answer:
        """The offers and their numbers."""
        call.query()
        series = await self._store.find(call.organizer_key.organizer, call.params["series"])
        return json_answer(await self.shown(series.value))

    @Operation(
        "POST",
        "/v1/series/{series}/cards",
        "offerCard",
        "Sell a card with several visits",
        EVENTS,
        "People buy it once, and choose the dates later. The first card of a series makes an event that "
        "sells them while dates are open, with their VAT and their ways to pay.",
        scope=Scope.WRITE,
        by_event=True,
        keyed=True,
        body=(Shape(CardOffer, example={"visits": 10, "price": {"amount_minor": 9000, "currency": "EUR"}}),),
        answers={201: Shape(CardSaleOut, meaning="All cards of the series")},
        problems=("unknown_series", "overloaded"),
    )
    async def offer(self, call: Call) -> Answer:
        """Add a kind of card."""
        call.query()
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        organizer, series_id = call.organizer_key.organizer, call.params["series"]
        series = (await self._store.find(organizer, series_id)).value
        tickets = (await self._likeness.model(series)).tickets
        ticket = body.ticket or next(iter(tickets))
        if ticket not in tickets:
            raise invalid_body(FaultAt("/ticket", "no_choice"))
        sale = await self._going_on(series)
        if sale is not None and (currency := sale.spec.categories[0].currency) != body.price.currency:
            raise invalid_body(FaultAt("/price/currency", "other_currency", {"currency": currency}))
        tax = tax_of_card(tickets[ticket], body.price.amount_minor)
        params = PassOfferParams(series_id, ticket, body.visits, body.months, body.price, **tax)
        once = call.idempotency_key() or self._random_bytes.token(16).hex()
        job = await self._jobs.start(
            key_of(organizer, series_id), self.job_kind, params, once=f"{call.organizer_key.id} {once}"
        )
        job = await self._jobs.rested(job, limits.WAIT_MAX_S)
        if job.value.status is not JobStatus.DONE:
            raise Problem(job.value.problem or "overloaded").retry_after(5)
        return json_answer(await self.shown((await self._store.find(organizer, series_id)).value), 201)

    async def shown(self, series: Series) -> CardSaleOut:
        """What is offered, and what became of it."""
        queries = self._ports.queries
        view = await queries.event(series.card) if series.card else None
        made = CardSaleOut(None, None, [], 0, 0, 0, 0)
        if view is None:
            return made
        spec, made.open = view.event.spec, view.event.status is EventStatus.OPEN
        made.event, made.url = (
            view.event.id,
            f"{self._settings.current.base_url}/e/{view.event.organizer}/{spec.slug}",
        )
        made.offers = [
            OfferedCard(
                each.key,
                each.card.visits,
                each.card.months,
                each.card.ticket,
                Price(each.price_minor, each.currency),
            )
            for each in spec.categories
            if each.card is not None
        ]
        after, now_ms = -1, self._ports.clock.now_ms()
        while page := await queries.registrations(Filter(view.event.id), after, limits.PAGE_MAX_ROWS):
            after = page[-1].arrival
            for each in page:
                if each.status is RegistrationStatus.CONFIRMED:
                    made.sold += len(cards_of(spec, each))
                    made.visits += visits_of(spec, each)
                    made.used += len(state_of(each).uses)
                    made.left += visits_left(spec, each) if now_ms < valid_until_ms(spec, each) else 0
        return made

    async def step(self, context: _Context) -> int | None:
        """Make the event, or add a category to it."""
        params, organizer = context.params, context.organizer
        series = (await self._store.find(organizer, params.series)).value
        sale = await self._going_on(series)
        if sale is None:
            model = await self._likeness.model(series)
            event = await self._created(context, params.series, series, model)

            def change(now: Series) -> Series:
                return msgspec.structs.replace(now, card=event, card_model=model)

            await self._likeness.follow(await self._store.change(organizer, params.series, change))
            return None
        category = _category(series, params, f"visits-{params.visits}-{context.id[-6:]}")
        if sale.spec.category(category["key"]) is None:
            path = f"/v1/events/{sale.id}"
            known = (await self._requests.ask(context, "GET", path))["categories"]
            body = {"categories": [*known, category]}
            await self._requests.ask(context, "PATCH", path, body, key="add", series=OfSeries(params.series))
        return None

    async def _going_on(self, series: Series) -> Event | None:
        """The event that sells the cards, unless there is none or it is over."""
        view = await self._ports.queries.event(series.card) if series.card else None
        is_over = view is not None and view.event.status in (EventStatus.CANCELLED, EventStatus.ENDED)
        return None if view is None or is_over else view.event

    async def _created(self, context: _Context, series_id: str, series: Series, model: CardModel) -> str:
        """A new event that sells the first card."""
        body = self._body(series, model, context.params)
        slug = f"{body['slug'][: limits.SLUG_MAX_CHARS - len('-card-00')]}-card"
        for turn in range(_SLUGS_TRIED):
            wanted = slug if not turn else f"{slug}-{turn + 1}"
            try:
                made = await self._requests.ask(
                    context, "POST", "/v1/events", body | {"slug": wanted}, key=f"make-{turn}",
                    series=OfSeries(series_id),
                )  # fmt: skip
            except Problem as problem:
                if problem.code not in _TAKEN:
                    raise
                continue
            event: str = made["id"]
            look = StoredBranding(same_as=series_id)
            await self._brandings.save(context.organizer, event, look)
            if model.on_sale:
                await self._requests.ask(context, "POST", f"/v1/events/{event}/open", key="open")
            return event
        raise Problem("slug_taken")

    def _body(self, series: Series, model: CardModel, params: PassOfferParams) -> dict[str, Any]:
        """The request for the event."""
        now = f"{now_there(series, self._ports.clock.now_ms()):{LOCAL}}"
        return fields_of_sale(model, now) | {
            "slug": series.template["slug"],
            "description": in_all_languages("about"),
            "time_zone": series.zone,
            "starts_at": now,
            "pools": [{"key": _POOL, "capacity": _CARDS_MAX}],
            "categories": [_category(series, params, f"visits-{params.visits}")],
            "seats_per_registration": 1,
            "passing_on": False,
            "returning": False,
            "reminders": [],
        }


def _category(series: Series, params: PassOfferParams, key: str) -> dict[str, Any]:
    """The category that a card is sold as."""
    return {
        "key": key,
        "title": in_all_languages("kind", visits=params.visits),
        "summary": summary_of_card(params.months, series.ticket_name(params.ticket)),
        "price": params.price,
        "tax_percent": params.tax_percent,
        "tax_parts": params.tax_parts,
        "pools": [_POOL],
        "card": {"visits": params.visits, "months": params.months, "ticket": params.ticket},
    }
