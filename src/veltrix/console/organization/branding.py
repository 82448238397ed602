"""The page for logo, colour and links of an organizer, and what differs for an event."""

from __future__ import annotations

from typing import Any, Final

from veltrix.console.common.edit_conflicts import Contradiction, faults_in, together
from veltrix.console.common.events import event_of
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.console.common.uploads import about_field, read_upload, upload_image
from veltrix.domain import limits
from veltrix.domain.colours import is_colour
from veltrix.ports.access import Scope
from veltrix.web.form_merging import field_hashes
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse

_USUAL_COLOUR: Final = "#3b3fb6"
"""Of pages without branding. A field for a colour always has one."""
_LINKS: Final = ("imprint", "privacy", "terms")
_TEXTS: Final = ("name", "address", "contact", *_LINKS)


class BrandingPages:
    """Handlers of the page and its form."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/branding", "branding", Scope.READ)
    @console_page("GET", "/events/{event}/branding", "eventBranding", Scope.READ)
    @signed_in
    async def page(self, visitor: Visitor) -> HttpResponse:
        """The branding as it is, with a preview."""
        return await self._page(visitor, await visitor.api.get(_operation(visitor)))

    @console_page("POST", "/branding", "saveBranding", Scope.WRITE)
    @console_page("POST", "/events/{event}/branding", "saveEventBranding", Scope.WRITE)
    @signed_in
    async def save(self, visitor: Visitor) -> HttpResponse:
        """Save it, with a new logo if there is one."""
        try:
            sent = await read_upload(visitor, limits.IMAGE_MAX_BYTES)
        except Problem as problem:
            if not problem.errors:
                raise
            before = await visitor.api.get(_operation(visitor))
            return await self._page(visitor, before, about_field(problem, "logo"))
        before = await visitor.api.get(_operation(visitor))
        inherited, body = await self._inherited_colour(visitor), dict[str, str]()
        try:
            both = together(sent.fields, _shown(before, inherited))
            body = {name: branding_text(name, both.get(name, "")) for name in _TEXTS}
            colour = both.get("colour", "").lower()
            body["colour"] = "" if colour == inherited else colour
            body["logo"] = "" if sent.fields.get("remove") else before["logo"]
            body["picture"] = before["picture"]
            if sent.content:
                body["logo"] = await upload_image(visitor, sent.content, "logo")
            await visitor.api.ask("PUT", _operation(visitor), body)
        except Contradiction as problem:
            return await self._page(visitor, before | problem.both.fields, problem)
        except Problem as problem:
            return await self._page(visitor, before | body, problem)
        return visitor.go(visitor.call.scope["path"], "saved")

    async def _inherited_colour(self, visitor: Visitor) -> str:
        """The colour if none is saved here."""
        if "event" not in visitor.call.params:
            return _USUAL_COLOUR
        found = await self.console.brandings.find(visitor.member.organizer)
        return found.colour or _USUAL_COLOUR

    async def _page(
        self, visitor: Visitor, branding: dict[str, Any], problem: Problem | None = None
    ) -> HttpResponse:
        event = await event_of(visitor) if "event" in visitor.call.params else None
        inherited = await self._inherited_colour(visitor)
        shown = await self.console.brandings.find(visitor.member.organizer, event["id"] if event else "")
        faults, colour = faults_in(visitor, problem), branding["colour"]
        saved = branding if problem is None else await visitor.api.get(_operation(visitor))
        return visitor.page(
            "branding.html",
            problem,
            event=event,
            fields=branding | {"colour": colour if is_colour(colour) else inherited},
            faults={pointer.strip("/"): text for pointer, text in faults.items()},
            own_logo=branding["logo"],
            seen=field_hashes(_shown(saved, inherited)),
            shown=shown,
        )


def branding_text(name: str, typed: str) -> str:
    """A text of the branding from a form. People type web addresses without https://."""
    text = typed.strip()
    bare = name in _LINKS and "://" not in text and "." in text.partition("/")[0]
    return f"https://{text}" if bare else text


def _shown(branding: dict[str, Any], inherited: str) -> Fields:
    """A branding as its form has it."""
    colour = branding["colour"]
    return {name: branding[name] for name in _TEXTS} | {"colour": colour if is_colour(colour) else inherited}


def _operation(visitor: Visitor) -> str:
    """The path of the API's operations on this branding."""
    event = visitor.call.params.get("event")
    return f"/v1/events/{event}/branding" if event else "/v1/branding"
