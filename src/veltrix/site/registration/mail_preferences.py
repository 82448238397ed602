"""Mail preferences: the pages behind the unsubscribe link and on a registration, and the API.

GET changes nothing, because mail scanners open all links. A POST takes effect immediately, without a login.
Mail programs send one for their own unsubscribe button (RFC 8058).

Only a link in a mail changes what its address receives, because anybody can register with the address of
somebody else, and so get a registration's link. The page behind it shows the choices, and sends that mail.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.commands.settings import LiveSettings
from veltrix.domain.credentials import Signer
from veltrix.domain.notices import CATEGORIES
from veltrix.encoding.encryption import AddressHashes
from veltrix.formatting.email_addresses import spellings
from veltrix.messaging.suppressions import address_hashes, suppressions_of
from veltrix.ports.access import Scope
from veltrix.ports.notification.settings import EVERY_CATEGORY, Reason, Suppression
from veltrix.ports.registration import NotificationPorts, Ports
from veltrix.registrations.actions import Registrations, Subject
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.site.common.forms import read_form
from veltrix.site.common.pages import Pages
from veltrix.site.tickets.resend_tickets import TicketsAgain
from veltrix.texts import texts
from veltrix.web.authorization import Who
from veltrix.web.operations import BY_LINK, BY_REF, PUBLIC, Operation, Shape, html_page
from veltrix.web.problems import FaultAt, Problem, invalid_body
from veltrix.web.requests import Answer, Call, json_answer, media_type, require_type
from veltrix.web.url_repair import parameters

_FORMS: Final = ("application/x-www-form-urlencoded", "multipart/form-data")
_ONE_CLICK: Final = b"One-Click"
_ONE_CLICK_FIELD: Final = b"List-Unsubscribe"
STOP, RECEIVE = "stop", "receive"


class Preferences(msgspec.Struct, forbid_unknown_fields=True):
    """Which optional mails a person gets, by category. Omitted categories stay."""

    categories: Annotated[
        dict[Annotated[str, Meta(max_length=64)], bool], Meta(max_length=16, examples=[{"reminder": False}])
    ]


_decoder = msgspec.json.Decoder(Preferences)
_UNSUBSCRIBE: Final = "/u/{organizer}/{category}/{token}"
_EXAMPLE: Final = {"categories": {"reminder": False}}
_PREFERENCES: Final = {200: Shape(Preferences, meaning="The preferences")}


def _choice_page(method: str, path: str, name: str, open_to: Who) -> Operation:
    return html_page(method, path, name, open_to, *BY_LINK, "unknown_choice", "person_erased")


class PreferencePages:
    """Handlers for the preference pages and the API."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        signer: Signer,
        notification_ports: NotificationPorts,
        hashes: AddressHashes,
        pages: Pages,
        single: Registrations,
        tickets: TicketsAgain,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._signer = signer
        self._notification_ports = notification_ports
        self._hashes = hashes
        self._pages = pages
        self._single = single
        self._tickets = tickets

    @_choice_page("GET", _UNSUBSCRIBE, "unsubscribePage", Who.SUBSCRIBER)
    async def by_token(self, call: Call) -> Answer:
        """The page behind the unsubscribe link of a mail."""
        organizer, addresses = self._holder(call)
        return await self._page(call, organizer, addresses, _own_path(call))

    @_choice_page("POST", _UNSUBSCRIBE, "unsubscribe", Who.SUBSCRIBER)
    async def unsubscribe(self, call: Call) -> Answer:
        """Save a choice from the page, or from a mail program's unsubscribe button."""
        organizer, addresses = self._holder(call)
        kind = media_type(call.headers.get(b"content-type"))
        if kind:
            require_type(call.headers.get(b"content-type"), _FORMS)
        raw = await call.body(self._settings.current.body_max_bytes)
        if _ONE_CLICK_FIELD in raw and _ONE_CLICK in raw:
            await self._choose(organizer, addresses, call.params["category"], wanted=False)
            return await self._page(call, organizer, addresses, _own_path(call), done=STOP)
        return await self._pressed(call, raw, organizer, addresses, _own_path(call))

    @_choice_page("GET", "/r/{link}/mail", "mailChoicesPage", Who.HOLDER)
    async def by_link(self, call: Call) -> Answer:
        """The same page, by the link of a registration."""
        subject = await self._single.of_page(call)
        organizer, addresses = await self._contact(subject)
        return await self._page(
            call, organizer, addresses, f"/r/{subject.link}/mail", back=f"/r/{subject.link}"
        )

    @_choice_page("POST", "/r/{link}/mail", "mailChoicesForm", Who.HOLDER)
    async def choose_by_link(self, call: Call) -> Answer:
        """Send a mail with a link that changes the choices."""
        require_type(call.headers.get(b"content-type"), _FORMS[:1])
        await call.body(self._settings.current.body_max_bytes)
        subject = await self._single.of_page(call)
        await self._contact(subject)
        await self._tickets.send_to(subject.entry, subject.person)
        return self._pages.redirect(call, f"/r/{subject.link}/mail", "&done=sent")

    @Operation(
        "GET",
        "/v1/registrations/{ref}/preferences",
        "getPreferences",
        "Read mail preferences",
        PUBLIC,
        "Necessary mail is always sent.",
        scope=Scope.READ,
        open_to=Who.HOLDER,
        answers=_PREFERENCES,
        problems=(*BY_REF, "person_erased"),
    )
    async def read(self, call: Call) -> Answer:
        """A person's preferences."""
        call.query()
        organizer, addresses = await self._contact(await self._single.subject(call))
        return json_answer(Preferences(await self._state(organizer, addresses)))

    @Operation(
        "PATCH",
        "/v1/registrations/{ref}/preferences",
        "changePreferences",
        "Change mail preferences",
        PUBLIC,
        "They apply to all mail from this organizer. Only the organizer changes them here; people use the "
        "link in their mail.",
        scope=Scope.WRITE,
        open_to=Who.NOBODY,
        body=(
            Shape(Preferences, example=_EXAMPLE),
            Shape(Preferences, "application/merge-patch+json", example=_EXAMPLE),
        ),
        answers=_PREFERENCES,
        problems=(*BY_REF, "person_erased", "organizers_only"),
    )
    async def change(self, call: Call) -> Answer:
        """Change a person's preferences."""
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        unknown = [name for name in body.categories if name not in CATEGORIES]
        if unknown:
            expected = {"expected": ", ".join(CATEGORIES)}
            raise invalid_body(*(FaultAt("/categories", "wrong_value", expected) for _ in unknown[:1]))
        subject = await self._single.subject(call)
        organizer, addresses = await self._contact(subject)
        for category, wanted in body.categories.items():
            await self._choose(organizer, addresses, category, wanted=wanted)
        return json_answer(Preferences(await self._state(organizer, addresses)))

    def _holder(self, call: Call) -> tuple[str, list[str]]:
        """The organizer and address hash of an unsubscribe link. Raises `Problem` unknown_choice."""
        organizer, category = call.params["organizer"], call.params["category"]
        address = self._signer.read_choice(call.params["token"], organizer, category)
        if address is None or category not in CATEGORIES:
            raise Problem("unknown_choice")
        return organizer, [address]

    async def _contact(self, subject: Subject) -> tuple[str, list[str]]:
        """The organizer, and the hashes of the address of the link's holder, older spellings last."""
        (opened,) = await decrypt_registrations(self._ports.vault, [subject.registration])
        person = opened.person if subject.seat is None else opened.seats.get(subject.seat)
        if person is None:
            raise Problem("person_erased")
        organizer = subject.entry.event.organizer
        return organizer, address_hashes(self._hashes, organizer, spellings(person.email))

    async def _pressed(
        self, call: Call, raw: bytes, organizer: str, addresses: Sequence[str], path: str
    ) -> Answer:
        values = read_form(raw)
        category, choice = values.get("category", ""), values.get("choice", "")
        if category not in CATEGORIES or choice not in (STOP, RECEIVE):
            raise invalid_body()
        await self._choose(organizer, addresses, category, wanted=choice == RECEIVE)
        return self._pages.redirect(call, path, f"&done={choice}")

    async def _choose(self, organizer: str, addresses: Sequence[str], category: str, *, wanted: bool) -> None:
        """Save a choice. People cannot remove suppressions by the organizer or after a bounce."""
        notification_settings = self._notification_ports.notification_settings
        if not wanted:
            now_ms = self._ports.clock.now_ms()
            await notification_settings.suppress(
                [Suppression(organizer, addresses[0], category, Reason.UNSUBSCRIBE, now_ms)]
            )
            return
        for each in await suppressions_of(self._notification_ports, organizer, addresses):
            if each.category == category and each.reason is Reason.UNSUBSCRIBE:
                await notification_settings.unsuppress(organizer, each.address, category)

    async def _state(self, organizer: str, addresses: Sequence[str]) -> dict[str, bool]:
        stopped = {
            each.category for each in await suppressions_of(self._notification_ports, organizer, addresses)
        }
        return {category: category not in stopped for category in CATEGORIES}

    async def _page(
        self,
        call: Call,
        organizer: str,
        addresses: Sequence[str],
        path: str,
        *,
        back: str = "",
        done: str = "",
    ) -> Answer:
        language = self._pages.language(call)
        await self._pages.brand(call, organizer)
        if not done:
            done = parameters(call.scope).get("done", "")
        asked = (organizer, addresses[0])
        kept = await suppressions_of(self._notification_ports, organizer, addresses)
        nothing = any(each.category == EVERY_CATEGORY for each in kept)
        if not nothing:
            nothing = asked in await self._notification_ports.deliveries.bounced([asked])
        fixed = {each.category for each in kept if each.reason is not Reason.UNSUBSCRIBE}
        stopped = {each.category for each in kept}
        return self._pages.page(
            call,
            "mail_preferences.html",
            organizer=call.branding.name or organizer,
            path=f"{path}?lang={language}",
            back=f"{back}?lang={language}" if back else "",
            nothing=nothing,
            said=texts(language, "pages").get(f"mail_done_{done}", ""),
            categories=[
                {"key": category, "on": category not in stopped, "fixed": category in fixed}
                for category in CATEGORIES
            ],
        )


def _own_path(call: Call) -> str:
    """The path of this page."""
    return "/u/{organizer}/{category}/{token}".format_map(call.params)
