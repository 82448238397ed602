"""The pages and the API with which a person turns optional mails, such as reminders, on and off.

The unsubscribe link of a mail (`/u/…`) proves that its reader owns the address. GET changes nothing, because
mail scanners open all links. A POST takes effect immediately, without a login; mail clients send one for
their own unsubscribe button (RFC 8058). Unsubscribing stores a `Suppression` for the category and the
address's hash.

A registration's link (`/r/…`) cannot change preferences, because anybody can register with another person's
address. Its page only shows them, and can send a mail that contains the unsubscribe link.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.domain.credentials import Signer
from veltrix.domain.mail.spec import CATEGORIES, MESSAGES, NEWS, OPTIONAL_CATEGORIES
from veltrix.features.followers.settings import FollowSettingsStore
from veltrix.features.followers.unsubscriptions import Unsubscriptions
from veltrix.features.messaging.suppressions import address_hashes, suppressions_of
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.formats.encoding.encryption import AddressHashes
from veltrix.formats.formatting.email_addresses import stored_email_forms
from veltrix.formats.texts import texts
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import (
    LINK_ERRORS,
    PUBLIC,
    REGISTRATION_READ_ERRORS,
    BodySchema,
    Operation,
    html_page,
)
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, media_type, require_media_type
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.site.common.forms import read_form
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.tickets.resend_tickets import ResendTicketsOperations
from veltrix.ports.access import Scope
from veltrix.ports.notification.settings import EVERY_CATEGORY, Reason, Suppression
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault

_FORM_MEDIA_TYPES: Final = ("application/x-www-form-urlencoded", "multipart/form-data")
_ONE_CLICK: Final = b"One-Click"
_ONE_CLICK_FIELD: Final = b"List-Unsubscribe"
STOP, RECEIVE = "stop", "receive"


class Preferences(msgspec.Struct, forbid_unknown_fields=True):
    """Which optional mails a person gets, by category. Omitted categories stay."""

    categories: Annotated[
        dict[Annotated[str, Meta(max_length=64)], bool], Meta(max_length=16, examples=[{"reminder": False}])
    ]


_UNSUBSCRIBE_ROUTE: Final = "/u/{organizer}/{category}/{token}"
_EXAMPLE: Final = {"categories": {"reminder": False}}


def _preferences_page(method: str, path: str, name: str, open_to: Audience) -> Operation:
    return html_page(method, path, name, open_to, *LINK_ERRORS, "unknown_choice", "person_erased")


class MailPreferencePages:
    def __init__(
        self,
        vault: Vault,
        clock: Clock,
        settings: LiveSettings,
        signer: Signer,
        notification_ports: NotificationPorts,
        pages: Pages,
        registrations: RegistrationOperations,
        tickets: ResendTicketsOperations,
        unsubscriptions: Unsubscriptions,
        follow_settings: FollowSettingsStore,
    ) -> None:
        self._vault = vault
        self._clock = clock
        self._settings = settings
        self._signer = signer
        self._notification_ports = notification_ports
        self._hashes = AddressHashes.from_secret(signer.secret)
        self._pages = pages
        self._registrations = registrations
        self._tickets = tickets
        self._unsubscriptions = unsubscriptions
        self._follow_settings = follow_settings

    @_preferences_page("GET", _UNSUBSCRIBE_ROUTE, "unsubscribePage", Audience.SUBSCRIBER)
    async def show_by_token(self, request: HttpRequest) -> HttpResponse:
        """The page behind the unsubscribe link of a mail."""
        organizer, email_hashes = self._recipient_from_token(request)
        return await self._render(request, organizer, email_hashes, _unsubscribe_path(request))

    @_preferences_page("POST", _UNSUBSCRIBE_ROUTE, "unsubscribe", Audience.SUBSCRIBER)
    async def unsubscribe(self, request: HttpRequest) -> HttpResponse:
        """Save a choice from the page, or from a mail client's one-click unsubscribe button."""
        organizer, email_hashes = self._recipient_from_token(request)
        content_type = media_type(request.headers.get(b"content-type"))
        if content_type:
            require_media_type(request.headers.get(b"content-type"), _FORM_MEDIA_TYPES)
        raw_body = await request.body(self._settings.current.body_max_bytes)
        # Searching the bytes finds the mail client's field in either form encoding.
        if _ONE_CLICK_FIELD in raw_body and _ONE_CLICK in raw_body:
            await self._set_subscription(
                organizer, email_hashes, request.params["category"], subscribed=False
            )
            return await self._render(request, organizer, email_hashes, _unsubscribe_path(request), done=STOP)
        return await self._save_form(request, raw_body, organizer, email_hashes, _unsubscribe_path(request))

    @_preferences_page("GET", "/r/{link}/mail", "mailChoicesPage", Audience.HOLDER)
    async def show_by_link(self, request: HttpRequest) -> HttpResponse:
        """Show the preferences behind a registration's link, read-only."""
        access = await self._registrations.resolve_for_page(request)
        organizer, email_hashes = await self._recipient_from_link(access)
        return await self._render(
            request, organizer, email_hashes, f"/r/{access.link}/mail", back=f"/r/{access.link}"
        )

    @_preferences_page("POST", "/r/{link}/mail", "mailChoicesForm", Audience.HOLDER)
    async def send_preferences_link(self, request: HttpRequest) -> HttpResponse:
        """Send the ticket mail again, because it contains the link that changes the preferences."""
        require_media_type(request.headers.get(b"content-type"), _FORM_MEDIA_TYPES[:1])
        await request.body(self._settings.current.body_max_bytes)
        access = await self._registrations.resolve_for_page(request)
        await self._tickets.send_to(access.cached_event, access.person, await self._email_of_link(access))
        return self._pages.redirect(request, f"/r/{access.link}/mail", "&done=sent")

    @Operation(
        "GET",
        "/v1/registrations/{ref}/preferences",
        "getPreferences",
        "Read mail preferences",
        PUBLIC,
        "Transactional mail is always sent.",
        scope=Scope.READ,
        open_to=Audience.HOLDER,
        returns="The preferences",
        problems=(*REGISTRATION_READ_ERRORS, "person_erased"),
    )
    async def read(self, access: RegistrationAccess) -> Preferences:
        organizer, email_hashes = await self._recipient_from_link(access)
        return Preferences(await self._subscriptions(organizer, email_hashes))

    @Operation(
        "PATCH",
        "/v1/registrations/{ref}/preferences",
        "changePreferences",
        "Change mail preferences",
        PUBLIC,
        "They apply to all mail from this organizer. Only the organizer changes them here; people use the "
        "link in their mail.",
        scope=Scope.WRITE,
        open_to=Audience.NOBODY,
        body=(
            BodySchema(Preferences, example=_EXAMPLE),
            BodySchema(Preferences, "application/merge-patch+json", example=_EXAMPLE),
        ),
        returns="The preferences",
        problems=(*REGISTRATION_READ_ERRORS, "person_erased", "organizers_only"),
    )
    async def change(self, request: HttpRequest, body: Preferences) -> Preferences:
        if any(name not in CATEGORIES for name in body.categories):
            expected = {"expected": ", ".join(CATEGORIES)}
            raise invalid_body(FieldFault("/categories", "wrong_value", expected))
        access = await self._registrations.resolve(request)
        organizer, email_hashes = await self._recipient_from_link(access)
        for category, subscribed in body.categories.items():
            await self._set_subscription(organizer, email_hashes, category, subscribed=subscribed)
        return Preferences(await self._subscriptions(organizer, email_hashes))

    def _recipient_from_token(self, request: HttpRequest) -> tuple[str, list[str]]:
        """The organizer and address hash of an unsubscribe link. Raises `Problem` unknown_choice."""
        organizer, category = request.params["organizer"], request.params["category"]
        email_hash = self._signer.read_unsubscribe_token(request.params["token"], organizer, category)
        if email_hash is None or category not in OPTIONAL_CATEGORIES:
            raise Problem("unknown_choice")
        return organizer, [email_hash]

    async def _recipient_from_link(self, access: RegistrationAccess) -> tuple[str, list[str]]:
        """Return the organizer and the keyed hashes of the link holder's e-mail address.

        The first hash is the current one, under which new suppressions are stored. The others find
        suppressions that were stored when addresses were normalized differently.
        """
        organizer = access.cached_event.event.organizer
        email = await self._email_of_link(access)
        return organizer, address_hashes(self._hashes, organizer, stored_email_forms(email))

    async def _email_of_link(self, access: RegistrationAccess) -> str:
        """Return the contact's address, or the attendee's if the link is for a single ticket."""
        (personal_data,) = await decrypt_registrations(self._vault, [access.registration])
        person = (
            personal_data.person
            if access.ticket_number is None
            else personal_data.tickets.get(access.ticket_number)
        )
        if person is None:
            raise Problem("person_erased")
        return person.email

    async def _save_form(
        self, request: HttpRequest, raw_body: bytes, organizer: str, email_hashes: Sequence[str], path: str
    ) -> HttpResponse:
        values = read_form(raw_body)
        category, choice = values.get("category", ""), values.get("choice", "")
        if category not in OPTIONAL_CATEGORIES or choice not in (STOP, RECEIVE):
            raise invalid_body()
        await self._set_subscription(organizer, email_hashes, category, subscribed=choice == RECEIVE)
        return self._pages.redirect(request, path, f"&done={choice}")

    async def _set_subscription(
        self, organizer: str, email_hashes: Sequence[str], category: str, *, subscribed: bool
    ) -> None:
        if subscribed:
            await self._unsubscriptions.lift(organizer, email_hashes, category)
        else:
            now_ms = self._clock.now_ms()
            await self._unsubscriptions.add(
                Suppression(organizer, email_hashes[0], category, Reason.UNSUBSCRIBE, now_ms)
            )

    async def _subscriptions(self, organizer: str, email_hashes: Sequence[str]) -> dict[str, bool]:
        """Whether the address receives each category."""
        suppressed = {
            suppression.category
            for suppression in await suppressions_of(self._notification_ports, organizer, email_hashes)
        }
        return {category: category not in suppressed for category in CATEGORIES}

    async def _render(
        self,
        request: HttpRequest,
        organizer: str,
        email_hashes: Sequence[str],
        path: str,
        *,
        back: str = "",
        done: str = "",
    ) -> HttpResponse:
        """Render the preferences with a form that posts to `path`.

        `back` is the path of the registration's page, if any, and `done` selects the confirmation message.
        """
        await self._pages.load_branding(request, organizer)
        language = self._pages.language(request)
        done = done or lenient_query(request.scope).get("done", "")
        recipient = (organizer, email_hashes[0])
        suppressions = await suppressions_of(self._notification_ports, organizer, email_hashes)
        receives_nothing = any(suppression.category == EVERY_CATEGORY for suppression in suppressions)
        if not receives_nothing:
            receives_nothing = recipient in await self._notification_ports.deliveries.bounced([recipient])
        locked_categories = {
            suppression.category
            for suppression in suppressions
            if suppression.reason is not Reason.UNSUBSCRIBE
        }
        suppressed_categories = {suppression.category for suppression in suppressions}
        link_category = request.params.get("category", MESSAGES)
        shown_categories = CATEGORIES if link_category in CATEGORIES else (link_category,)
        # Stopping news ends following and consents, and allowing it again restores neither.
        is_news_without_following = link_category == NEWS and not (
            await self._unsubscriptions.followers.get_by_hash(*recipient)
        )
        follow_path = ""
        if is_news_without_following:
            done = "allow_news" if done == RECEIVE else done
            if MESSAGES in suppressed_categories:
                shown_categories = (MESSAGES,)  # news stays off until messages are turned on
            if (await self._follow_settings.cached(organizer)).follow:
                follow_path = f"/follow/{organizer}?lang={language}"
        return self._pages.page(
            request,
            "mail_preferences.html",
            organizer=request.page.branding.name or organizer,
            path=f"{path}?lang={language}",
            back=f"{back}?lang={language}" if back else "",
            nothing=receives_nothing,
            follow_path=follow_path,
            is_only_allowed=is_news_without_following,
            said=texts(language, "pages").get(f"mail_done_{done}", ""),
            categories=[
                {
                    "key": category,
                    "on": category not in suppressed_categories,
                    "fixed": category in locked_categories,
                }
                for category in shown_categories
            ],
        )


def _unsubscribe_path(request: HttpRequest) -> str:
    return "/u/{organizer}/{category}/{token}".format_map(request.params)
