"""What the handlers of all public HTML pages share: rendering, language choice and form submission.

A buyer manages a registration at `/r/{link}`, where `link` is a secret token. Submitting a form there, say to
cancel, creates a command. Commands wait in a durable queue (the log) until they are decided, that is,
accepted or refused. The handler waits briefly for the decision and then redirects. If a new order is still
queued by then, the buyer sees their position at `/d/{token}`.

Pages work without JavaScript and load nothing from other sites. GET requests change nothing, because mail
scanners open all links.
"""

from __future__ import annotations

import re
from contextlib import suppress
from functools import lru_cache, partial
from typing import Any, Final

from markupsafe import Markup, escape
from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import Actor, Cancel, ChooseAddOn, Command
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import PaymentMethod, Registration, RegistrationStatus
from veltrix.domain.outcomes import Outcome
from veltrix.domain.slots.schedule import addons_without_slot
from veltrix.domain.values import replace
from veltrix.features.answer_files.uploads import AnswerUploads
from veltrix.features.messaging.mail_state import MailStates
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.formats.encoding.file_answers import file_name
from veltrix.formats.formatting.email_typos import DOMAINS
from veltrix.formats.formatting.formats import language_of, offered_languages
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.locales import regional
from veltrix.formats.formatting.plain_text import plain_to_html
from veltrix.formats.texts import LANGUAGES, language_names, texts
from veltrix.foundation.commands.decisions import DecisionOperations
from veltrix.foundation.commands.gateway import DecidedCommand, QueuedCommand
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import CommandSubmitter, RequestIdentity, fingerprint_content
from veltrix.foundation.records.brandings import BrandingStore, image_path
from veltrix.foundation.records.presentations import PresentationStore
from veltrix.foundation.schemas.countries import country_options
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.headers import is_strong_key, locale_for, parse_accept_language
from veltrix.foundation.web.multipart import is_multipart, read_multipart
from veltrix.foundation.web.operations import Operation, html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.referral_links import referral_query
from veltrix.foundation.web.requests import (
    Headers,
    HttpRequest,
    HttpResponse,
    body_too_large,
    require_media_type,
)
from veltrix.foundation.web.url_repair import lenient_query, url_language
from veltrix.pages.kit.page_files import Bundle, PageFiles, ScriptPart
from veltrix.pages.site.common.forms import faults_by_field, read_form
from veltrix.pages.site.common.page_cache import PageCache
from veltrix.pages.site.common.shared_renderings import Placeholders, SharedRenderings
from veltrix.ports.branding import NO_BRANDING
from veltrix.ports.errors import PortError
from veltrix.ports.notification.accounts import MailState
from veltrix.ports.presentation import HolderDetails, Presentation
from veltrix.ports.system import Clock

_HTML: Final = b"text/html; charset=utf-8"
FORM_MEDIA_TYPES: Final = ("application/x-www-form-urlencoded",)
RERENDER_FIELD: Final = "redraw"
"""The name of the buttons that only render a form again: in another language, or with more tickets."""
_KIT_SCRIPT: Final = ScriptPart("body", ("kit.js",))
_BUNDLES: Final[dict[str, Bundle]] = {
    "checkout.js": (
        _KIT_SCRIPT,
        ScriptPart("body", ("referral.js",)),
        "checkout_base.js",
        "reservation.js",
        ScriptPart("form.tickets", ("ticket_card.js",)),
        ScriptPart("#order", ("line.js", "typed_details.js", "order_form.js", "address.js")),
    ),
    "registration.js": (_KIT_SCRIPT, "registration.js"),
    "draw.js": ("draw_protocol.js", "draw_check.js"),
    "address.js": ("address.js",),
    "referral.js": ("referral.js",),
    "slots.js": ("slots.js",),
    "form.js": ("checkout_base.js", "typed_details.js", "plain_form.js"),
}
"""Assets that are concatenated from several source files."""
_CSP_PREFIX: Final = (
    b"default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self' data:; connect-src 'self'; "
    b"form-action 'self'; base-uri 'none'; frame-ancestors "
)
# A link gives access to its registration, so no other site may learn the URL of a page.
SECURITY_HEADERS: Final[Headers] = [
    (b"content-security-policy", _CSP_PREFIX + b"'none'"),
    (b"referrer-policy", b"no-referrer"),
    (b"x-content-type-options", b"nosniff"),
    (b"x-frame-options", b"DENY"),
    (b"cross-origin-opener-policy", b"same-origin"),
]
_FRAMING_HEADERS: Final = (b"content-security-policy", b"x-frame-options")
EMBED_PATH_PREFIX: Final = "/embed/"
"""The path prefix of pages that other websites may embed in a frame."""


class Pages:
    """The renderer and form helpers that all page handlers share, plus the handlers of a few general
    pages."""

    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        signer: Signer,
        submitter: CommandSubmitter,
        brandings: BrandingStore,
        presentations: PresentationStore,
        decisions: DecisionOperations,
        registrations: RegistrationOperations,
        mail_states: MailStates,
        uploads: AnswerUploads,
    ) -> None:
        self.mail_states = mail_states
        self._clock = clock
        self._uploads = uploads
        self._settings = settings
        self._signer = signer
        self._submitter = submitter
        self._brandings = brandings
        self._presentations = presentations
        self._decisions = decisions
        self._registrations = registrations
        self.cache = PageCache(clock, settings.current.base_url)
        self._files = PageFiles("veltrix.pages.site", "/assets", _BUNDLES)
        self._renderings = SharedRenderings()
        self._environment = self._files.environment
        self._environment.filters["marked"] = render_inline_code
        self._environment.filters["as_typed"] = plain_to_html
        self._environment.filters["file_name"] = file_name
        self._environment.filters["as_query"] = referral_query
        self._environment.globals["file_max_bytes"] = limits.ANSWER_FILE_MAX_BYTES
        self._environment.globals["countries"] = country_options
        self._environment.globals["language_names"] = language_names
        self._environment.globals["mail_domains"] = " ".join(DOMAINS)

    def compile_templates(self) -> None:
        """Compile all templates now, so that the first buyers do not wait for that."""
        for name in self._environment.list_templates():
            self._environment.get_template(name)

    @Operation(
        "GET", "/assets/{name}", "asset", "A file of the pages", documented=False,
        open_to=Audience.EVERYBODY, always_served=True,
    )  # fmt: skip
    async def asset(self, request: HttpRequest) -> HttpResponse:
        """Serve a static file by its content-versioned URL. Rate limiting would cost more than sending it."""
        return self._files.asset(request)

    def file(self, name: str) -> HttpResponse:
        """A static file, for handlers that serve it at a fixed URL."""
        return self._files.file(name)

    @html_page("GET", "/d/{token}", "linePage", Audience.SENDER)
    async def queue_position(self, request: HttpRequest) -> HttpResponse:
        """Show a command's queue position, or redirect to the registration once the command is decided."""
        receipt, fingerprint = self._decisions.parse_receipt(request)
        decided = None
        with suppress(PortError):  # the command is safe in the log
            decided = await self._decisions.wait_for_decision(receipt, fingerprint, 0.0)
        if decided is None:
            position = self._submitter.gateway.progress[receipt.partition].queue_position(receipt.offset)
            is_entry = "entry" in lenient_query(request.scope)  # the queue position is irrelevant in a draw
            return self.page(request, "place_in_line.html", place=position, is_entry=is_entry)
        if decided.decision.kind != "register":  # other results may belong to somebody else
            raise Problem("unknown_decision")
        try:
            return self.redirect_to_order(request, decided)
        except Problem as refusal:
            event = decided.decision.event
            await self.load_branding(request, decided.decision.organizer, event)
            return self.render_form(request, "order_refused.html", {}, refusal, event_id=event)

    def render_form(
        self,
        request: HttpRequest,
        template: str,
        form_values: dict[str, str],
        problem: Problem | None,
        **values: Any,
    ) -> HttpResponse:
        """Render a page with a short form, filled with the submitted values. A problem appears next to the
        fields it concerns, or else above the form."""
        language = self.language(request)
        response = self.page(
            request,
            template,
            values=form_values,
            errors=faults_by_field(problem, language),
            problem=None if problem is None or problem.errors else problem.body(language, request.trace_id),
            **values,
        )
        if problem is not None:
            response.status = problem.status
            response.headers.extend(problem.headers)
        return response

    async def fields(self, request: HttpRequest) -> dict[str, str]:
        """The fields of a submitted form. Raises `Problem`."""
        require_media_type(request.headers.get(b"content-type"), FORM_MEDIA_TYPES)
        return read_form(await request.body(self._settings.current.body_max_bytes))

    async def fields_with_files(self, request: HttpRequest, event: Event) -> dict[str, str]:
        """Read a multipart form, store its files, and return its fields.

        For a file in `NAME.upload`, the field `NAME` is set to the stored file's token. If the file is
        rejected, `NAME` gets the file name instead, which later fails validation like any other invalid
        answer.
        """
        max_bytes = self._settings.current.body_max_bytes
        file_bytes = limits.ANSWER_FILES_AT_ONCE_MAX_BYTES if event.spec.form.file_keys else 0
        values, files = await read_multipart(request, max_bytes + file_bytes)
        if sum(map(len, values.values())) > max_bytes:
            raise body_too_large(max_bytes)
        # Derive the tokens from the idempotency key, so that resubmitting the form yields the same request.
        seed = (values.get("key") or self.new_idempotency_key()).encode()
        for field, file in files.items():
            if file.name:
                token = await self._uploads.save(request, event, seed, *file)
                values[field.removesuffix(".upload")] = token or file.name
        return values

    async def read_registration_form(self, request: HttpRequest) -> tuple[dict[str, str], RegistrationAccess]:
        """The fields of a submitted form, and the registration behind the link in the path. Loads the
        organizer's branding. Raises `Problem`."""
        if is_multipart(request):
            event = (await self._registrations.resolve_for_page(request)).cached_event.event
            values = await self.fields_with_files(request, event)
        else:
            values = await self.fields(request)
        access = await self._registrations.resolve_for_page(request)
        await self.load_event_branding(request, access.cached_event.event)
        return values, access

    def request(self, access: RegistrationAccess, name: str, values: dict[str, str]) -> RequestIdentity:
        """Build the `RequestIdentity` for a registration's form, whose field `key` is the Idempotency-Key.
        Raises `Problem` weak_key."""
        key = values.get("key", "")
        if not is_strong_key(key):
            raise Problem("weak_key")
        return RequestIdentity(
            route=f"POST /r/{{link}}/{name}",
            credential=access.link or "",
            key=key[:256],
            is_key_generated=False,
            actor=Actor.REGISTRANT,
        )

    async def submit_and_redirect(
        self,
        request: HttpRequest,
        access: RegistrationAccess,
        identity: RequestIdentity,
        command: Command,
        content: str,
    ) -> HttpResponse:
        """Submit a command, wait for its decision, and redirect to the registration's page, which shows a
        confirmation. Raises `Problem` if the command is refused."""
        outcome = await self.submit_change(request, access, identity, command, content)
        # The query parameter `done` selects the confirmation message.
        confirmation = identity.route.rpartition("/")[2]
        if isinstance(command, Cancel | ChooseAddOn) and command.ticket_number is not None:
            confirmation += f"&seat={command.ticket_number}"
        if isinstance(outcome, QueuedCommand):
            confirmation = "pending"
        return self.redirect(request, f"/r/{access.link}", f"&done={confirmation}")

    async def submit_change(
        self,
        request: HttpRequest,
        access: RegistrationAccess,
        identity: RequestIdentity,
        command: Command,
        content: str,
    ) -> DecidedCommand | QueuedCommand:
        """Submit a command, and wait for its decision. Raises `Problem` if the command is refused."""
        request_content = fingerprint_content((identity.route, access.registration.id, content))
        envelope = self._submitter.envelope(identity, access.cached_event, command, request_content)
        access.add_preconditions(envelope)
        # Changes cause mails, so they are rate-limited.
        await self._submitter.mail_limit.check_change(
            envelope, access.cached_event.event, access.registration
        )
        outcome = await self._submitter.submit_form(request, envelope, access.cached_event.partition)
        if isinstance(outcome, DecidedCommand) and outcome.decision.outcome is not Outcome.ACCEPTED:
            raise self._submitter.refusal_problem(request, outcome)
        return outcome

    def registration_path(self, request: HttpRequest, decided: DecidedCommand) -> str:
        """The path of an accepted registration's page. Raises the `Problem` of a refused one."""
        # Each change that a command makes is recorded as a fact. This one is about the requester's
        # registration.
        own_fact = decided.result_fact
        if (
            decided.decision.outcome is not Outcome.ACCEPTED
            or own_fact is None
            or own_fact.fact.registration is None
        ):
            raise self._submitter.refusal_problem(request, decided)
        registration = own_fact.fact.registration
        return f"/r/{self._signer.link(registration.id, registration.holder)}"

    def redirect_to_order(self, request: HttpRequest, decided: DecidedCommand) -> HttpResponse:
        """Redirect to a new order's online payment, or to its page. Raises the `Problem` of a refused one."""
        path = self.registration_path(request, decided)
        order = None if decided.result_fact is None else decided.result_fact.fact.registration
        # If an add-on did not get its time slot, the buyer should see that before paying.
        if order is None or not awaits_online_payment(order) or addons_without_slot(order):
            return self.redirect(request, path, "&done=register")
        return self.redirect(request, f"{path}/checkout", "&form=1")

    def redirect(self, request: HttpRequest, path: str, extra_query: str = "") -> HttpResponse:
        """Redirect with 303, so that reloading the page does not submit the form again."""
        location = f"{path}?lang={self.text_language(request)}{extra_query}"
        return HttpResponse(303, b"", [(b"location", location.encode()), *SECURITY_HEADERS], _HTML)

    async def load_branding(self, request: HttpRequest, organizer: str, event: str = "") -> None:
        """Load the organizer's branding for the event, and the state of its mail, into `request.page`."""
        request.page = request.page._replace(
            branding=await self._brandings.find(organizer, event),
            mail_state=await self.mail_states.of(organizer),
        )

    async def load_event_branding(self, request: HttpRequest, event: Event) -> None:
        await self.load_branding(request, event.organizer, event.id)

    async def picture(self, event: Event) -> str:
        """The URL of the event's uploaded picture; empty if there is none."""
        return (await self._brandings.find(event.organizer, event.id)).picture

    async def presentation(self, event: Event, series: str = "") -> Presentation:
        """Return the event's presentation or, with the id of its `series`, that of the series."""
        return await self._presentations.find_for_page(event, series)

    async def holder_details(self, request: HttpRequest, access: RegistrationAccess) -> HolderDetails:
        """Return the parts of the presentation that the reader's tickets entitle the reader to see."""
        event = access.cached_event.event
        presentation = await self.presentation(event)
        languages = self.preferred_languages(request)
        return presentation.for_holder(event, access.registration, access.ticket_number, languages)

    def presentation_values(
        self, request: HttpRequest, event: Event, presentation: Presentation
    ) -> dict[str, Any]:
        """Return the variables of `presentation.html`."""
        return {
            "presentation": presentation,
            "reads": self.preferred_languages(request),
            "images": image_path(event.organizer, ""),
        }

    def page(
        self, request: HttpRequest, template: str, placeholders: Placeholders | None = None, /, **values: Any
    ) -> HttpResponse:
        """Render a page in the visitor's language.

        With `placeholders` for the personal values, the rendering is cached and shared (see
        `shared_renderings`).
        """
        language = self.text_language(request)
        fmt = self.formatter(request)
        offered = _page_languages(request)
        shared = {
            "languages": offered,
            "other_languages": [(tag, language_names()[tag]) for tag in offered if tag != language],
            "branding": request.page.branding,
            "framed": is_framed(request),
            "light": forces_light_theme(request),
            "mail_leaves": request.page.mail_state is MailState.WORKING,
        }
        values = shared | values
        render = partial(self._render, template, language, fmt, values)
        if placeholders is None:
            html = render()
        else:
            html = self._renderings.page((template, language, values), placeholders, fmt.now_ms, render)
        headers = [
            *security_headers(request),
            (b"content-language", language.encode()),
            (b"vary", b"Accept-Language"),
        ]
        return HttpResponse(200, html, headers, _HTML)

    def page_with_problem(
        self, request: HttpRequest, template: str, problem: Problem | None, /, **values: Any
    ) -> HttpResponse:
        """Render a page. If there is a problem, the page shows it and has its status."""
        body = None if problem is None else problem.body(self.language(request), request.trace_id)
        response = self.page(request, template, problem=body, **values)
        if problem is not None:
            response.status = problem.status
        return response

    def _render(self, template: str, language: str, fmt: Formatter, values: dict[str, Any]) -> bytes:
        wording = {
            "t": texts(fmt.language, "pages"),
            "formats": texts(fmt.language, "formats"),
            "invoice_texts": texts(fmt.language, "invoices"),
            "fmt": fmt,
        }
        return self._files.render(template, language, wording | values)

    def formatter(self, request: HttpRequest) -> Formatter:
        """Writes dates, deadlines and money in the page's language."""
        return Formatter(self.language(request), self._clock.now_ms())

    def language(self, request: HttpRequest) -> str:
        """The page's language with the organizer's region, for texts and formats: `en-US`."""
        return regional(self.text_language(request), request.page.branding.region)

    def text_language(self, request: HttpRequest) -> str:
        """The page's language: from the URL, else the browser's preference, else the event's."""
        preferred = (url_language(request.scope), *_accepted_languages(request), request.page.event_language)
        return _best_language(preferred, _page_languages(request))

    def preferred_languages(self, request: HttpRequest) -> tuple[str, ...]:
        """Return the preferred languages for the organizer's event texts, best first.

        Internal links always carry the page's language. If that language is merely the fallback for the
        browser's preference, the browser's preference comes first. So a French visitor still gets French
        event texts when the page itself is only offered in English.
        """
        from_url = url_language(request.scope)
        accepted = _accepted_languages(request)
        if not from_url:
            return accepted
        if from_url == language_of(
            *accepted, request.page.event_language, among=offered_languages(request.page.branding.languages)
        ):
            return *accepted, from_url
        return from_url, *accepted

    def translated(self, request: HttpRequest, event: Event) -> Event:
        """The event with its texts in the reader's preferred language."""
        request.use_event_languages(event.spec)
        return replace(event, spec=event.spec.localized(self.preferred_languages(request)))

    def mail_locale(self, request: HttpRequest, event: Event) -> str:
        """The locale of mails to a visitor who registers on this page."""
        if event.spec.languages:
            return self.text_language(request)
        return locale_for(self.preferred_languages(request), event.spec.title, _page_languages(request))

    def new_idempotency_key(self) -> str:
        """A new Idempotency-Key for a form."""
        return self._submitter.random_bytes.token(16).hex()


def awaits_online_payment(order: Registration) -> bool:
    is_online = order.payment is not UNSET and order.payment.method is PaymentMethod.ONLINE
    return is_online and order.status is RegistrationStatus.HELD


def _page_languages(request: HttpRequest) -> tuple[str, ...]:
    """Return the languages in which the page is offered; all languages if it belongs to no organizer."""
    branding = request.page.branding
    organizer_languages = LANGUAGES if branding is NO_BRANDING else branding.languages
    return offered_languages(organizer_languages, request.page.languages)


@lru_cache(maxsize=256)
def _best_language(preferred: tuple[str, ...], offered: tuple[str, ...]) -> str:
    return language_of(*preferred, among=offered)


def is_framed(request: HttpRequest) -> bool:
    """Whether the page is embedded in a frame on another website."""
    path: str = request.scope["path"]
    return path.startswith(EMBED_PATH_PREFIX)


def forces_light_theme(request: HttpRequest) -> bool:
    """Whether the page ignores the system's dark mode, as most embedding websites do."""
    return is_framed(request) and lenient_query(request.scope).get("theme") != "auto"


def security_headers(request: HttpRequest) -> Headers:
    """The security headers of a page. Only the organizer's websites may frame it, if any."""
    if not (is_framed(request) and request.page.embedding_sites):
        return SECURITY_HEADERS
    policy = _CSP_PREFIX + " ".join(request.page.embedding_sites).encode("ascii")
    return [
        (b"content-security-policy", policy),
        *(header for header in SECURITY_HEADERS if header[0] not in _FRAMING_HEADERS),
    ]


def allow_webassembly(headers: Headers) -> Headers:
    """A page's headers, with a security policy that lets its scripts compile WebAssembly."""
    return [
        (name, value.replace(b"script-src 'self'", b"script-src 'self' 'wasm-unsafe-eval'"))
        if name == b"content-security-policy"
        else (name, value)
        for name, value in headers
    ]


def _accepted_languages(request: HttpRequest) -> tuple[str, ...]:
    return parse_accept_language(request.headers.get(b"accept-language", b""))


def wants_json(request: HttpRequest) -> bool:
    """Whether the client accepts JSON but not HTML."""
    accept = request.headers.get(b"accept", b"")
    return b"json" in accept and b"text/html" not in accept


def render_inline_code(text: str) -> Markup:
    """Escape a text, and render the parts between backticks as `<code>`."""
    return Markup(re.sub(r"`([^`]*)`", r"<code>\1</code>", str(escape(text))))  # noqa: S704 - it was escaped
