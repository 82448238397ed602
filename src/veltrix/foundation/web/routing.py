"""Routes a request path to its operations, through a tree of path segments. Also handles OPTIONS and HEAD for
every path."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Final

from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, accept_patch

_CACHED_PATHS_MAX: Final = 512


class Route:
    """All operations of one path template, by HTTP method."""

    __slots__ = ("_implicit_operations", "operations", "parameter_names", "path")

    def __init__(self, path: str, operations: Iterable[Operation] = ()) -> None:
        self.path = path
        self.parameter_names = [part[1:-1] for part in path.split("/") if part.startswith("{")]
        self.operations = {operation.method: operation for operation in operations}
        # The operations for OPTIONS and HEAD, used unless the path declares its own.
        self._implicit_operations: dict[str, Operation] = {}
        if self.operations:
            self._implicit_operations["OPTIONS"] = Operation(
                "OPTIONS", path, "", "", open_to=Audience.EVERYBODY, always_served=True, handler=self._options
            )
        if "GET" in self.operations:
            self._implicit_operations["HEAD"] = self.operations["GET"]  # GET without its body

    def implicit_operation(self, method: str) -> Operation:
        """The operation for OPTIONS and HEAD. Raises `Problem` for an unknown path or method."""
        if not self.operations:
            raise Problem("not_found")
        if method not in self._implicit_operations:
            raise Problem("method_not_allowed", headers=[self._allow()])
        return self._implicit_operations[method]

    async def _options(self, _: HttpRequest) -> HttpResponse:
        patches = [accept_patch()] if "PATCH" in self.operations else []
        return HttpResponse(204, headers=[self._allow(), *patches])

    def _allow(self) -> tuple[bytes, bytes]:
        return b"allow", ", ".join(sorted(self.operations | self._implicit_operations)).encode()


UNKNOWN_PATH: Final = Route("other")
"""The route of all unknown paths."""


class _Segment:
    """A node of the routing tree."""

    __slots__ = ("literals", "parameter", "route")

    def __init__(self) -> None:
        self.literals: dict[str, _Segment] = {}
        self.parameter: _Segment | None = None
        self.route = UNKNOWN_PATH


class Router:
    """Finds the route of a path. A literal segment wins over a parameter."""

    def __init__(self, operations: Iterable[Operation]) -> None:
        by_path: dict[str, list[Operation]] = defaultdict(list)
        for operation in operations:
            by_path[operation.path].append(operation)
        self.routes = [Route(path, path_operations) for path, path_operations in by_path.items()]
        self.find = lru_cache(maxsize=_CACHED_PATHS_MAX)(self._find)
        """The route of a path, and its parameters by name. Cached, because most requests share a few
        paths."""
        self._root = _Segment()
        for route in self.routes:
            segment = self._root
            for part in route.path.split("/"):
                if not part.startswith("{"):
                    segment = segment.literals.setdefault(part, _Segment())
                else:
                    if segment.parameter is None:
                        segment.parameter = _Segment()
                    segment = segment.parameter
            segment.route = route

    def _find(self, path: str) -> tuple[Route, Mapping[str, str]]:
        segment = self._root
        values = []
        for part in path.split("/"):
            child = segment.literals.get(part)
            if child is None:
                child = segment.parameter
                if child is None or not part:
                    return UNKNOWN_PATH, {}
                values.append(part)
            segment = child
        route = segment.route
        return route, dict(zip(route.parameter_names, values, strict=False))


class InProcessRouter:
    """Finds the operations that jobs and the console call without HTTP.

    This is the only dependency that is bound after construction: the router is built from all handlers, and
    some of those handlers call operations. The service binds it before it serves the first request.
    """

    def __init__(self) -> None:
        self._router: Router | None = None

    def bind(self, router: Router) -> None:
        """Set the router, once all handlers exist."""
        assert self._router is None, "the router is bound only once"
        self._router = router

    def find(self, path: str) -> tuple[Route, Mapping[str, str]]:
        """The route of a path, and its parameters by name."""
        assert self._router is not None, "operations are called only after the service is built"
        return self._router.find(path)
