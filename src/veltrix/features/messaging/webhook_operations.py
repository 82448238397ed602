"""API operations on an organizer's webhook endpoints and their signing secrets.

`EndpointService` has the logic.

A client may repeat a request with the same Idempotency-Key. The operation's `replay` function then runs
instead of its handler, and finds in `request.result` what the handler saved there the first time. For
example, `rotate` saves the request's id, from which `_replay_rotation` finds the same secret again.
"""

from __future__ import annotations

from typing import Final

import msgspec

from veltrix.domain.identifiers import command_id
from veltrix.features.messaging.webhook_endpoints import (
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
from veltrix.foundation.commands.submitter import CommandSubmitter, RequestIdentity, fingerprint_content
from veltrix.foundation.records.creators import Creators
from veltrix.foundation.web.headers import REPLAYED
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import WEBHOOKS, Operation
from veltrix.foundation.web.requests import Created, HttpRequest, JsonResponse, json_response
from veltrix.foundation.web.signatures import NoBody
from veltrix.ports.access import Scope
from veltrix.ports.notification.admin_actions import AdminActionKind
from veltrix.ports.notification.settings import Endpoint
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock, Entropy

_CREATE_ROUTE: Final = "POST /v1/endpoints"
_ROTATE_ROUTE: Final = "POST /v1/endpoints/{endpoint}/secrets"
_EXAMPLE: Final = {
    "url": "https://crm.example.org/hooks/veltrix",
    "kinds": ["registration.confirmed", "registration.cancelled"],
}


def action_response(accepted: Ordered, request: HttpRequest) -> Ordered:
    """Save the acknowledgement of a queued action, such as a ping, for `replay_action`, and return it.

    `accepted.order` is the action's number, not a ticket order. `accepted.notice` is the id of a ping's
    webhook.
    """
    request.result = f"{accepted.order} {accepted.notice or ''}"
    return accepted


async def replay_action(request: HttpRequest) -> Ordered:
    """Rebuild the response saved by `action_response` when a request repeats its Idempotency-Key."""
    action_number, _, notice_id = request.result.partition(" ")
    return Ordered(int(action_number), notice=notice_id or msgspec.UNSET)


def _admin_operation(name: str, summary: str) -> Operation:
    """Declare an operation that only queues an action on an endpoint for the notification service."""
    return Operation(
        "POST",
        f"/v1/endpoints/{{endpoint}}/{name}",
        f"{name}Endpoint",
        summary,
        WEBHOOKS,
        "Takes effect within seconds.",
        scope=Scope.WRITE,
        replay=replay_action,
        returns="The request was accepted",
        problems=("unknown_endpoint",),
    )


class WebhookOperations:
    def __init__(
        self,
        clock: Clock,
        entropy: Entropy,
        links: Links,
        submitter: CommandSubmitter,
        notification_ports: NotificationPorts,
        creators: Creators,
    ) -> None:
        self._creators = creators
        self._links = links
        self._submitter = submitter
        self._notification_ports = notification_ports
        self._service = EndpointService(notification_ports, clock, entropy)

    @Operation(
        "POST",
        "/v1/endpoints",
        "createEndpoint",
        "Create an endpoint",
        WEBHOOKS,
        "Facts are posted to its URL, signed as in Standard Webhooks. Repeating the request with the "
        "same Idempotency-Key returns the secret again.",
        scope=Scope.WRITE,
        replay="_replay_creation",
        example=_EXAMPLE,
        returns="The endpoint with its secret, which is shown only once",
        problems=("too_many_endpoints", "too_many_secrets"),
    )
    async def create(self, request: HttpRequest, organizer: str, body: EndpointIn) -> Created[EndpointMade]:
        request_identity = self._submitter.request_identity(request, _CREATE_ROUTE)
        idempotency_id = request_id(organizer, request_identity)
        body_hash = self._links.fingerprint(fingerprint_content((_CREATE_ROUTE,), body))
        created = await self._service.create(organizer, idempotency_id, body_hash, body)
        await self._creators.add(request.organizer_key, created.endpoint.id)
        request.result = created.endpoint.id
        return await self._response_with_secret(created)

    async def _replay_creation(
        self, request: HttpRequest, organizer: str, body: EndpointIn
    ) -> JsonResponse[EndpointMade]:
        await self._service.find(organizer, request.result)  # raises if the endpoint was deleted
        return await self.create(request, organizer, body)  # finds the existing endpoint and its secret

    @Operation(
        "GET",
        "/v1/endpoints",
        "listEndpoints",
        "List your endpoints",
        WEBHOOKS,
        scope=Scope.READ,
        returns="The complete list",
    )
    async def list_endpoints(self, organizer: str) -> EndpointPage:
        endpoints = await self._notification_ports.notification_settings.endpoints(organizer)
        return EndpointPage(await self._responses(endpoints))

    @Operation(
        "GET",
        "/v1/endpoints/{endpoint}",
        "getEndpoint",
        "Read an endpoint",
        WEBHOOKS,
        scope=Scope.READ,
        returns="The endpoint",
        problems=("unknown_endpoint",),
    )
    async def read(self, request: HttpRequest) -> EndpointOut:
        return await self._response(await self._load(request))

    @Operation(
        "PATCH",
        "/v1/endpoints/{endpoint}",
        "changeEndpoint",
        "Change an endpoint",
        WEBHOOKS,
        "Omitted fields stay as they are.",
        scope=Scope.WRITE,
        returns="The endpoint",
        accepts=EndpointOut,
        example={"description": "The CRM", "on_unknown": "hold"},
        problems=("unknown_endpoint",),
    )
    async def change(self, request: HttpRequest, body: EndpointChange) -> EndpointOut:
        return await self._response(await self._service.change(await self._load(request), body))

    @Operation(
        "DELETE",
        "/v1/endpoints/{endpoint}",
        "removeEndpoint",
        "Delete an endpoint",
        WEBHOOKS,
        "Pending notices to it are not sent.",
        scope=Scope.WRITE,
        problems=("unknown_endpoint",),
    )
    async def remove(self, request: HttpRequest) -> None:
        """Remove an endpoint with its secrets. Unsent notices to it are dropped."""
        endpoint = await self._load(request)
        await self._notification_ports.notification_settings.remove_endpoint(endpoint.id)
        await self._creators.remove(endpoint.organizer, endpoint.id)

    @Operation(
        "POST",
        "/v1/endpoints/{endpoint}/secrets",
        "rotateSecret",
        "Rotate the secret",
        WEBHOOKS,
        "Until the overlap ends, webhooks are signed with the old secrets and the new one.",
        scope=Scope.WRITE,
        replay="_replay_rotation",
        example={"overlap_s": 86_400},
        body_required=False,
        returns="The endpoint with its secret, which is shown only once",
        problems=("unknown_endpoint", "too_many_secrets"),
    )
    async def rotate(self, request: HttpRequest, body: RotateBody) -> Created[EndpointMade]:
        endpoint = await self._load(request)
        request_identity = self._submitter.request_identity(request, f"{_ROTATE_ROUTE} {endpoint.id}")
        request.result = request_id(endpoint.organizer, request_identity)
        return await self._response_with_secret(await self._service.rotate(endpoint, request.result, body))

    async def _replay_rotation(self, request: HttpRequest) -> JsonResponse[EndpointMade]:
        return await self._response_with_secret(
            await self._service.replay_rotation(await self._load(request), request.result)
        )

    @Operation(
        "DELETE",
        "/v1/endpoints/{endpoint}/secrets/{secret}",
        "endSecret",
        "Revoke a secret",
        WEBHOOKS,
        scope=Scope.WRITE,
        replay="read",
        returns="The endpoint",
        problems=("unknown_endpoint", "unknown_secret", "last_secret"),
    )
    async def end_secret(self, request: HttpRequest, secret_id: str) -> EndpointOut:
        endpoint = await self._load(request)
        await self._service.end_secret(endpoint, secret_id)
        return await self._response(endpoint)

    @_admin_operation("ping", "Send a test webhook")
    async def ping(self, request: HttpRequest, _body: NoBody) -> Ordered:
        return await self._queue_action(request, AdminActionKind.PING)

    @_admin_operation("enable", "Re-enable a disabled or paused endpoint")
    async def enable(self, request: HttpRequest, _body: NoBody) -> Ordered:
        return await self._queue_action(request, AdminActionKind.ENABLE)

    async def _queue_action(self, request: HttpRequest, kind: AdminActionKind) -> Ordered:
        endpoint = await self._load(request)
        request_identity = self._submitter.request_identity(
            request, f"POST /v1/endpoints/{endpoint.id}/{kind}"
        )
        accepted = await self._service.queue_action(
            endpoint, kind, request.organizer_key.id, request_id(endpoint.organizer, request_identity)
        )
        return action_response(accepted, request)

    async def _load(self, request: HttpRequest) -> Endpoint:
        return await self._service.find(request.organizer_key.organizer, request.params["endpoint"])

    async def _response(self, endpoint: Endpoint) -> EndpointOut:
        (response,) = await self._responses([endpoint])
        return response

    async def _responses(self, endpoints: list[Endpoint]) -> list[EndpointOut]:
        responses = await self._service.responses(endpoints)
        for endpoint, response in zip(endpoints, responses, strict=True):
            response.created_by = await self._creators.find(endpoint.organizer, endpoint.id)
        return responses

    async def _response_with_secret(self, created: EndpointWithSecret) -> JsonResponse[EndpointMade]:
        body = EndpointMade(await self._response(created.endpoint), created.secret)
        headers = [(b"location", f"/v1/endpoints/{created.endpoint.id}".encode())]
        if created.replayed:
            headers.append(REPLAYED)
        return json_response(body, 201, headers)


def request_id(organizer: str, request: RequestIdentity) -> str:
    """A deterministic id for a request: a repetition with the same Idempotency-Key gets the same id."""
    return command_id((organizer, request.route, "", request.credential, request.key))
