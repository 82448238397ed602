"""A simulated browser holds one socket at most, because a crowd fills the limit on open files."""

import asyncio
import os

import pytest
import uvloop
from starlette.responses import Response

from tests.support.serving import served_app
from veltrix.lab.browsers.browser import Browser, Site, Step
from veltrix.lab.browsers.connection import Network
from veltrix.lab.load.client import Target


async def endless_stream(scope, receive, send):
    headers = [(b"content-type", b"text/event-stream")]
    await send({"type": "http.response.start", "status": 200, "headers": headers})
    while (await receive())["type"] != "http.disconnect":
        pass


class SocketCheckingNetwork(Network):
    """Fails if the previous socket is still open when the next connection begins."""

    descriptor = None

    async def connect(self, person, attempt):
        if self.descriptor is not None:
            with pytest.raises(OSError, match="Bad file descriptor"):
                os.fstat(self.descriptor)
        connection = await super().connect(person, attempt)
        self.descriptor = connection._transport.get_extra_info("socket").fileno()
        return connection


@pytest.mark.parametrize(
    "loop_factory", [asyncio.new_event_loop, uvloop.new_event_loop], ids=["asyncio", "uvloop"]
)
@pytest.mark.parametrize(
    "app", [endless_stream, Response(headers={"Connection": "close"})], ids=["stream", "no keep-alive"]
)
def test_browser_releases_its_socket_before_it_connects_again(app, loop_factory):
    async def request_twice():
        async with served_app(app) as url:
            network = SocketCheckingNetwork([Target.of(url)], timeout_s=60)
            browser = Browser(Site(network, "localhost", frozenset()), 0, "en", log=None)
            try:
                await browser.listen(Step.LINE, "/")
                await browser.fetch(Step.OWN_PAGE, "/")
            finally:
                browser.close()
        return network.opened

    with asyncio.Runner(loop_factory=loop_factory) as runner:
        assert runner.run(request_twice()) == 2
