"""The pages and API operations with which a visitor follows an organizer, or asks to be told of a sale.

Both take an address and mail a link. The link's page shows the wording, and only its button stores anything.
"""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.identifiers import EVENT, is_id
from veltrix.domain.organizer_names import ORGANIZER_PATTERN
from veltrix.features.followers.confirmations import Confirmations
from veltrix.features.followers.links import SignUp
from veltrix.features.followers.sale_alerts import SaleAlertStore
from veltrix.features.followers.settings import FollowSettingsStore
from veltrix.features.followers.sign_up_mails import SignUpMails
from veltrix.features.followers.store import Consent, FollowerStore
from veltrix.formats.texts import texts
from veltrix.foundation.schemas.registration_requests import Email, email_spellings
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import PUBLIC, Operation, html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.site.common.event_view import event_view
from veltrix.pages.site.common.pages import RERENDER_FIELD, Pages
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock


class SignUpBody(msgspec.Struct, forbid_unknown_fields=True):
    """The address that is to confirm."""

    email: Email


class _Subject(NamedTuple):
    """What a person signs up for, in their language."""

    organizer: str
    event: str
    """Empty for following the organizer."""
    title: str
    heading: str
    wording: str
    """The sentence that the person confirms."""
    path: str
    """The organizer's list, or the event's page."""
    opens: str = ""
    """The sentence that says when the event's sale opens; empty if that is not in the future."""

    @property
    def is_too_late(self) -> bool:
        return bool(self.event) and not self.opens


class SignUpPages:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        pages: Pages,
        mails: SignUpMails,
        confirmations: Confirmations,
        followers: FollowerStore,
        sale_alerts: SaleAlertStore,
        follow_settings: FollowSettingsStore,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._pages = pages
        self._mails = mails
        self._confirmations = confirmations
        self._follow_settings = follow_settings
        self._followers = followers
        self._sale_alerts = sale_alerts

    @html_page("GET", "/follow/{organizer}", "followPage", Audience.EVERYBODY, "not_found")
    @html_page("GET", "/sale-alert/{event}", "saleAlertPage", Audience.EVERYBODY, "not_found")
    async def form(self, request: HttpRequest) -> HttpResponse:
        subject = await self._subject_in_path(request)
        if subject.is_too_late:
            return self._pages.redirect(request, subject.path)
        return self._render_form(request, subject, {})

    @html_page("POST", "/follow/{organizer}", "followForm", Audience.EVERYBODY, "not_found")
    @html_page("POST", "/sale-alert/{event}", "saleAlertForm", Audience.EVERYBODY, "not_found")
    async def submit(self, request: HttpRequest) -> HttpResponse:
        values = await self._pages.fields(request)
        subject = await self._subject_in_path(request)
        if subject.is_too_late:
            return self._pages.redirect(request, subject.path)
        if RERENDER_FIELD in values:
            return self._render_form(request, subject, values)
        try:
            await self._send_link(request, subject, values.get("email", "")[: limits.EMAIL_MAX_CHARS + 1])
        except Problem as problem:
            return self._render_form(request, subject, values, problem)
        return self._pages.redirect(request, request.scope["path"], "&done=sent")

    @Operation(
        "POST",
        "/v1/organizers/{organizer}/followers",
        "requestFollowing",
        "Mail a link to follow an organizer",
        PUBLIC,
        "The person follows once they confirm. The response is the same for every address.",
        open_to=Audience.EVERYBODY,
        example={"email": "ada@example.org"},
        problems=("not_found", "too_many_requests"),
    )
    async def request_following(self, request: HttpRequest, body: SignUpBody) -> None:
        await self._send_link(request, await self._subject_in_path(request), body.email)

    @Operation(
        "POST",
        "/v1/events/{event}/sale-alerts",
        "requestSaleAlert",
        "Mail a link to be told when a sale opens",
        PUBLIC,
        "Returns 404 unless the organizer offers this, and the sale opens later.",
        open_to=Audience.EVERYBODY,
        example={"email": "ada@example.org"},
        problems=("not_found", "too_many_requests"),
    )
    async def request_sale_alert(self, request: HttpRequest, body: SignUpBody) -> None:
        subject = await self._subject_in_path(request)
        if subject.is_too_late:
            raise Problem("not_found")
        await self._send_link(request, subject, body.email)

    @html_page("GET", "/f/{proof}", "signUpLinkPage", Audience.ADDRESSEE, "sign_up_link_over")
    @html_page("POST", "/f/{proof}", "signUpConfirmation", Audience.ADDRESSEE, "sign_up_link_over")
    async def confirmation(self, request: HttpRequest) -> HttpResponse:
        """Show the wording with a button, or store what the button confirms."""
        sign_up = await self._followers.links.read(request.params["proof"])
        subject = await self._subject(request, sign_up.organizer, sign_up.event)
        if subject.is_too_late:
            return self._pages.redirect(request, subject.path)
        is_confirmed = request.method == "POST"
        if is_confirmed:
            await self._store(request, sign_up, subject.wording)
        return self._pages.page(
            request,
            "sign_up_confirmation.html",
            subject=subject,
            email=sign_up.email,
            is_confirmed=is_confirmed,
            action=request.scope["path"],
        )

    @Operation(
        "POST",
        "/v1/sign-ups/{proof}/confirm",
        "confirmSignUp",
        "Confirm following, or waiting for a sale",
        PUBLIC,
        "The proof ends the path of the mailed link, and works once. Stores the wording of the link's page.",
        open_to=Audience.ADDRESSEE,
        problems=("not_found", "sign_up_link_over", "too_many_sign_ups"),
    )
    async def confirm(self, request: HttpRequest) -> None:
        links, token = self._followers.links, request.params["proof"]
        try:
            sign_up = await links.read(token)
        except Problem:
            if request.is_resumed and await self._is_stored(links.decrypt(token).sign_up):
                return  # the interrupted attempt has used the link
            raise
        subject = await self._subject(request, sign_up.organizer, sign_up.event)
        if subject.is_too_late:
            raise Problem("not_found")
        await self._store(request, sign_up, subject.wording)

    async def _is_stored(self, sign_up: SignUp) -> bool:
        organizer, email, event = sign_up
        if event:
            return await self._sale_alerts.books.get(organizer, event, email) is not None
        return await self._followers.get(organizer, email) is not None

    async def _store(self, request: HttpRequest, sign_up: SignUp, wording: str) -> None:
        organizer, email, event = sign_up
        language = self._pages.text_language(request)
        if event and await self._sale_alerts.books.has_room(organizer, event, email, limits.SIGN_UPS_MAX):
            await self._sale_alerts.add(
                organizer, event, email, Consent(language, wording, self._clock.now_ms())
            )
        elif not event and await self._followers.has_room(organizer, email):
            await self._confirmations.confirm(organizer, email, language, wording)
        else:
            raise Problem("too_many_sign_ups")
        await self._followers.links.use_up(sign_up)

    async def _send_link(self, request: HttpRequest, subject: _Subject, email: str) -> None:
        sign_up = SignUp(subject.organizer, email_spellings("/email", email)[0], subject.event)
        await self._mails.send(request, sign_up, subject.title, self._pages.text_language(request))

    def _render_form(
        self, request: HttpRequest, subject: _Subject, values: dict[str, str], problem: Problem | None = None
    ) -> HttpResponse:
        return self._pages.render_form(
            request,
            "sign_up.html",
            values,
            problem,
            subject=subject,
            is_sent=lenient_query(request.scope).get("done") == "sent",
            redraws=request.scope["path"],
        )

    async def _subject_in_path(self, request: HttpRequest) -> _Subject:
        return await self._subject(
            request, request.params.get("organizer", ""), request.params.get("event", "")
        )

    async def _subject(self, request: HttpRequest, organizer: str, event_id: str) -> _Subject:
        """Load the subject and its branding. Raises `Problem` not_found unless its form is turned on."""
        if event_id:
            return await self._sale_subject(request, event_id)
        if not (
            ORGANIZER_PATTERN.fullmatch(organizer) and (await self._follow_settings.cached(organizer)).follow
        ):
            raise Problem("not_found")
        await self._pages.load_branding(request, organizer)
        branding, words = request.page.branding, texts(self._pages.language(request), "pages")["follow"]
        name = branding.name or organizer
        heading, wording = words["title"].format(organizer=name), words["wording"].format(organizer=name)
        return _Subject(organizer, "", name, heading, wording, f"/e/{branding.alias or organizer}")

    async def _sale_subject(self, request: HttpRequest, event_id: str) -> _Subject:
        view = await self._queries.event(event_id) if is_id(EVENT, event_id) else None
        if view is None or not await self._offers_sale_alert(view.event):
            raise Problem("not_found")
        await self._pages.load_event_branding(request, view.event)
        event = self._pages.translated(request, view.event)
        language = self._pages.language(request)
        page_view = event_view(event, language, self._clock.now_ms(), view.pools, view.waiting)
        words = texts(language, "pages")["sale_alert"]
        wording = words["wording"].format(title=page_view.title)
        path = f"/e/{event.id}"
        return _Subject(
            event.organizer, event.id, page_view.title, words["title"], wording, path, page_view.opens
        )

    async def _offers_sale_alert(self, event: Event) -> bool:
        is_public = event.status is not EventStatus.DRAFT and not event.spec.invited_only
        return is_public and (await self._follow_settings.cached(event.organizer)).sale_alerts
