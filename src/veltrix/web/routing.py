"""Finds the operation of a request by its path."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Final

from veltrix.web.authorization import Who
from veltrix.web.operations import Operation
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call, accept_patch

_PATHS_CACHED: Final = 512


class Endpoint:
    """All operations of one path."""

    __slots__ = ("_otherwise", "names", "operations", "path")

    def __init__(self, path: str, operations: Iterable[Operation] = ()) -> None:
        self.path = path
        self.names = [part[1:-1] for part in path.split("/") if part.startswith("{")]
        self.operations = {operation.method: operation for operation in operations}
        self._otherwise: dict[str, Operation] = {}
        if self.operations:
            self._otherwise["OPTIONS"] = Operation(
                "OPTIONS", path, "", "", open_to=Who.EVERYBODY, always=True, handler=self._options
            )
        if "GET" in self.operations:
            self._otherwise["HEAD"] = self.operations["GET"]  # GET without its body

    def otherwise(self, method: str) -> Operation:
        """The operation for OPTIONS and HEAD. Raises `Problem` for an unknown path or method."""
        if not self.operations:
            raise Problem("not_found")
        if method not in self._otherwise:
            raise Problem("method_not_allowed", headers=[self._allow()])
        return self._otherwise[method]

    async def _options(self, _: Call) -> Answer:
        patches = [accept_patch()] if "PATCH" in self.operations else []
        return Answer(204, headers=[self._allow(), *patches])

    def _allow(self) -> tuple[bytes, bytes]:
        return b"allow", ", ".join(sorted(self.operations | self._otherwise)).encode()


UNKNOWN_PATH: Final = Endpoint("other")
"""The endpoint of unknown paths."""


class _Segment:
    """A segment of a path: what may follow it."""

    __slots__ = ("endpoint", "literals", "parameter")

    def __init__(self) -> None:
        self.literals: dict[str, _Segment] = {}
        self.parameter: _Segment | None = None
        self.endpoint = UNKNOWN_PATH


class Router:
    """Finds the endpoint of a path. A literal segment wins over a parameter."""

    def __init__(self, operations: Iterable[Operation]) -> None:
        by_path: dict[str, list[Operation]] = defaultdict(list)
        for operation in operations:
            by_path[operation.path].append(operation)
        self.endpoints = [Endpoint(path, each) for path, each in by_path.items()]
        self.find = lru_cache(maxsize=_PATHS_CACHED)(self._find)
        """The endpoint of a path, and its parameters by name. Cached, because most requests share a few
        paths."""
        self._root = _Segment()
        for endpoint in self.endpoints:
            segment = self._root
            for part in endpoint.path.split("/"):
                if not part.startswith("{"):
                    segment = segment.literals.setdefault(part, _Segment())
                else:
                    if segment.parameter is None:
                        segment.parameter = _Segment()
                    segment = segment.parameter
            segment.endpoint = endpoint

    def _find(self, path: str) -> tuple[Endpoint, Mapping[str, str]]:
        segment, texts = self._root, []
        for part in path.split("/"):
            following = segment.literals.get(part)
            if following is None:
                following = segment.parameter
                if following is None or not part:
                    return UNKNOWN_PATH, {}
                texts.append(part)
            segment = following
        endpoint = segment.endpoint
        return endpoint, dict(zip(endpoint.names, texts, strict=False))


class InProcessRouter:
    """Finds the operations that jobs and the console call without HTTP.

    This is the only dependency that is bound after construction: the router is built from all handlers, and
    some of those handlers call operations. The service binds it before it serves the first request.
    """

    def __init__(self) -> None:
        self._router: Router | None = None

    def bind(self, router: Router) -> None:
        """Called once, when all handlers exist."""
        assert self._router is None, "the router is bound only once"
        self._router = router

    def find(self, path: str) -> tuple[Endpoint, Mapping[str, str]]:
        """The endpoint of a path, and its parameters by name."""
        assert self._router is not None, "operations are called only after the service is built"
        return self._router.find(path)
