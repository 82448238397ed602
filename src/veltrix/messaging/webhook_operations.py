"""HTTP handlers for webhook endpoints and their secrets."""

from __future__ import annotations

from typing import Final

import msgspec

from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter, Request, content_of
from veltrix.domain.identifiers import command_id
from veltrix.messaging.webhook_endpoints import (
    EndpointChange,
    EndpointIn,
    EndpointMade,
    EndpointOut,
    EndpointPage,
    EndpointService,
    EndpointWithSecret,
    Ordered,
    RotateBody,
)
from veltrix.ports.access import Scope
from veltrix.ports.notification.admin_actions import AdminActionKind
from veltrix.ports.notification.settings import Endpoint
from veltrix.ports.registration import NotificationPorts, Ports
from veltrix.web.links import Links
from veltrix.web.operations import WEBHOOKS, Operation, Shape
from veltrix.web.requests import Answer, Call, json_answer

_CREATE: Final = "POST /v1/endpoints"
_ROTATE: Final = "POST /v1/endpoints/{endpoint}/secrets"
_REPLAYED: Final = (b"idempotent-replayed", b"true")
_create = msgspec.json.Decoder(EndpointIn)
_change = msgspec.json.Decoder(EndpointChange)
_rotate = msgspec.json.Decoder(RotateBody)
_EXAMPLE: Final = {
    "url": "https://crm.example.org/hooks/veltrix",
    "kinds": ["registration.confirmed", "registration.cancelled"],
}
_SHOWN: Final = {200: Shape(EndpointOut, meaning="The endpoint")}
_MADE: Final = Shape(EndpointMade, meaning="The endpoint with its secret, which is shown only once")


def _admin_operation(name: str, summary: str) -> Operation:
    return Operation(
        "POST",
        f"/v1/endpoints/{{endpoint}}/{name}",
        f"{name}Endpoint",
        summary,
        WEBHOOKS,
        "Takes effect within seconds.",
        scope=Scope.WRITE,
        keyed=True,
        answers={200: Shape(Ordered, meaning="The request was accepted")},
        problems=("unknown_endpoint",),
    )


class Webhooks:
    """Handlers of endpoints."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        submitter: CommandSubmitter,
        notification_ports: NotificationPorts,
    ) -> None:
        self._settings = settings
        self._links = links
        self._submitter = submitter
        self._notification_ports = notification_ports
        self._service = EndpointService(notification_ports, ports.clock, ports.entropy)

    @Operation(
        "POST",
        "/v1/endpoints",
        "createEndpoint",
        "Create an endpoint",
        WEBHOOKS,
        "Facts are posted to its URL, signed as in Standard Webhooks. Repeating the request with the "
        "same Idempotency-Key returns the secret again.",
        scope=Scope.WRITE,
        keyed=True,
        body=(Shape(EndpointIn, example=_EXAMPLE),),
        answers={201: _MADE},
        problems=("too_many_endpoints", "too_many_secrets"),
    )
    async def create(self, call: Call) -> Answer:
        """Create an endpoint with its first secret."""
        body = await call.json(_create, self._settings.current.body_max_bytes)
        organizer = call.organizer_key.organizer
        request = self._submitter.request(call, _CREATE)
        asked = request_id(organizer, request)
        fingerprint = self._links.fingerprint(content_of((_CREATE,), body))
        return await self._made(await self._service.create(organizer, asked, fingerprint, body), request)

    @Operation(
        "GET",
        "/v1/endpoints",
        "listEndpoints",
        "List your endpoints",
        WEBHOOKS,
        scope=Scope.READ,
        answers={200: Shape(EndpointPage, meaning="All of them")},
    )
    async def listed(self, call: Call) -> Answer:
        """All endpoints of the organizer."""
        call.query()
        endpoints = await self._notification_ports.notification_settings.endpoints(
            call.organizer_key.organizer
        )
        return json_answer(EndpointPage(await self._service.responses(endpoints)))

    @Operation(
        "GET",
        "/v1/endpoints/{endpoint}",
        "getEndpoint",
        "Read an endpoint",
        WEBHOOKS,
        scope=Scope.READ,
        answers=_SHOWN,
        problems=("unknown_endpoint",),
    )
    async def read(self, call: Call) -> Answer:
        """One endpoint."""
        call.query()
        return await self._shown(await self._owned(call))

    @Operation(
        "PATCH",
        "/v1/endpoints/{endpoint}",
        "changeEndpoint",
        "Change an endpoint",
        WEBHOOKS,
        "Omitted fields stay as they are.",
        scope=Scope.WRITE,
        answers=_SHOWN,
        body=(Shape(EndpointChange, example={"description": "The CRM", "on_unknown": "hold"}),),
        problems=("unknown_endpoint",),
    )
    async def change(self, call: Call) -> Answer:
        """Change an endpoint; omitted fields stay."""
        body = await call.json(_change, self._settings.current.body_max_bytes)
        return await self._shown(await self._service.change(await self._owned(call), body))

    @Operation(
        "DELETE",
        "/v1/endpoints/{endpoint}",
        "removeEndpoint",
        "Delete an endpoint",
        WEBHOOKS,
        "Pending notices to it are not sent.",
        scope=Scope.WRITE,
        answers={204: None},
        problems=("unknown_endpoint",),
    )
    async def remove(self, call: Call) -> Answer:
        """Remove an endpoint with its secrets. Unsent notices to it are dropped."""
        call.query()
        endpoint = await self._owned(call)
        await self._notification_ports.notification_settings.remove_endpoint(endpoint.id)
        return Answer(204)

    @Operation(
        "POST",
        "/v1/endpoints/{endpoint}/secrets",
        "rotateSecret",
        "Rotate the secret",
        WEBHOOKS,
        "Until the overlap ends, webhooks are signed with the old secrets and the new one.",
        scope=Scope.WRITE,
        keyed=True,
        body=(Shape(RotateBody, example={"overlap_s": 86_400}),),
        body_required=False,
        answers={201: _MADE},
        problems=("unknown_endpoint", "too_many_secrets"),
    )
    async def rotate(self, call: Call) -> Answer:
        """Create a new secret; the old ones stay valid for an overlap."""
        body = await call.json(_rotate, self._settings.current.body_max_bytes, b"{}")
        endpoint = await self._owned(call)
        request = self._submitter.request(call, f"{_ROTATE} {endpoint.id}")
        return await self._made(
            await self._service.rotate(endpoint, request_id(endpoint.organizer, request), body), request
        )

    @Operation(
        "DELETE",
        "/v1/endpoints/{endpoint}/secrets/{secret}",
        "endSecret",
        "Revoke a secret",
        WEBHOOKS,
        scope=Scope.WRITE,
        answers=_SHOWN,
        problems=("unknown_endpoint", "unknown_secret", "last_secret"),
    )
    async def end_secret(self, call: Call) -> Answer:
        """End a secret immediately."""
        call.query()
        endpoint = await self._owned(call)
        await self._service.end_secret(endpoint, call.params["secret"])
        return await self._shown(endpoint)

    @_admin_operation("ping", "Send a test webhook")
    async def ping(self, call: Call) -> Answer:
        """Send a test notice."""
        return await self._give_action(call, AdminActionKind.PING)

    @_admin_operation("enable", "Re-enable a disabled or paused endpoint")
    async def enable(self, call: Call) -> Answer:
        """Re-enable a disabled or paused endpoint."""
        return await self._give_action(call, AdminActionKind.ENABLE)

    async def _give_action(self, call: Call, kind: AdminActionKind) -> Answer:
        await without_body(self._settings, call)
        endpoint = await self._owned(call)
        request = self._submitter.request(call, f"POST /v1/endpoints/{endpoint.id}/{kind}")
        answer = await self._service.request(
            endpoint, kind, call.organizer_key.id, request_id(endpoint.organizer, request)
        )
        return action_response(answer, request)

    async def _owned(self, call: Call) -> Endpoint:
        return await self._service.owned(call.organizer_key.organizer, call.params["endpoint"])

    async def _shown(self, endpoint: Endpoint) -> Answer:
        return json_answer((await self._service.responses([endpoint]))[0])

    async def _made(self, made: EndpointWithSecret, request: Request) -> Answer:
        body = EndpointMade((await self._service.responses([made.endpoint]))[0], made.secret)
        if request.made_key:
            body.idempotency_key = request.key
        headers = [(b"location", f"/v1/endpoints/{made.endpoint.id}".encode())]
        return json_answer(body, 201, headers + [_REPLAYED] * made.replayed)


def request_id(organizer: str, request: Request) -> str:
    """The id of a request; repetitions have the same."""
    return command_id((organizer, request.route, "", request.credential, request.key))


def action_response(answer: Ordered, request: Request) -> Answer:
    """The response to an accepted admin action."""
    if request.made_key:
        answer.idempotency_key = request.key
    return json_answer(answer)


async def without_body(settings: LiveSettings, call: Call) -> None:
    """Read the body of a request that needs none. If there is one, it must be JSON."""
    call.query()
    await call.no_body(settings.current.body_max_bytes)
