"""The organizer's API operations on followers. None adds a follower, because consent could not be shown."""

from __future__ import annotations

from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.features.followers.sale_alerts import SaleAlertStore
from veltrix.features.followers.settings import FollowSettings, FollowSettingsStore
from veltrix.features.followers.store import Consent, FollowerStore
from veltrix.features.privacy.person_records import address_hash
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.cursors import paginate
from veltrix.foundation.web.operations import CURSOR, FOLLOWERS, LIMIT, Operation, QueryParam
from veltrix.foundation.web.problems import Problem, invalid_query
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope

FOLLOWERS_PATH: Final = "/v1/followers"
SETTINGS_PATH: Final = "/v1/follow-settings"
SALE_ALERTS_PATH: Final = "/v1/sale-alerts"


class FollowerOut(msgspec.Struct):
    """A person who has confirmed `wording`."""

    id: str
    email: str
    language: str
    wording: str
    confirmed_at: str


class FollowerPage(msgspec.Struct):
    """A page of followers."""

    items: list[FollowerOut]
    total: int
    next_cursor: str | None


class AwaitedSaleOut(msgspec.Struct):
    """An event, and how many people are yet to be told when its sale opens."""

    event: str
    waiting: int


class SaleAlertsOut(msgspec.Struct):
    """How many people wait for the mail about an event's sale, and how many have got it."""

    waiting: int
    told: int


class AwaitedSalePage(msgspec.Struct):
    """A page of events whose sale people wait for."""

    items: list[AwaitedSaleOut]
    next_cursor: str | None


class FollowerOperations:
    def __init__(
        self,
        signer: Signer,
        settings: FollowSettingsStore,
        followers: FollowerStore,
        sale_alerts: SaleAlertStore,
    ) -> None:
        self._signer = signer
        self._settings = settings
        self._followers = followers
        self._sale_alerts = sale_alerts

    @Operation(
        "GET",
        SETTINGS_PATH,
        "getFollowSettings",
        "Read which sign-up forms you offer",
        FOLLOWERS,
        scope=Scope.READ,
        returns="The settings",
    )
    async def read_settings(self, organizer: str) -> FollowSettings:
        return await self._settings.latest(organizer)

    @Operation(
        "PUT",
        SETTINGS_PATH,
        "saveFollowSettings",
        "Set which sign-up forms you offer",
        FOLLOWERS,
        scope=Scope.WRITE,
        example={"follow": True, "sale_alerts": True},
        returns="The settings",
    )
    async def save_settings(self, organizer: str, body: FollowSettings) -> FollowSettings:
        await self._settings.save(organizer, body)
        return body

    @Operation(
        "GET",
        FOLLOWERS_PATH,
        "listFollowers",
        "List your followers",
        FOLLOWERS,
        scope=Scope.READ,
        query=(
            QueryParam(
                "q",
                "A text that the e-mail address contains.",
                {"type": "string", "maxLength": limits.SEARCH_TEXT_MAX_CHARS},
            ),
            CURSOR,
            LIMIT,
        ),
        returns="A page, the newest first",
        problems=("bad_cursor",),
    )
    async def list_followers(self, request: HttpRequest, organizer: str, query: Query) -> FollowerPage:
        search = query.get("q", "").strip().lower()
        if len(search) > limits.SEARCH_TEXT_MAX_CHARS:
            raise invalid_query("q", "too_long", most=limits.SEARCH_TEXT_MAX_CHARS)
        consents = await self._followers.read(organizer)
        emails = sorted(email for email in consents if search in email.lower())
        emails.sort(key=lambda email: consents[email].confirmed_ms, reverse=True)
        # A cursor names a follower by the time of confirmation, so that it contains no address.
        page, next_cursor = paginate(
            emails, lambda email: str(consents[email].confirmed_ms), request, query, limits.PAGE_DEFAULT_ROWS
        )
        items = [self._follower_out(organizer, email, consents[email]) for email in page]
        return FollowerPage(items, len(emails), next_cursor)

    @Operation(
        "DELETE",
        FOLLOWERS_PATH + "/{follower}",
        "removeFollower",
        "Remove a follower",
        FOLLOWERS,
        "Sends no mail. Only the person can follow you again.",
        scope=Scope.WRITE,
        problems=("not_found",),
    )
    async def remove(self, organizer: str, follower_id: str) -> None:
        if not follower_id.isalnum() or await self._followers.get_by_hash(organizer, follower_id) is None:
            raise Problem("not_found")
        await self._followers.remove_by_hash(organizer, follower_id)

    @Operation(
        "GET",
        SALE_ALERTS_PATH,
        "listSaleAlerts",
        "Count the people who wait for a sale",
        FOLLOWERS,
        scope=Scope.READ,
        query=(CURSOR, LIMIT),
        returns="A page",
        problems=("bad_cursor",),
    )
    async def list_awaited_sales(self, request: HttpRequest, organizer: str, query: Query) -> AwaitedSalePage:
        events = await self._sale_alerts.events(organizer)
        page, next_cursor = paginate(events, str, request, query, limits.PAGE_DEFAULT_ROWS)
        items = [
            AwaitedSaleOut(event, await self._sale_alerts.books.count(organizer, event)) for event in page
        ]
        return AwaitedSalePage(items, next_cursor)

    @Operation(
        "GET",
        "/v1/events/{event}/sale-alerts",
        "getSaleAlerts",
        "Count the people who were told of a sale",
        FOLLOWERS,
        "They get no second mail if you move the opening.",
        scope=Scope.READ,
        returns="The numbers",
        problems=("unknown_event",),
    )
    async def read_sale_alerts(self, organizer: str, cached_event: CachedEvent) -> SaleAlertsOut:
        store, event = self._sale_alerts, cached_event.event.id
        return SaleAlertsOut(await store.books.count(organizer, event), await store.told(organizer, event))

    def _follower_out(self, organizer: str, email: str, consent: Consent) -> FollowerOut:
        follower_id = address_hash(self._signer, organizer, email)
        confirmed_at = format_timestamp(consent.confirmed_ms)
        return FollowerOut(follower_id, email, consent.language, consent.wording, confirmed_at)
