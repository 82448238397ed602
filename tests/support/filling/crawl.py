"""Crawls every page that is reachable by links, and collects its visible text."""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from functools import lru_cache
from html import unescape
from html.parser import HTMLParser
from urllib.parse import SplitResult, parse_qsl, urljoin, urlsplit

import httpx

from veltrix.foundation.web.routing import Router

_HIDDEN_TAGS = {"script", "style", "template"}
_VERBATIM_TAGS = {"code", "pre", "textarea"}
"""Tags that contain user input or code rather than interface text."""
_LINK_ATTRIBUTES = ("href", "src", "action", "formaction", "data-path")
_LINK = re.compile(rf'\s(?:{"|".join(_LINK_ATTRIBUTES)})="([^"]+)"')
_TEXT_ATTRIBUTES = ("alt", "aria-label", "content", "placeholder", "title")
"""Attributes that people see or hear."""
METHOD_NOT_ALLOWED = 405
"""The status of a form target that does not accept GET."""
PREVIEW_ROUTES = ("/console/templates/{kind}/{locale}/mail", "/console/saved-mails/{notice}")
"""Routes of pages whose links lead nowhere."""
_VOID_TAGS = {"area", "br", "col", "hr", "img", "input", "link", "meta", "source", "wbr"}


class Page(HTMLParser):
    """A parser that collects a page's link targets, form targets and visible texts."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.links: list[str] = []
        self.texts: list[str] = []
        self._open_tags: list[str] = []
        self.feed(text)

    def handle_starttag(self, tag: str, attributes: list[tuple[str, str | None]]) -> None:
        values = {name: value or "" for name, value in attributes}
        if tag not in _VOID_TAGS:
            self._open_tags.append(tag)
        self.links += [values[name] for name in _LINK_ATTRIBUTES if values.get(name)]
        self.texts += [values[name] for name in _TEXT_ATTRIBUTES if values.get(name) and tag != "meta"]

    def handle_endtag(self, tag: str) -> None:
        """Close the element, and any nested elements whose end tags were omitted."""
        while tag in self._open_tags and self._open_tags.pop() != tag:
            pass

    def handle_data(self, data: str) -> None:
        if data.strip() and not _HIDDEN_TAGS & {*self._open_tags} and not _VERBATIM_TAGS & {*self._open_tags}:
            self.texts.append(" ".join(data.split()))


def links_of(text: str) -> list[str]:
    """Return `Page.links`, without the cost of parsing the page."""
    return [unescape(link) for link in _LINK.findall(text)]


@dataclass
class CrawlResult:
    """The visited routes, the pages by path, and the broken links of one crawl."""

    routes: set[str] = field(default_factory=set)
    pages: dict[str, Page] = field(default_factory=dict)
    broken: list[str] = field(default_factory=list)
    public: list[str] = field(default_factory=list)
    """The paths whose responses shared caches may store."""


@dataclass
class Crawler:
    """A crawler that follows links on pages whose path starts with one of `within`.

    Other pages are only requested. Files are requested once per route.
    """

    router: Router
    within: tuple[str, ...]
    _visited_file_routes: set[str] = field(default_factory=set)

    async def crawl(self, client: httpx.AsyncClient, begin: Iterable[str]) -> CrawlResult:
        """Follow all links from the paths in `begin`.

        URLs that differ only in query values are opened once.
        """
        result = CrawlResult()
        visited: set[tuple[str, tuple[str, ...]]] = set()
        queue = deque((path, "") for path in begin)
        while queue:
            path, source = queue.popleft()
            parts = urlsplit(path)
            names = (name for name, _ in parse_qsl(parts.query, keep_blank_values=True))
            shape = parts.path, tuple(sorted(names))
            endpoint, _ = self.router.find(parts.path)
            streams = "GET" in endpoint.operations and endpoint.operations["GET"].streams
            if shape in visited or endpoint.path in self._visited_file_routes or streams:
                continue
            visited.add(shape)
            response = await client.get(path)
            if "public" in response.headers.get("cache-control", ""):
                result.public.append(path)
            if response.is_redirect:
                queue += internal_links([response.headers["location"]], path)
            elif response.status_code == METHOD_NOT_ALLOWED:
                continue
            elif not response.is_success:
                result.broken.append(f"{path}, linked from {source}: {response.status_code}")
                continue
            result.routes.add(endpoint.path)
            if not response.headers.get("content-type", "").startswith("text/html"):
                self._visited_file_routes.add(endpoint.path)
            elif path.startswith(self.within) and endpoint.path not in PREVIEW_ROUTES:
                page = result.pages[path] = Page(response.text)
                queue += internal_links(page.links, path)
        return result


def internal_links(
    links: Iterable[str], page: str, host: str = "localhost:8080"
) -> Iterator[tuple[str, str]]:
    """Yield each same-site link with its source page, except links to the page's translations."""
    page_path = urlsplit(page).path
    for link in links:
        # Most links are absolute paths, which repeat on every page.
        parts, target = _resolved(f"http://{host}{'' if link.startswith('/') else page}", link)
        is_translation = parts.path == page_path and "lang=" in parts.query
        if parts.netloc == host and not is_translation:
            yield target, page


@lru_cache(maxsize=2_000)
def _resolved(base: str, link: str) -> tuple[SplitResult, str]:
    parts = urlsplit(urljoin(base, link))
    return parts, parts._replace(scheme="", netloc="", fragment="").geturl()


_PLACEHOLDER = re.compile(r"\{[a-z_]*\}|%\(|\bNone\b(?! of)|\bUndefined\b|\bNaN\b|\[object ")
_MESSAGE_KEY = re.compile(r"(?<![\w.])[a-z]+(?:_[a-z]+)+\b")


def has_placeholder(text: str) -> bool:
    """Return whether a text contains an unfilled placeholder or an untranslated message key."""
    return bool(_PLACEHOLDER.search(text) or _MESSAGE_KEY.search(text))
