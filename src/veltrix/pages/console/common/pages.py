"""The shared code of the organizers' admin console: route decorators, authentication, forms and rendering.

For a handler declared with `@console_form("/team", "teamForm", Scope.ADMIN)`, this module authenticates the
team member, checks the scope and the CSRF token, and parses the form. The handler gets a `Visitor` and the
fields. It makes its change through `visitor.api`, and returns `visitor.redirect(...)`. If the API raises a
`Problem` (an HTTP error), the handler shows the form again with `visitor.page(...)`. If the handler does not,
the page at the form's own address is shown with the input and the problem.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial, wraps
from typing import Any, Final, TypeVarTuple
from urllib.parse import parse_qsl, quote, unquote

import msgspec
from jinja2 import Environment

from veltrix.domain import limits
from veltrix.domain.events.event import Text
from veltrix.domain.identifiers import SERIES
from veltrix.features.memberships.store import MembershipList
from veltrix.features.messaging.mail_state import MailStates
from veltrix.features.series.running_updates import running_updates
from veltrix.formats.formatting.formats import (
    format_percent,
    language_of,
    offered_languages,
)
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.locales import regional
from veltrix.formats.texts import CONSOLE_LANGUAGES, DEFAULT, is_model_translated, language_names, texts
from veltrix.foundation.commands.feature_interfaces import SeriesReader
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import RandomBytes
from veltrix.foundation.jobs.runner import JobRunner
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.records.suspensions import Suspensions
from veltrix.foundation.schemas.payment_methods import TextOut
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.cookies import cookies_of
from veltrix.foundation.web.form_errors import form_error
from veltrix.foundation.web.headers import parse_accept_language
from veltrix.foundation.web.operations import Operation, TypedHandler, html_page
from veltrix.foundation.web.problems import Problem, ProblemBody, invalid_body
from veltrix.foundation.web.requests import Handler, HttpRequest, HttpResponse, Sendable, require_media_type
from veltrix.foundation.web.routing import InProcessRouter
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.console.common.api import MemberApi
from veltrix.pages.console.common.navigation import Header, Navigation
from veltrix.pages.console.common.refusals import (
    RefusedForm,
    field_of,
    hides_faults,
    is_fixable,
    is_merged,
    typed_fields,
)
from veltrix.pages.console.common.sessions import SESSION_COOKIE, SESSION_LIFETIME_S, SignIns, Visit
from veltrix.pages.console.common.whole_series import (
    SERIES_WIDE_PAGES,
    SeriesAsEventApi,
    WholeSeries,
    load_series,
)
from veltrix.pages.kit.page_files import PageFiles
from veltrix.pages.kit.parts import Notice
from veltrix.pages.site.common.pages import FORM_MEDIA_TYPES, SECURITY_HEADERS
from veltrix.ports.access import Scope
from veltrix.ports.members import Member
from veltrix.ports.notification.accounts import MailState
from veltrix.ports.payment_setup import ProviderTraits
from veltrix.ports.registration import Ports

HTML: Final = b"text/html; charset=utf-8"
_MAIL_SUCCESS_KEYS: Final = ("invited", "invited_reminded", "sent", "message_sent", "link_mailed")
"""The success messages that report a sent mail. A warning replaces them while mail is not working."""
_RETURN_TO_COOKIE: Final = "veltrix_wanted"
"""Cookie with the page that somebody asked for before they signed in."""
_CONSOLE_PATH: Final = re.compile(r"/console/[\w/?=&%.~+-]*", re.ASCII)
"""The paths to which a member may be sent after signing in. This prevents open redirects."""
_REFUSED_FORM: Final = "veltrix.refused_form"
"""The key of the ASGI scope under which a form's page gets the `RefusedForm`."""
ANY_ROLE: Final = None
"""The scope of pages for all members."""
Fields = dict[str, str]


class Visitor:
    """A signed-in member's request, with the methods that build the response."""

    def __init__(
        self, console: ConsolePages, request: HttpRequest, visit: Visit, router: InProcessRouter
    ) -> None:
        self.console = console
        self.request = request
        self.visit = visit  # the browser's session
        self.member = visit.member
        self.api = MemberApi(router, visit.member, request, visit.sponsors)  # has the member's permissions
        self.language = console.language(request)
        self.text = texts(self.language, "console")  # the translations
        self.fmt = Formatter(regional(self.language, request.page.branding.region), console.clock.now_ms())
        self.offered_languages = offered_languages(request.page.branding.languages)
        self.organizer_slug = request.page.branding.alias or visit.member.organizer  # for public links
        self.navigation = Navigation(visit.member, self.organizer_slug, request.scope["path"], self.fmt)
        self._header: Header | None = None
        self.is_series_updating = False
        """Whether a background job is changing the dates of the page's series."""
        self._is_series_busy = False  # also while dates are being created
        self._refused: RefusedForm | None = request.scope.get(_REFUSED_FORM)
        self._submitted = self._refused.fields if self._refused else {}
        self.suspended: Sequence[str] = ()
        """The ids of the organizer's members, keys, links and endpoints that a restore has suspended."""

    @property
    def query(self) -> Fields:
        return lenient_query(self.request.scope)

    @property
    def event_id(self) -> str:
        """The event in the page's path."""
        return self.request.params["event"]

    @property
    def has_saved_mails(self) -> bool:
        return self.console.saves_mails(self.request)

    def _standing_notice(self) -> Notice | None:
        if not self.console.can_save():
            return Notice(self.text["read_only"]["title"], self.text["read_only"]["text"], "bad")
        if self.has_saved_mails:
            return self.navigation.saved_mails_notice()
        return self.navigation.standing_notice(self.request.page.mail_state)

    def new_key(self) -> str:
        """An Idempotency-Key for a form, so that sending it twice has one effect."""
        return self.console.random_bytes.token(18).hex()

    async def enter_series(self) -> WholeSeries:
        """Load the series named in the URL, and use its header for the pages rendered from now on.

        Raises `Problem` unknown_series.
        """
        series_id = self.request.params.get("series") or self.request.params["event"]
        # A background job may be copying the settings of one occurrence to the rest of the series.
        updates = await running_updates(self.console.jobs, self.member.organizer, series_id)
        whole_series = await load_series(self.api, series_id, self.fmt.now_ms, updates)
        self.is_series_updating = bool(updates)
        self._is_series_busy = whole_series.is_updating
        self._header = self.navigation.series_header(whole_series)
        return whole_series

    def check_access(self) -> None:
        """Raise `Problem` if the member may not open this page, because of their role or their events."""
        if self.request.operation.scope is not None:
            self.require(self.request.operation.scope)
        if not self.api.sees(self.request.params.get("event", "")):
            raise Problem("unknown_event")
        if not self.api.sees(self.request.params.get("series", "")):
            raise Problem("unknown_series")

    def require(self, scope: Scope) -> None:
        """Raise `Problem` forbidden for members who lack the scope."""
        if not self.api.may(scope):
            raise Problem("forbidden", params={"scope": scope.value})

    def page(self, template: str, problem: Problem | None = None, **values: Any) -> HttpResponse:
        """Render a template with `values`, and show `problem` if there is one.

        The header is `values["header"]` if given, else the header of `values["event"]`, else the section's
        header. Unless `values` overrides them, the template gets a new Idempotency-Key as `key` and the
        validation messages as `faults`. `event_path` is the address of the event in the console.
        """
        problem = problem or (self._refused.problem if self._refused else None)
        values = {
            "key": self.new_key(),
            "faults": self.field_faults(problem),
            "header": self._header,
            **values,
        }
        if problem is None:
            return self._render(template, None, values)
        if problem.status >= 500 and (key := self._submitted.get("key")):
            values["key"] = key  # the request may still succeed, so a retry reuses its key
        response = self._refusal(template, problem, values)
        response.status = problem.status
        return response

    def _refusal(self, template: str, problem: Problem, values: dict[str, Any]) -> HttpResponse:
        """Render a refused form with what was typed, and make sure that its errors are visible.

        If the template shows none of the errors, they are assigned to the fields with the most similar names.
        If that shows none either, they go into the notice above the form.
        """
        typed, body = typed_fields(self._submitted), self._problem_body(problem)
        if typed and not is_merged(self._submitted):
            values["fields"] = {**(values.get("fields") or values.get("values") or {}), **typed}
        response = self._render(template, body, values)
        messages = self.faults(problem)
        if hides_faults(response, messages.values()):
            located = {field_of(fault, typed): messages[fault.field] for fault in problem.errors}
            response = self._render(template, body, values | {"faults": located})
        if hides_faults(response, messages.values()):
            body.detail = " ".join(messages.values())
            response = self._render(template, body, values | {"faults": {}})
        return response

    def _render(self, template: str, problem: ProblemBody | None, values: dict[str, Any]) -> HttpResponse:
        event = values.get("event")
        return self.console.render(
            self.request,
            template,
            event_path=f"/console/events/{event.id}" if event else None,
            member=self.member,
            profile=self.console.sign_ins.profile(self.member),
            navigation=self.navigation,
            whole_series=isinstance(self.api, SeriesAsEventApi),
            series_updating=self.is_series_updating,
            series_busy=self.is_series_updating or self._is_series_busy,
            standing_notice=None if problem else self._standing_notice(),
            can_save=self.console.can_save(),
            suspended=self.suspended,
            csrf=self.visit.csrf,
            may_write=self.api.may(Scope.WRITE),
            problem=problem,
            **values,
        )

    def _problem_body(self, problem: Problem) -> ProblemBody:
        """Localize a problem. Validation errors get a generic text, as details appear at the fields."""
        body = problem.body(self.language, self.request.trace_id)
        if problem.code == "invalid_body":
            body.title, body.detail = self.text["faulty"]["title"], self.text["faulty"]["text"]
        return body

    def mail_notice(self, text: str) -> str:
        """Return `text`, which says that a mail will be sent, or a warning if mail delivery is not
        working.
        """
        return self.console.mail_notice(self.request, text)

    def mail_count_notice(self, people: int) -> str:
        """Like `mail_notice`, with the sentence that says how many people get a mail; empty for nobody."""
        return self.mail_notice(self.text["questions"]["mails"].format(count=people)) if people else ""

    def redirect(self, path: str, done: str = "") -> HttpResponse:
        """Redirect after a form; `done` names the text that confirms it."""
        if not done:
            return see_other(path)
        separator = "&" if "?" in path else "?"
        return see_other(f"{path}{separator}done={done}")

    async def form(self, max_bytes: int = 0) -> Fields:
        """Parse the submitted form, adding the page's language as `lang` for parsing numbers.

        `max_bytes` raises the default size limit. Raises `Problem` form_expired if the CSRF check fails.
        """
        # Percent-encoding can triple the size of the body.
        encoded_max_bytes = len("%C3") * self.console.settings.current.body_max_bytes
        fields = await parse_form(self.request, max(max_bytes, encoded_max_bytes))
        # A same-origin form needs no CSRF token, so it also works with the token of an earlier session.
        is_same_origin = self.request.headers.get(b"sec-fetch-site") == b"same-origin"
        if not is_same_origin and not self.visit.is_valid_csrf(fields.get("csrf", "")):
            raise Problem("form_expired")
        self._submitted = fields
        return fields | {"lang": self.language}

    def faults(self, problem: Problem | None) -> dict[str, str]:
        """Return validation messages by JSON pointer."""
        return {} if problem is None else faults_of(problem, self.language)

    def field_faults(self, problem: Problem | None) -> dict[str, str]:
        """Return validation messages by the pointer's last segment, for inputs named like API fields."""
        return {pointer.rpartition("/")[2]: text for pointer, text in self.faults(problem).items()}

    def fault_texts(self, problem: Problem | None) -> list[str]:
        """Return the validation messages for a form that does not show them at individual fields."""
        return list(self.faults(problem).values())


async def parse_form(request: HttpRequest, max_bytes: int) -> Fields:
    """Parse the fields of a submitted form. Raises `Problem`.

    Browsers send a line break as two characters, but count it as one towards a field's limit.
    """
    require_media_type(request.headers.get(b"content-type"), FORM_MEDIA_TYPES)
    raw = await request.body(max_bytes)
    try:
        pairs = parse_qsl(raw.decode("ascii"), keep_blank_values=True, max_num_fields=limits.FORM_FIELDS_MAX)
    except ValueError:
        raise invalid_body() from None
    return {name: text.replace("\r\n", "\n") for name, text in pairs}


def checked_keys(fields: Fields, prefix: str) -> list[str]:
    """Return the keys of the checked boxes among those whose name is `prefix` followed by a key."""
    return [name.removeprefix(prefix) for name, value in fields.items() if name.startswith(prefix) and value]


def see_other(location: str, *cookies: tuple[bytes, bytes]) -> HttpResponse:
    """Redirect with 303, so that reloading the page does not submit a form again."""
    return HttpResponse(303, b"", [*cookies, (b"location", location.encode()), *SECURITY_HEADERS], HTML)


def faults_of(problem: Problem, language: str) -> dict[str, str]:
    """Return localized validation messages by field."""
    return {fault.field: form_error(fault, language) for fault in problem.errors}


_Args = TypeVarTuple("_Args")
_Rendered = HttpResponse | Awaitable[HttpResponse]


class _FormRefused(Exception):
    """Aborts a handler. `render` redisplays the form with its errors."""

    def __init__(self, render: Callable[[], _Rendered]) -> None:
        self.render = render


@contextmanager
def on_problem(render: Callable[[*_Args, Problem], _Rendered], *args: *_Args) -> Iterator[None]:
    """On a `Problem`, abort the handler and respond with `render(*args, problem)`.

    Handlers use this to redisplay a form with its input and errors.
    """
    try:
        yield
    except Problem as problem:
        raise _FormRefused(partial(render, *args, problem)) from None


def _signed_in(method: TypedHandler, form_max_bytes: int | None = None) -> Handler:
    """Wrap a handler so that it requires an authorized member, redirecting anonymous users to sign in.

    Unless `form_max_bytes` is None, the handler also receives the form's fields. 0 means the default limit.
    """
    console: ConsolePages = method.__self__.console  # type: ignore[attr-defined] # see `PageGroup`

    @wraps(method)
    async def handler(request: HttpRequest) -> Sendable:
        session = await console.sign_ins.authenticate(request)
        if session is None:
            return await console.redirect_to_sign_in(request)
        organizer = session.member.organizer
        request.page = request.page._replace(branding=await console.brandings.find(organizer))
        visitor = Visitor(console, request, session, console.router)
        visitor.check_access()
        visitor.suspended = await console.suspensions.ids(organizer)
        request.page = request.page._replace(mail_state=await console.mail_states.of(organizer))
        # Long-running responses call this to check that the member has not lost access.
        request.recheck_access = partial(_recheck_access, console, request)
        if request.params.get("event", "").startswith(SERIES) and not await _act_on_series(visitor):
            return visitor.redirect(f"/console/series/{quote(request.params['event'])}")
        form_args = () if form_max_bytes is None else (await visitor.form(form_max_bytes),)
        try:
            response: Sendable = await method(visitor, *form_args)
        except _FormRefused as refused:
            page = refused.render()
            return page if isinstance(page, HttpResponse) else await page
        except Problem as problem:
            if form_args and is_fixable(problem):
                return await _reopen(console, request, RefusedForm(problem, *form_args))
            raise
        return response

    return handler


async def _reopen(console: ConsolePages, request: HttpRequest, refused: RefusedForm) -> Sendable:
    """Show the page at a refused form's address. Raises the form's problem if there is no such page."""
    endpoint, _ = console.router.find(request.scope["path"])
    if operation := endpoint.operations.get("GET"):
        request.operation, request.scope[_REFUSED_FORM] = operation, refused
        with suppress(Problem):
            page = await operation.handler(request)
            if page.status == refused.problem.status:
                return page
    raise refused.problem


async def _act_on_series(visitor: Visitor) -> bool:
    """Make an event's page edit a whole series (a repeating event), whose id is in the URL instead.

    `visitor.api` is replaced by a client that reads from one representative occurrence (`model`) and writes
    to the series, so the page's handler needs no changes. Return False if the page does not support this, or
    if the series has no editable occurrence.
    """
    console = visitor.console
    # The path is /console/events/{id}/{page}. The added "" stands in for a missing page.
    page = [*str(visitor.request.scope["path"]).split("/"), ""][4]
    if page not in SERIES_WIDE_PAGES:
        return page == "cover"  # the cover image needs only the id
    whole_series = await visitor.enter_series()
    if whole_series.model is not None:
        visitor.api = SeriesAsEventApi(
            console.router,
            visitor.member,
            visitor.request,
            whole_series,
            whole_series.model,
        )
    return whole_series.model is not None


async def _recheck_access(console: ConsolePages, request: HttpRequest) -> None:
    """Raise `Problem` if the member has signed out or may not open the page any more."""
    session = await console.sign_ins.authenticate(request)
    if session is None:
        raise Problem("unauthorized")
    Visitor(console, request, session, console.router).check_access()


def console_page(method: str, path: str, name: str, scope: Scope | None) -> Operation:
    """Declare a route for members with `scope`, or for all members. Its handler takes the `Visitor`."""
    return msgspec.structs.replace(
        open_page(method, path, name, Audience.MEMBER), scope=scope, adapter=_signed_in
    )


def console_form(path: str, name: str, scope: Scope | None, max_bytes: int = 0) -> Operation:
    """Declare the POST route of a form. Its handler takes the `Visitor` and the submitted `Fields`."""
    adapter = partial(_signed_in, form_max_bytes=max_bytes)
    return msgspec.structs.replace(console_page("POST", path, name, scope), adapter=adapter)


def open_page(method: str, path: str, name: str, open_to: Audience) -> Operation:
    """Declare a console route that does not require signing in."""
    return html_page(method, f"/console{path}", f"console_{name}", open_to)


class PageGroup:
    """The base of a class with page handlers. The route decorators find the shared services in `console`."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console


class ConsolePages:
    """Renders pages, serves their assets, and holds the services that all page handlers share."""

    def __init__(  # noqa: PLR0913, PLR0917 - the services that all pages share
        self,
        ports: Ports,
        settings: LiveSettings,
        random_bytes: RandomBytes,
        series_reader: SeriesReader,
        brandings: BrandingStore,
        sign_ins: SignIns,
        router: InProcessRouter,
        mail_states: MailStates,
        jobs: JobRunner,
        outdated_translations: RecordStore[str],
        provider_traits: Mapping[str, ProviderTraits],
        can_save: Callable[[], bool],
        suspensions: Suspensions,
        membership_lists: Callable[[str], Awaitable[list[MembershipList]]],
    ) -> None:
        """Create the renderer. `can_save()` is false during an outage of writing, such as a full disk."""
        self.can_save = can_save
        self.suspensions = suspensions
        self.membership_lists = membership_lists
        self.outdated_translations = outdated_translations
        self.provider_traits = provider_traits
        self.settings = settings
        self.clock = ports.clock
        self.random_bytes = random_bytes
        self.brandings = brandings
        self.queries = ports.queries
        self.series_reader = series_reader
        self.mail_states = mail_states
        self.jobs = jobs
        self.sign_ins = sign_ins
        self.router = router
        # Every class with page handlers exposes the renderer as `console`, including this one.
        self.console = self
        self._files = PageFiles("veltrix.pages.console", "/console/assets")
        self._preload_first_page()

    def _preload_first_page(self) -> None:
        """Load what would otherwise hold up all requests for half a second when the first member arrives."""
        for template in ("kit", "document", "layout", "parts", "events"):
            self.environment.get_template(f"{template}.html")
        texts(DEFAULT, "console")
        language_names()

    @property
    def environment(self) -> Environment:
        """The templates."""
        return self._files.environment

    def file(self, name: str) -> HttpResponse:
        """Serve a static file outside the assets path."""
        return self._files.file(name)

    @open_page("GET", "/assets/{name}", "asset", Audience.EVERYBODY)
    async def asset(self, request: HttpRequest) -> HttpResponse:
        """A static file. Its URL changes with its content."""
        return self._files.asset(request)

    async def begin_session(
        self, request: HttpRequest, member: Member, sponsors: tuple[str, ...]
    ) -> HttpResponse:
        """Sign a member in, and redirect to the page they requested or to the event list."""
        await self.suspensions.refuse(member.organizer, member.id)
        secret = await self.sign_ins.start_session(
            member, request.headers.get(b"user-agent", b"").decode("latin-1"), sponsors
        )
        cookie = self.cookie(SESSION_COOKIE, secret, SESSION_LIFETIME_S)
        return_to = unquote(cookies_of(request.headers).get(_RETURN_TO_COOKIE, ""))
        location = return_to if _CONSOLE_PATH.fullmatch(return_to) else "/console"
        return see_other(location, cookie, self.cookie(_RETURN_TO_COOKIE, "", seconds=0))

    async def redirect_to_sign_in(self, request: HttpRequest) -> HttpResponse:
        """Redirect an anonymous user to the sign-in page, and remember the requested page in a cookie.

        A submitted form is instead shown again, so that the user can resubmit it after signing in.
        """
        if request.scope["method"] == "POST":
            try:
                submitted = await parse_form(request, self.settings.current.body_max_bytes)
            except Problem:  # a file upload cannot be preserved
                submitted = {}
            if submitted and request.headers.get(b"sec-fetch-site") == b"same-origin":
                kept_fields = [(name, value) for name, value in submitted.items() if name != "csrf"]
                response = self.render(
                    request, "signed_out.html", action=_path_and_query(request), sent=kept_fields
                )
                response.status = 403
                return response
        return_to = _path_and_query(request) if request.scope["method"] == "GET" else ""
        cookie = self.cookie(_RETURN_TO_COOKIE, quote(return_to), limits.SIGN_IN_LINK_S if return_to else 0)
        return see_other("/console/sign-in", cookie)

    def cookie(self, name: str, value: str, seconds: int, *, path: str = "/console") -> tuple[bytes, bytes]:
        """Return a Set-Cookie header. With `seconds` = 0, it deletes the cookie."""
        secure = "; Secure" if self.settings.current.base_url.startswith("https://") else ""
        text = f"{name}={value}; Path={path}; Max-Age={seconds}; HttpOnly; SameSite=Lax{secure}"
        return b"set-cookie", text.encode()

    def saves_mails(self, request: HttpRequest) -> bool:
        """Whether mails are only saved as files, for somebody who tries Veltrix on their own machine."""
        is_local = self.settings.current.read_saved_mail is not None
        return is_local and request.page.mail_state is MailState.NOT_SET_UP

    def mail_notice(self, request: HttpRequest, text: str) -> str:
        """Return `text`, which announces a mail, or a warning if mail delivery is not working."""
        if request.page.mail_state is MailState.WORKING or self.saves_mails(request):
            return text
        return str(texts(self.language(request), "console")["mail"]["instead"][request.page.mail_state.value])

    def render(self, request: HttpRequest, template: str, **values: Any) -> HttpResponse:
        """Render a page in the member's language."""
        language = self.language(request)
        translations = texts(language, "console")
        query = lenient_query(request.scope)
        mail_outcome = "saved" if self.saves_mails(request) else request.page.mail_state.value
        not_sent = translations["mail"]["not_sent"].get(mail_outcome, "")
        html = self._files.render(
            template,
            language,
            {
                "t": translations,
                "formats": texts(language, "formats"),
                "fmt": Formatter(regional(language, request.page.branding.region), self.clock.now_ms()),
                "colon": texts(language, "formats")["colon"],
                "language_names": language_names(),
                "is_model_translated": is_model_translated,
                "query": query,
                "done": _confirmation(translations, query.get("done", ""), not_sent),
                "path": request.scope["path"],
                "percent": lambda share: format_percent(round(share * 100), language),
                "words": lambda text: _in_language(text, language),
                "problem": None,
                "member": None,
                "event": None,
                "navigation": None,
                "standing_notice": None,
                "branding": request.page.branding,
                "promise": partial(self.mail_notice, request),
                "not_sent": not_sent,
                "mail_state": request.page.mail_state.value,
                **values,
            },
        )
        headers = [
            *SECURITY_HEADERS,
            (b"content-language", language.encode()),
            (b"vary", b"Accept-Language, Cookie"),
        ]
        return HttpResponse(200, html, headers, HTML)

    def language(self, request: HttpRequest) -> str:
        """The member's language: from the URL or the browser."""
        requested = lenient_query(request.scope).get("lang", "")
        return language_of(
            requested,
            *parse_accept_language(request.headers.get(b"accept-language", b"")),
            among=CONSOLE_LANGUAGES,
        )


def _confirmation(translations: Mapping[str, Any], name: str, not_sent: str) -> str:
    """Return a form's success message, or `not_sent`, which says why the form's mail was not sent."""
    if name in _MAIL_SUCCESS_KEYS and not_sent:
        return not_sent
    return str(translations["done"].get(name, ""))


def _path_and_query(request: HttpRequest) -> str:
    query = request.scope["query_string"].decode("ascii", "ignore")
    return str(request.scope["path"]) + (f"?{query}" if query else "")


def _in_language(text: TextOut | dict[str, Any] | None, language: str) -> str:
    """An organizer's text from a typed or a plain JSON response."""
    if not text:
        return ""
    plain = msgspec.to_builtins(text)
    return Text(plain["default"], plain["values"]).best(language)
