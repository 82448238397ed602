"""Lets an in-process HTTP client read the first event of a Server-Sent Events stream."""

from contextlib import suppress
from typing import Any


class _StreamEnded(BaseException):
    """Aborts a stream's handler. Like a cancellation, it bypasses the application's error handling."""


class FirstEventOnly:
    """An ASGI wrapper that ends streams after one event, because `ASGITransport` awaits the whole
    response.
    """

    def __init__(self, app: Any) -> None:
        self._app = app
        self.paths = app.paths

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        is_stream = False

        async def send_until_first_event(message: dict[str, Any]) -> None:
            nonlocal is_stream
            if message["type"] == "http.response.start":
                is_stream = b"text/event-stream" in dict(message["headers"]).get(b"content-type", b"")
            elif is_stream and b"data:" in message.get("body", b""):
                await send(message | {"more_body": False})
                raise _StreamEnded
            await send(message)

        with suppress(_StreamEnded):
            await self._app(scope, receive, send_until_first_event)
