"""What a platform talks to: a receiver of webhooks, and a provider of identities."""

from __future__ import annotations

from contextlib import asynccontextmanager

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from tests.support.console.identity_provider import CLIENT, SECRET, Provider
from tests.support.serving import served_app

SETTINGS = """
[notification]
sender = "Autumn Tickets <tickets@example.org>"
reply_to = "office@example.org"
bounces = "bounces@example.org"
[webhooks]
allow_networks = ["127.0.0.0/8"]
[openid]
issuer = "{url}"
client_id = "{client}"
password = "{secret}"
name = "Example ID"
"""


class Outside(Provider):
    """Takes webhooks at /hooks, wants none at /gone, and has accounts."""

    def __init__(self) -> None:
        super().__init__()
        for path, status in {"/hooks": 204, "/gone": 410, "/broken": 500}.items():
            self.app.router.routes.append(Route(path, _always(status), methods=["POST"]))

    @property
    def settings(self) -> str:
        """What a platform's configuration says about it."""
        return SETTINGS.format(url=self.url, client=CLIENT, secret=SECRET)


def _always(status: int):
    async def answer(_: Request) -> Response:
        return Response(status_code=status)

    return answer


@asynccontextmanager
async def outside():
    """It answers on this machine."""
    made = Outside()
    async with served_app(made.app) as url:
        made.url = url
        yield made
