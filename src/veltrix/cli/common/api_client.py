"""An HTTP client for commands that need a running platform and an organizer's API key."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from veltrix.cli.common.exit_codes import ExitCode

if TYPE_CHECKING:
    import httpx2  # takes long to import

_TIMEOUT_S: Final = 30.0
Url = Annotated[
    str,
    typer.Option(metavar="URL", envvar="VELTRIX_URL", help="URL of the platform.", show_default=True),
]
Key = Annotated[
    str,
    typer.Option(
        metavar="KEY",
        envvar="VELTRIX_KEY",
        help="API key of the organizer. The environment variable hides it from process lists.",
        show_default=False,
    ),
]
URL_DEFAULT: Final = "http://127.0.0.1:8080"


def request_json(method: str, path: str, url: str, key: str, body: Any = None) -> Any:
    """Send a request and return the JSON response, or None. Raises `Failure` with the platform's error."""
    import json

    with _open_response(method, path, url, key, body) as response:
        raw = response.read()
    return json.loads(raw) if raw else None


def stream_json_lines(path: str, url: str, key: str) -> Iterator[Any]:
    """Yield the JSON lines of a response as they arrive.

    Raises `Failure` on an error, or if the last line does not mark the response as `complete`.
    """
    import json

    from veltrix.cli.common.failures import Failure

    complete = False
    with _open_response("GET", path, url, key, None) as response:
        for raw in _lines(response):
            line = json.loads(raw)
            complete = bool(line.get("complete"))
            yield line
    if not complete:
        raise Failure("the answer ended too early", "try again; the log of registration says why")


def _lines(response: httpx2.Response) -> Iterator[bytes]:
    """Yield the whole lines that arrive. `iter_lines` would also split at separators within JSON strings."""
    import httpx2

    unfinished = b""
    with suppress(httpx2.RemoteProtocolError):  # the caller notices that the last line is missing
        for chunk in response.iter_bytes():
            *lines, unfinished = (unfinished + chunk).split(b"\n")
            yield from lines


@contextmanager
def _open_response(method: str, path: str, url: str, key: str, body: Any) -> Iterator[httpx2.Response]:
    """Send a request and yield its successful response, with an unread body. Raises `Failure`."""
    import json
    import urllib.parse

    from veltrix.adapters.outbound.blocking import environment_proxy, open_response
    from veltrix.cli.common.failures import Failure
    from veltrix.formats.formatting.codes import parse_secret

    key = parse_secret(key)
    if not key:
        raise Failure("the API key is missing", "set --key or VELTRIX_KEY; veltrix key create makes one")
    base_url = url.rstrip("/")
    if urllib.parse.urlsplit(base_url).scheme not in ("http", "https"):
        raise Failure(f"{url!r} is not a valid URL", f"use one like {URL_DEFAULT}", ExitCode.USAGE)
    headers = {"authorization": f"Bearer {key}", "accept-language": "en"}
    if body is not None:
        headers["content-type"] = "application/json"
    data = None if body is None else json.dumps(body).encode()
    try:
        proxy = environment_proxy(base_url)
        with open_response(
            method, f"{base_url}{path}", _TIMEOUT_S, headers=headers, body=data, proxy=proxy
        ) as response:
            if not response.is_success:
                raise _failure_from_response(response.status_code, response.read())
            yield response
    except (OSError, ValueError) as error:
        raise Failure(f"cannot reach {base_url}: {error}", "check that it runs, and --url") from None


def _failure_from_response(status: int, raw: bytes) -> Exception:
    import json

    from veltrix.cli.common.failures import Failure

    try:
        problem = json.loads(raw)
        errors = problem.get("errors", [])
        messages = [
            f"{error['field'].removeprefix('query:').strip('/')}: {error['fault']}" for error in errors
        ]
        messages = messages or [f"{problem['title']}. {problem.get('detail', '')}".strip()]
        remedies = [error["remedy"] for error in errors]
    except (ValueError, KeyError, TypeError, AttributeError):
        return Failure(f"the platform answered {status}", "check --url", ExitCode.NEGATIVE)
    return Failure("; ".join(messages), "; ".join(filter(None, remedies)), ExitCode.NEGATIVE)
