"""Opens every page of the sample data with few requests."""

from __future__ import annotations

from collections import deque
from collections.abc import Collection
from functools import cache
from urllib.parse import parse_qs, urlsplit

import httpx

from tests.support.filling.crawl import internal_links, links_of
from tests.support.filling.platform import RemotePlatform
from tests.support.filling.site_map import NOT_LINKED, READERS, is_api, start_paths
from veltrix.foundation.web.routing import Router


def linked_routes(router: Router) -> set[str]:
    pages = {route.path for route in router.routes if "GET" in route.operations and not is_api(route.path)}
    return pages - NOT_LINKED.keys()


class PageSampler:
    """Opens each route once with each query parameter, and again while a route below it is missing."""

    def __init__(
        self, router: Router, past_events: Collection[str] = (), skipped: tuple[str, ...] = ()
    ) -> None:
        self._router = router
        self._past_events = past_events
        self._skipped = skipped
        self._unreached = linked_routes(router)
        self._parameters = set[tuple[str, str]]()
        self._parameters_of = cache(self._find_parameters)
        self._paths = set[str]()
        self._links = deque[tuple[httpx.AsyncClient, str]]()

    async def open_all(self, platform: RemotePlatform) -> None:
        for reader in READERS:
            client = platform.connect(**platform.users.get(reader, {}))
            self._links += [(client, path) for path in start_paths(platform, reader)]
        postponed = deque[tuple[httpx.AsyncClient, str]]()
        while self._links or postponed:
            if self._links:
                client, link = self._links.popleft()
                if self._parameters_of(link) <= self._parameters:
                    postponed.append((client, link))
                    continue
            else:
                client, link = postponed.popleft()
                if not self._may_lead_further(urlsplit(link).path):
                    continue
            await self._open(client, link)

    def _find_parameters(self, link: str) -> set[tuple[str, str]]:
        """Return (route, name) for each query parameter, and (route, "") for the route itself."""
        parts = urlsplit(link)
        route, values = self._router.find(parts.path)
        if "GET" not in route.operations or values.get("event") in self._past_events:
            return set()
        if route.path.startswith(self._skipped):
            return set()
        return {(route.path, name) for name in ("", *parse_qs(parts.query))}

    def _may_lead_further(self, path: str) -> bool:
        return path not in self._paths and any(
            unreached.startswith(route)
            for route, _ in self._parameters_of(path)
            for unreached in self._unreached
        )

    async def _open(self, client: httpx.AsyncClient, link: str) -> None:
        response = await client.get(link)
        path = urlsplit(link).path
        self._paths.add(path)
        # An anonymous visitor who follows a link to the console has not seen its page.
        if response.is_error or response.headers.get("location", "").startswith("/console/sign-in"):
            return
        self._parameters |= self._parameters_of(link)
        self._unreached.discard(self._router.find(path)[0].path)
        targets = [response.headers["location"]] if response.is_redirect else []
        if response.headers.get("content-type", "").startswith("text/html"):
            targets += links_of(response.text)
        links = internal_links(dict.fromkeys(targets), link, client.base_url.netloc.decode())
        self._links += [(client, target) for target, _ in links]
