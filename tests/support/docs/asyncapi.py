"""Generates the AsyncAPI document of the webhooks from their payload types."""

from __future__ import annotations

from typing import Any

from tests.support.docs.meanings import meanings_of
from tests.support.docs.reference import public_facts
from veltrix.formats.encoding.change_webhooks import CHANGE_KINDS, ChangeEvent, ChangeKind
from veltrix.formats.encoding.public_facts import MEDIA_TYPE, PING, CloudEvent, Ping
from veltrix.formats.encoding.wire import FACT_VERSION
from veltrix.services.registration.openapi_schemas import schemas_of

_INTRODUCTION = """\
Veltrix posts these messages to the endpoints of organizers, signed by Standard Webhooks 1.0.
docs/api/webhooks.md says how to verify and acknowledge them.
"""
_HEADERS: dict[str, Any] = {
    "type": "object",
    "required": ["webhook-id", "webhook-timestamp", "webhook-signature"],
    "properties": {
        "webhook-id": {
            "type": "string",
            "pattern": "^ntc_[0-9a-f]{32}$",
            "description": "The same in every attempt.",
        },
        "webhook-timestamp": {
            "type": "string",
            "pattern": "^[0-9]+$",
            "description": "The time of this attempt, in seconds.",
        },
        "webhook-signature": {
            "type": "string",
            "pattern": "^(v1a?|v2a),[A-Za-z0-9+/=]+( (v1a?|v2a),[A-Za-z0-9+/=]+)*$",
            "description": "One for each valid secret, separated by spaces.",
        },
        "traceparent": {
            "type": "string",
            "description": "W3C trace context of the request that led to the fact.",
        },
    },
}


def types() -> dict[str, str]:
    """Map each webhook type to a summary: its enum member's docstring up to the first semicolon."""
    summaries = {
        f"veltrix.{kind}.v{FACT_VERSION}": meaning.partition(";")[0].rstrip(".") + "."
        for kind, meaning in (public_facts() | meanings_of(ChangeKind)).items()
    }
    return summaries | {PING: "An organizer requested a test."}


def document() -> dict[str, Any]:
    (fact, change, ping), schemas = schemas_of([CloudEvent, ChangeEvent, Ping])
    meanings = types()
    types_by_kind = {name.removeprefix("veltrix.").rpartition(".")[0]: name for name in meanings}
    return {
        "asyncapi": "3.0.0",
        "info": {
            "title": "Veltrix webhooks",
            "version": str(FACT_VERSION),
            "description": _INTRODUCTION,
            "license": {"name": "Apache-2.0"},
        },
        "defaultContentType": MEDIA_TYPE,
        "channels": {
            "endpoint": {
                "address": None,
                "description": "The URL that the organizer set for the endpoint.",
                "messages": {kind: {"$ref": f"#/components/messages/{kind}"} for kind in types_by_kind},
            }
        },
        "operations": {
            "post": {
                "action": "send",
                "channel": {"$ref": "#/channels/endpoint"},
                "summary": "Veltrix posts a webhook; a 2xx response acknowledges it.",
                "bindings": {"http": {"method": "POST", "bindingVersion": "0.3.0"}},
            }
        },
        "components": {
            "messages": {
                kind: {
                    "name": name,
                    "summary": meanings[name],
                    "contentType": MEDIA_TYPE,
                    "headers": {"$ref": "#/components/schemas/Headers"},
                    "payload": {
                        "allOf": [
                            ping if name == PING else change if kind in CHANGE_KINDS else fact,
                            {"properties": {"type": {"const": name}}},
                        ]
                    },
                }
                for kind, name in types_by_kind.items()
            },
            "schemas": {"Headers": _HEADERS, **dict(sorted(schemas.items()))},
        },
    }
