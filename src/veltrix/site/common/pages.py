"""Renders pages, and handles the start page and the page to try the API.

Pages work without JavaScript and load nothing from other sites. GET requests change nothing, because mail
scanners open all links.
"""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Any, Final

from markupsafe import Markup, escape

from veltrix.commands.decisions import Decisions
from veltrix.commands.gateway import Queued, Settled
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter, Request, content_of
from veltrix.domain.commands import Actor, Cancel, ChooseAddOn, Command
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event
from veltrix.domain.languages import TAG_MAX_CHARS, best_tag, tag_of
from veltrix.domain.outcomes import Outcome
from veltrix.formatting.formats import language_of
from veltrix.records.brandings import BrandingStore
from veltrix.registrations.actions import Registrations, Subject
from veltrix.schemas.countries import country_options
from veltrix.schemas.email_typos import DOMAINS
from veltrix.site.common.forms import faults_by_field, read_form
from veltrix.texts import LANGUAGES, language_names, texts
from veltrix.web.authorization import Who
from veltrix.web.headers import is_strong, languages, locale_for
from veltrix.web.operations import Operation, html_page
from veltrix.web.page_files import PageFiles
from veltrix.web.problem_responses import problem_answer
from veltrix.web.problems import Problem, explain
from veltrix.web.requests import Answer, Call, Headers, require_type
from veltrix.web.url_repair import parameters

_HTML: Final = b"text/html; charset=utf-8"
FORM: Final = ("application/x-www-form-urlencoded",)
REDRAW: Final = "redraw"
"""The button that only shows the form again: in another language, or with more seats."""
_ASSETS: Final = {
    "app.css": b"text/css; charset=utf-8",
    "event.js": b"text/javascript; charset=utf-8",
    "line.js": b"text/javascript; charset=utf-8",
    "embed.js": b"text/javascript; charset=utf-8",
    "frame.js": b"text/javascript; charset=utf-8",
    "address.js": b"text/javascript; charset=utf-8",
    "address_mail.js": b"text/javascript; charset=utf-8",
    "docs.js": b"text/javascript; charset=utf-8",
    "registration.js": b"text/javascript; charset=utf-8",
    "tickets.js": b"text/javascript; charset=utf-8",
    "ticket_worker.js": b"text/javascript; charset=utf-8",
    "pay.js": b"text/javascript; charset=utf-8",
    "icon.svg": b"image/svg+xml",
}
_JOINED: Final = {
    "event.js": (
        "fill.js",
        "event_page.js",
        "event_free.js",
        "event_tickets.js",
        "event_total.js",
        "event_answers.js",
        "event_typed.js",
        "event_line.js",
        "event_start.js",
    ),
    "line.js": ("fill.js", "line.js"),
}
_POLICY: Final = (
    b"default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; "
    b"form-action 'self'; base-uri 'none'; frame-ancestors "
)
# A link gives access to its registration, so no other site may learn the URL of a page.
SECURITY: Final[Headers] = [
    (b"content-security-policy", _POLICY + b"'none'"),
    (b"referrer-policy", b"no-referrer"),
    (b"x-content-type-options", b"nosniff"),
    (b"x-frame-options", b"DENY"),
    (b"cross-origin-opener-policy", b"same-origin"),
]
FRAMED: Final = "/embed/"
"""The beginning of the paths of pages that websites may show in a frame."""
_INPUTS: Final = {
    "number": ' inputmode="decimal"',
    "date": ' type="date"',
    "email": ' type="email"',
    "phone": ' type="tel" autocomplete="tel"',
}
"""Attributes of the input for each kind of question."""


class Pages:
    """Handlers for pages."""

    def __init__(
        self,
        settings: LiveSettings,
        signer: Signer,
        submitter: CommandSubmitter,
        brandings: BrandingStore,
        decisions: Decisions,
        single: Registrations,
        *,
        sends_mail: bool = True,
    ) -> None:
        self._settings = settings
        self._signer = signer
        self._submitter = submitter
        self._brandings = brandings
        self._decisions = decisions
        self._single = single
        self._files = PageFiles("veltrix.site", "/assets", _ASSETS, _JOINED)
        self._environment = self._files.environment
        self._environment.filters["marked"] = marked
        self._environment.globals["countries"] = country_options
        self._environment.globals["inputs"] = _INPUTS
        self._environment.globals["mail_domains"] = " ".join(DOMAINS)
        self._environment.globals["sends_mail"] = sends_mail

    @Operation(
        "GET", "/assets/{name}", "asset", "A file of the pages", documented=False, open_to=Who.EVERYBODY
    )
    async def asset(self, call: Call) -> Answer:
        """A static file. Its URL changes with its content."""
        return self._files.asset(call)

    def file(self, name: str) -> Answer:
        """A static file, for an address of its own."""
        return self._files.file(name)

    @html_page("GET", "/d/{token}", "linePage", Who.SENDER)
    async def line(self, call: Call) -> Answer:
        """A command's place in line; once it is decided, a redirect to the registration."""
        receipt, printed = self._decisions.receipt(call)
        settled = await self._decisions.settled(receipt, printed, 0.0)
        if settled is None:
            place = self._submitter.gateway.progress[receipt.partition].place(receipt.offset)
            return self.page(call, "place_in_line.html", place=place)
        if settled.decision.kind != "register":  # other results may belong to somebody else
            raise Problem("unknown_decision")
        return self.redirect(call, self.registration_path(call, settled))

    def explain(self, problem: Problem, call: Call) -> Answer:
        """A problem as a page, or as JSON for clients that accept only that."""
        if wants_json(call):
            return problem_answer(problem, call)
        body = problem.body(self.language(call), call.trace_id)
        answer = self.page(call, "problem.html", problem=body, trace_id=call.trace_id)
        answer.status = problem.status
        answer.headers.extend(problem.headers)
        return answer

    def refilled(
        self, call: Call, template: str, typed: dict[str, str], problem: Problem | None, **values: Any
    ) -> Answer:
        """A page with a short form: what was typed, and the problem at its fields or above them."""
        language = self.language(call)
        faults = [] if problem is None else explain(problem.errors, language)
        answer = self.page(
            call,
            template,
            values=typed,
            errors=faults_by_field(faults, language),
            problem=None if problem is None or faults else problem.body(language, call.trace_id),
            **values,
        )
        if problem is not None:
            answer.status = problem.status
            answer.headers.extend(problem.headers)
        return answer

    async def fields(self, call: Call) -> dict[str, str]:
        """The fields of a submitted form. Raises `Problem`."""
        require_type(call.headers.get(b"content-type"), FORM)
        return read_form(await call.body(self._settings.current.body_max_bytes))

    async def submitted(self, call: Call) -> tuple[dict[str, str], Subject]:
        """The fields of a submitted form, and its registration. Raises `Problem`."""
        values = await self.fields(call)
        subject = await self._single.of_page(call)
        await self.brand(call, subject.entry.event.organizer, subject.entry.event.id)
        return values, subject

    def request(self, subject: Subject, name: str, values: dict[str, str]) -> Request:
        """The request that a form stands for. Raises `Problem` weak_key."""
        key = values.get("key", "")
        if not is_strong(key):
            raise Problem("weak_key")
        return Request(f"POST /r/{{link}}/{name}", subject.link or "", key[:256], False, Actor.REGISTRANT)

    async def decide(
        self, call: Call, subject: Subject, request: Request, command: Command, content: str
    ) -> Answer:
        """Ask for it, and lead back to the registration, which says that it is done. Raises `Problem`."""
        of_what = content_of((request.route, subject.registration.id, content))
        envelope = self._submitter.envelope(request, subject.entry, command, of_what)
        subject.prove(envelope)
        await self._submitter.announcer.announce(envelope.organizer, subject.registration, command)
        outcome = await self._submitter.gateway.append_and_wait(
            envelope, subject.entry.partition, self._submitter.gateway.wait_default_s, call.trace
        )
        done = request.route.rpartition("/")[2]
        if isinstance(command, Cancel | ChooseAddOn) and command.seat is not None:
            done += f"&seat={command.seat}"
        if isinstance(outcome, Queued):
            done = "pending"
        elif outcome.decision.outcome is not Outcome.ACCEPTED:
            raise self._submitter.refused(call, outcome)
        return self.redirect(call, f"/r/{subject.link}", f"&done={done}")

    def registration_path(self, call: Call, settled: Settled) -> str:
        """The path of an accepted registration's page. Raises the `Problem` of a refused one."""
        own = settled.own
        if settled.decision.outcome is not Outcome.ACCEPTED or own is None or own.fact.registration is None:
            raise self._submitter.refused(call, settled)
        registration = own.fact.registration
        return f"/r/{self._signer.link(registration.id, registration.holder)}"

    def redirect(self, call: Call, path: str, more: str = "") -> Answer:
        """Redirect with 303, so that reloading the page does not submit the form again."""
        location = f"{path}?lang={self.language(call)}{more}"
        return Answer(303, b"", [(b"location", location.encode()), *SECURITY], _HTML)

    async def brand(self, call: Call, organizer: str, event: str = "") -> None:
        """Have the pages of this call look as the organizer wants it for the event."""
        call.branding = await self._brandings.find(organizer, event)

    def page(self, call: Call, template: str, **values: Any) -> Answer:
        """Render a page in the reader's language."""
        language = self.language(call)
        text = self._environment.get_template(template).render(
            t=texts(language, "pages"),
            lang=language,
            formats=texts(language, "formats"),
            languages=offered_languages(call),
            other_languages=[
                (each, language_names()[each]) for each in offered_languages(call) if each != language
            ],
            branding=call.branding,
            framed=is_framed(call),
            light=is_light(call),
            mail_leaves=self._settings.current.mail_leaves,
            **values,
        )
        headers = [*security(call), (b"content-language", language.encode()), (b"vary", b"Accept-Language")]
        return Answer(200, text.encode(), headers, _HTML)

    def language(self, call: Call) -> str:
        """The page's language: from the URL, else the browser's preference, else the event's."""
        wanted, offered = (asked_language(call), *_accepted_languages(call)), offered_languages(call)
        return best_tag((*wanted, call.event_language), offered) or offered[0]

    def preferred_languages(self, call: Call) -> tuple[str, ...]:
        """The preferred languages for an event's own texts, best first.

        Links between pages contain the page's language. If the browser's preference leads to the same one, it
        comes first: a French text stays French on a page that is English because there is no French one.
        """
        asked, accepted = asked_language(call), _accepted_languages(call)
        if not asked:
            return accepted
        if asked == language_of(*accepted, call.event_language):
            return *accepted, asked
        return asked, *accepted

    def translated(self, call: Call, event: Event) -> Event:
        """The event with its texts in the reader's preferred language."""
        call.speak(event.spec)
        return replace(event, spec=event.spec.read_by(self.preferred_languages(call)))

    def mail_locale(self, call: Call, event: Event) -> str:
        """The language of the mails to somebody who registers on this page."""
        if event.spec.languages:
            return self.language(call)
        return locale_for(self.preferred_languages(call), event.spec.title)

    def new_key(self) -> str:
        """A new Idempotency-Key for a form."""
        return self._submitter.random_bytes.token(16).hex()


def offered_languages(call: Call) -> tuple[str, ...]:
    """The languages that this page is offered in: ours, as far as the event has them."""
    return tuple(each for each in LANGUAGES if each in call.languages) or LANGUAGES


def is_framed(call: Call) -> bool:
    """Whether the page is for a frame on another website."""
    path: str = call.scope["path"]
    return path.startswith(FRAMED)


def is_light(call: Call) -> bool:
    """Whether the page is light whatever the system is, like most websites that frame it."""
    return is_framed(call) and parameters(call.scope).get("theme") != "auto"


def security(call: Call) -> Headers:
    """The security headers of a page. Only the organizer's websites may frame it, if any."""
    if not (is_framed(call) and call.sites):
        return SECURITY
    policy = _POLICY + " ".join(call.sites).encode("ascii")
    return [(b"content-security-policy", policy), *(each for each in SECURITY if each[0] not in _UNFRAMED)]


_UNFRAMED: Final = (b"content-security-policy", b"x-frame-options")


def asked_language(call: Call) -> str:
    """The language tag in the URL (`lang`); empty if it is missing or invalid."""
    given = parameters(call.scope).get("lang", "")[:TAG_MAX_CHARS]
    return tag_of(re.sub("[^A-Za-z0-9]+$", "", given)) or ""


def _accepted_languages(call: Call) -> tuple[str, ...]:
    return languages(call.headers.get(b"accept-language", b""))


def wants_json(call: Call) -> bool:
    """Whether the client accepts JSON but not HTML."""
    accept = call.headers.get(b"accept", b"")
    return b"json" in accept and b"text/html" not in accept


def marked(text: str) -> Markup:
    """Escape a text, and show `this` as code."""
    return Markup(re.sub(r"`([^`]*)`", r"<code>\1</code>", str(escape(text))))  # noqa: S704 - it was escaped
