"""A simulated browser that follows redirects, caches assets, keeps cookies and revalidates on reload.

It pipelines the requests for a page's assets over one connection, to approximate HTTP/2.
"""

from __future__ import annotations

import asyncio
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final
from urllib.parse import urljoin, urlsplit

from veltrix.lab.browsers.connection import Connection, ConnectionLost, Network, Response, TrafficCount
from veltrix.lab.browsers.pages import Page, read_page, read_public_page
from veltrix.lab.load.client import USER_AGENT

MAX_WAIT_S: Final = 900.0
"""How long people stay on pages that tell them to wait."""
_REDIRECTS_MAX: Final = 10
_REDIRECTS: Final = frozenset({301, 302, 303, 307, 308})
_FORM_ERROR_STATUSES: Final = frozenset({409, 422})
_NAVIGATION_HEADERS: Final = (
    "Accept: text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,image/webp,*/*;q=0.8\r\n"
    "Sec-Fetch-Mode: navigate\r\nSec-Fetch-Dest: document\r\n"
)
_FORM_HEADERS: Final = "Content-Type: application/x-www-form-urlencoded\r\n"
_ACCEPT_ANY: Final = "Accept: */*\r\n"
_STREAM_HEADERS: Final = "Accept: text/event-stream\r\nCache-Control: no-cache\r\n"


class Step(StrEnum):
    """The kinds of requests, in the order of a visit.

    "Files" are a page's assets, the "line" is the queue of undecided orders, and the "own page" shows the
    visitor's order.
    """

    EVENT_PAGE = "event page"
    FILES = "files"
    SEATS = "free seats"
    RELOAD = "reload"
    BUSY = "reload of a busy page"
    DETAILS = "details page"
    ORDER = "order"
    FORM = "order as a page"
    LINE = "place in line"
    PAYMENT = "payment"
    OWN_PAGE = "own page"
    OWN_FILES = "own page's files"
    OWN_STREAM = "own page's stream"


_AFTER_ORDER: Final = frozenset({Step.LINE, Step.PAYMENT, Step.OWN_PAGE})


class ErrorPage(Exception):
    """Raised when a person would see an error page, or a page without its assets."""


@dataclass(slots=True)
class Site:
    """The site under test, shared by all browsers."""

    network: Network
    host: str
    origins: frozenset[str]
    """The hosts that belong to the site. Browsers do not follow redirects to other hosts."""
    before_request: Callable[[Step], Awaitable[None]] | None = None
    """A hook that is awaited before each request, and may delay it."""
    traffic: defaultdict[Step, TrafficCount] = field(default_factory=lambda: defaultdict(TrafficCount))


class Browser:
    """One browser tab that starts with an empty cache. Methods raise `ConnectionLost` and `ErrorPage`.

    `address` is the URL of the current page. `shown_ns` is when the page became visible, which requires its
    stylesheets but not its scripts or images. `person` is the visitor's number. If `log` is given, the step,
    method, URL and status of each request are appended to it.
    """

    def __init__(
        self, site: Site, person: int, languages: str, log: list[tuple[Step, str, str, int]] | None
    ) -> None:
        self.address = ""
        self.shown_ns = 0
        self._site = site
        self._visitor_number = person
        self._languages = languages
        self._log = log
        self._headers = (
            f"Host: {site.host}\r\nUser-Agent: {USER_AGENT}\r\nAccept-Encoding: gzip, deflate, br, zstd\r\n"
        )
        if site.network.is_forwarded:
            self._headers += f"X-Forwarded-For: {site.network.address(person)}\r\n"
        self._connection: Connection | None = None
        self._connection_count = 0
        self._cookies: dict[str, tuple[str, str]] = {}
        self._cached_assets: set[str] = set()
        self._cached_page: tuple[bytes, Page] | None = None

    async def open(self, step: Step, url: str, form: str | None = None, headers: str = "") -> Page | None:
        """Go to an address, or post a form to it. Returns None if that leads to another site."""
        for _ in range(_REDIRECTS_MAX):
            if not url.startswith("/"):
                parts = urlsplit(urljoin(self.address, url))
                if parts.netloc and parts.netloc not in self._site.origins:
                    self.address = url
                    return None
                url = parts._replace(scheme="", netloc="", fragment="").geturl()
            response = await self.request(step, url, _NAVIGATION_HEADERS + headers, form)
            if _pause_s(response) is not None:
                response = await self._wait_while_busy(url, form, response)
            if response.status not in _REDIRECTS:
                self.address = url
                return await self._show(step, response)
            url = response.headers[b"location"].decode()
            form = None
            headers = ""
            step = _step_of(url, step)
        raise ErrorPage(f"{step}: too many redirects")

    async def reload(self) -> Page | None:
        """Reload the current page."""
        condition = f"If-None-Match: {self._cached_page[0].decode()}\r\n" if self._cached_page else ""
        return await self.open(Step.RELOAD, self.address, headers="Cache-Control: max-age=0\r\n" + condition)

    async def fetch(
        self, step: Step, url: str, headers: str = "", form: str | None = None, language: str = ""
    ) -> Response:
        """Make a script's request, which may name another `language` than the browser's."""
        return await self.request(step, url, _ACCEPT_ANY + headers, form, language)

    async def listen(self, step: Step, url: str) -> Response:
        """Open an `EventSource`. It ends with the next request."""
        return await self.request(step, url, _STREAM_HEADERS)

    async def next_event(self) -> tuple[bytes, bytes]:
        """Return name and data of the next event of the latest response."""
        assert self._connection is not None
        return await self._connection.event()

    async def load_assets(self, step: Step, urls: Sequence[str]) -> None:
        """Load the assets that are not cached yet."""
        missing = [url for url in urls if url not in self._cached_assets]
        if missing:
            for url, response in zip(missing, await self._exchange(step, missing, _ACCEPT_ANY), strict=True):
                if response.status != 200:
                    raise ErrorPage(f"{url.partition('?')[0]}: {response.status}")
                if b"max-age" in response.headers.get(b"cache-control", b""):
                    self._cached_assets.add(url)

    async def request(
        self, step: Step, url: str, headers: str, form: str | None = None, language: str = ""
    ) -> Response:
        """Send one request: a POST if `form` is given, otherwise a GET."""
        return (await self._exchange(step, (url,), headers, form, language))[0]

    def close(self) -> None:
        if self._connection is not None:
            self._site.network.close(self._connection)
            self._connection = None

    async def _wait_while_busy(self, url: str, form: str | None, response: Response) -> Response:
        """Retry while the server returns a waiting page, as its Refresh header or resubmit.js would."""
        until_s = time.monotonic() + MAX_WAIT_S
        while (pause_s := _pause_s(response)) is not None:
            if time.monotonic() > until_s:
                raise ErrorPage("the server stays busy")
            await self.load_assets(Step.FILES, _page_of(response).asset_urls)
            await asyncio.sleep(pause_s)
            form = None if b"refresh" in response.headers else form
            response = await self.request(Step.BUSY, url, _NAVIGATION_HEADERS, form)
        return response

    async def _show(self, step: Step, response: Response) -> Page:
        headers, self.shown_ns = response.headers, time.monotonic_ns()
        if response.status == 304 and self._cached_page is not None:
            return self._cached_page[1]
        if response.status != 200 and response.status not in _FORM_ERROR_STATUSES:
            raise ErrorPage(f"{step}: {response.status}")
        page = _page_of(response)
        self._cached_page = (headers[b"etag"], page) if b"etag" in headers else None
        await self.load_assets(Step.OWN_FILES if step in _AFTER_ORDER else Step.FILES, page.asset_urls)
        return page

    async def _exchange(
        self, step: Step, urls: Sequence[str], headers: str, form: str | None = None, language: str = ""
    ) -> list[Response]:
        """Send pipelined requests and return the responses, retrying if a reused connection was closed."""
        site = self._site
        method = "GET"
        request_tail = "\r\n"
        if site.before_request is not None:
            await site.before_request(step)
        if form is not None:
            method = "POST"
            request_tail = f"{_FORM_HEADERS}Content-Length: {len(form)}\r\n\r\n{form}"
        common_headers = f"{self._headers}Accept-Language: {language or self._languages}\r\n{headers}"
        responses: list[Response] = []
        while len(responses) < len(urls):
            connection = self._connection
            response_count = len(responses)
            is_new = connection is None or not connection.is_free
            if connection is None or is_new:
                connection = await self._reconnect()
            requests = [
                f"{method} {url} HTTP/1.1\r\n{common_headers}{self._cookie_header(url)}{request_tail}"
                for url in urls[response_count:]
            ]
            site.traffic[step].requests += len(requests)
            connection.send("".join(requests).encode(), site.traffic[step])
            try:
                for url in urls[response_count:]:
                    responses.append(response := await connection.response())
                    self._record_response(step, method, url, response)
            except ConnectionLost:
                if connection.has_timed_out or (is_new and len(responses) == response_count):
                    raise
        return responses

    async def _reconnect(self) -> Connection:
        """Replace the connection without holding two sockets: a crowd has one open file for each browser."""
        if (previous := self._connection) is not None:
            self.close()
            await previous.wait_closed()
        self._connection_count += 1
        self._connection = await self._site.network.connect(self._visitor_number, self._connection_count)
        return self._connection

    def _cookie_header(self, url: str) -> str:
        if not self._cookies:
            return ""
        pairs = [pair for path, pair in self._cookies.values() if url.startswith(path)]
        return f"Cookie: {'; '.join(pairs)}\r\n" if pairs else ""

    def _record_response(self, step: Step, method: str, url: str, response: Response) -> None:
        if response.headers.get(b"content-type", b"").startswith(b"text/css"):
            self.shown_ns = time.monotonic_ns()
        if self._log is not None:
            self._log.append((step, method, url, response.status))
        for cookie in response.cookies:
            pair, *attributes = cookie.decode().split("; ")
            path = next((item[len("Path=") :] for item in attributes if item.startswith("Path=")), "/")
            if "Max-Age=0" in attributes:
                self._cookies.pop(pair.partition("=")[0], None)
            else:
                self._cookies[pair.partition("=")[0]] = path, pair


def _pause_s(response: Response) -> float | None:
    """How long a waiting page pauses; None for other responses."""
    headers = response.headers
    if b"refresh" in headers:
        return float(headers[b"refresh"])
    return float(headers[b"retry-after"]) if b"veltrix-waiting" in headers else None


def _page_of(response: Response) -> Page:
    read = read_page if b"no-store" in response.headers.get(b"cache-control", b"") else read_public_page
    return read(response.body, response.headers.get(b"content-encoding", b""))


def _step_of(url: str, previous_step: Step) -> Step:
    """Return the step that a redirect leads to: `/r/…` is an order's page, and `/d/…` the waiting page."""
    folder = urlsplit(url).path.rpartition("/")[0]
    if folder.endswith("/r"):
        return Step.OWN_PAGE
    if folder.endswith("/d"):
        return Step.LINE
    return Step.PAYMENT if "/r/" in folder else previous_step
