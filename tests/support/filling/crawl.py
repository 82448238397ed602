"""Opens every page that somebody can reach by links, and reads what it says."""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from html.parser import HTMLParser
from urllib.parse import parse_qsl, urljoin, urlsplit

import httpx

from veltrix.web.routing import Router

_UNSEEN = {"script", "style", "template"}
_WRITTEN = {"code", "pre", "textarea"}
"""What people or programs write, and not we."""
_LINKS = ("href", "src", "action", "formaction", "data-path")
_READ = ("alt", "aria-label", "content", "placeholder", "title")
"""Attributes that people see or hear."""
NO_PAGE = 405
"""Forms may be sent to an address that is no page."""
SAMPLES = ("/console/templates/{kind}/{locale}/mail",)
"""Routes of pages whose links lead nowhere."""
_VOID = {"area", "br", "col", "hr", "img", "input", "link", "meta", "source", "wbr"}


class Page(HTMLParser):
    """The links and forms of a page, and the texts that its readers get."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.links: list[str] = []
        self.texts: list[str] = []
        self._within: list[str] = []
        self.feed(text)

    def handle_starttag(self, tag: str, attributes: list[tuple[str, str | None]]) -> None:
        """An element begins."""
        given = {name: value or "" for name, value in attributes}
        if tag not in _VOID:
            self._within.append(tag)
        self.links += [given[name] for name in _LINKS if given.get(name)]
        self.texts += [given[name] for name in _READ if given.get(name) and tag != "meta"]

    def handle_endtag(self, tag: str) -> None:
        """An element ends, and those within it whose end may be left out."""
        while tag in self._within and self._within.pop() != tag:
            pass

    def handle_data(self, data: str) -> None:
        """A text."""
        if data.strip() and not _UNSEEN & {*self._within} and not _WRITTEN & {*self._within}:
            self.texts.append(" ".join(data.split()))


@dataclass
class Seen:
    """What one reader has opened: routes, pages by their address, and links that lead nowhere."""

    routes: set[str] = field(default_factory=set)
    pages: dict[str, Page] = field(default_factory=dict)
    broken: list[str] = field(default_factory=list)
    public: list[str] = field(default_factory=list)
    """The addresses whose answers proxies may share."""


@dataclass
class Crawler:
    """Opens pages of one site. `within` begins the addresses whose links it follows; of others it only sees
    that they are there. Files are opened once for each of their routes."""

    router: Router
    within: tuple[str, ...]
    _files: set[str] = field(default_factory=set)

    async def crawl(self, client: httpx.AsyncClient, begin: Iterable[str]) -> Seen:
        """Follow all links from these addresses. Of those that differ only in the values of their query, the
        first one is opened."""
        seen = Seen()
        known: set[tuple[str, tuple[str, ...]]] = set()
        waiting = deque((path, "") for path in begin)
        while waiting:
            path, source = waiting.popleft()
            parts = urlsplit(path)
            names = (name for name, _ in parse_qsl(parts.query, keep_blank_values=True))
            shape = parts.path, tuple(sorted(names))
            endpoint, _ = self.router.find(parts.path)
            streams = "GET" in endpoint.operations and endpoint.operations["GET"].streams
            if shape in known or endpoint.path in self._files or streams:
                continue
            known.add(shape)
            answer = await client.get(path)
            if "public" in answer.headers.get("cache-control", ""):
                seen.public.append(path)
            if answer.is_redirect:
                waiting += _inside([answer.headers["location"]], path)
            elif answer.status_code == NO_PAGE:
                continue
            elif not answer.is_success:
                seen.broken.append(f"{path}, linked from {source}: {answer.status_code}")
                continue
            seen.routes.add(endpoint.path)
            if not answer.headers.get("content-type", "").startswith("text/html"):
                self._files.add(endpoint.path)
            elif path.startswith(self.within) and endpoint.path not in SAMPLES:
                page = seen.pages[path] = Page(answer.text)
                waiting += _inside(page.links, path)
        return seen


def _inside(links: Iterable[str], page: str) -> Iterator[tuple[str, str]]:
    """The links that stay on the site, with the page that has them. Other languages of it are left out."""
    for link in links:
        parts = urlsplit(urljoin(f"http://localhost:8080{page}", link))
        same = parts.path == urlsplit(page).path and "lang=" in parts.query
        if parts.netloc == "localhost:8080" and not same:
            yield parts._replace(scheme="", netloc="", fragment="").geturl(), page


_PLACEHOLDER = re.compile(r"\{[a-z_]*\}|%\(|\bNone\b(?! of)|\bUndefined\b|\bNaN\b|\[object ")
_KEY = re.compile(r"(?<![\w.])[a-z]+(?:_[a-z]+)+\b")


def nonsense(text: str) -> bool:
    """Whether a text has a placeholder that nobody filled, or the name of a text instead of the text."""
    return bool(_PLACEHOLDER.search(text) or _KEY.search(text))
