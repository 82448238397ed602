"""Builds `/openapi.json` (OpenAPI 3.1) from the handlers' `Operation` declarations and msgspec body types.

`Operation.answers` holds the declared responses. Standard headers and error responses ("problems") are
derived from the operation's flags. For example, an operation with `awaits_decision` may respond with 202
before its command is decided, and one with `always_served` bypasses rate limits and authentication.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Any, Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.outcomes import Refusal
from veltrix.foundation.schemas.registration_responses import RegistrationOut, Undecided
from veltrix.foundation.web.authorization import AUDIENCE_DESCRIPTIONS, Audience
from veltrix.foundation.web.operations import BodySchema, Operation
from veltrix.foundation.web.problem_codes import STATUS, problem_text
from veltrix.foundation.web.problems import TYPE_PREFIX, ProblemBody
from veltrix.ports.access import Scope
from veltrix.services.registration.openapi_enums import name_constants
from veltrix.services.registration.openapi_examples import ExampleBuilder, file_example, stream_example
from veltrix.services.registration.openapi_schemas import OPERATION_CONDITIONS, merge_patch_schema, schemas_of
from veltrix.services.registration.openapi_tags import TAG_DESCRIPTIONS, tags_of

_PROBLEM_MEDIA_TYPE: Final = "application/problem+json"
_STRING_SCHEMA: Final = {"type": "string"}
_KEY_SCHEMA: Final = {"type": "string", "minLength": 1, "maxLength": 64}
_BINARY_SCHEMA: Final = {"type": "string", "format": "binary"}
_UNDECIDED: Final = BodySchema(Undecided, meaning="The request is recorded, but not decided yet")

_INTRODUCTION: Final = (
    "Registrations for events, decided one by one in order of arrival, and never oversold.\n\nSend an "
    "`Idempotency-Key` with every change. The same key with the same body has no second effect and is "
    "marked `Idempotent-Replayed: true`; with another body it gets `key_reused`. A request waits for its "
    "decision for the time given in `Prefer: wait=N`. After that the response is 202, and `Location` "
    "points to the decision. Errors are problems (RFC 9457) with a `type` that never changes, and a text "
    "in the client's language (`Accept-Language`)."
)

_PATH_PARAMETERS: Final[dict[str, dict[str, Any]]] = {
    "event": {
        "description": "The event's id.",
        "schema": {"type": "string", "pattern": "^evt_[0-9a-f]{32}$"},
    },
    "ref": {
        "description": "A registration's link (`r1…`), that of a single ticket (`s1…`), the order link of "
        "a previous holder (`c1…`), or its id (`reg_…`) with an organizer's key.",
        "schema": {"type": "string", "pattern": "^([rc]1[a-z2-7]{42}|s1[a-z2-7]{48}|reg_[0-9a-f]{32})$"},
    },
    "upload": {
        "description": "The id of an uploaded list.",
        "schema": {"type": "string", "pattern": "^upl_[0-9a-f]{32}$"},
    },
    "invoice": {
        "description": "The invoice's `id`. Its `number` works too, and is unique among all events.",
        "schema": {"type": "integer", "minimum": 0},
    },
    "payment": {
        "description": "The payment's id.",
        "schema": {"type": "string", "pattern": "^pay_[0-9a-f]{32}$"},
    },
    "refund": {"description": "The refund's id.", "schema": _KEY_SCHEMA},
    "category": {"description": "The key of the ticket type.", "schema": _KEY_SCHEMA},
    "code": {"description": "The access code's `id`, not its text.", "schema": _KEY_SCHEMA},
    "question": {"description": "The key of the question.", "schema": _KEY_SCHEMA},
    "file": {
        "description": "The id of a file with refunds.",
        "schema": {"type": "string", "pattern": "^refund-[0-9a-f]{16}$"},
    },
    "order": {
        "description": "The order's id, as in `order` of a registration.",
        "schema": {"type": "string", "pattern": "^ord_[0-9a-f]{32}$"},
    },
    "payout": {
        "description": "The provider's id of a payout.",
        "schema": {"type": "string", "pattern": "^[A-Za-z0-9_.-]{1,64}$"},
    },
    "job": {
        "description": "The job's id.",
        "schema": {"type": "string", "pattern": "^job_[0-9a-f]{32}$"},
    },
    "organizer": {
        "description": "The organizer's name, as used in page URLs.",
        "schema": {"type": "string", "pattern": "^[a-z0-9-]{1,64}$"},
    },
    "series": {
        "description": "The series' id.",
        "schema": {"type": "string", "pattern": "^srs_[0-9a-f]{32}$"},
    },
    "key": {
        "description": "The API key's id.",
        "schema": {"type": "string", "pattern": "^key_[0-9a-f]{32}$"},
    },
    "member": {
        "description": "The member's id.",
        "schema": {"type": "string", "pattern": "^mem_[0-9a-f]{32}$"},
    },
    "follower": {"description": "The follower's id.", "schema": {"type": "string"}},
    "membership_list": {
        "description": "The membership list's id.",
        "schema": {"type": "string", "pattern": "^mls_[0-9a-f]{32}$"},
    },
    "membership": {
        "description": "The membership's id.",
        "schema": {"type": "string", "pattern": "^msp_[0-9a-f]{32}$"},
    },
    "message": {
        "description": "The message's id.",
        "schema": {"type": "string", "pattern": "^msg_[0-9a-f]{32}$"},
    },
    "day": {
        "description": "The key of one of the event's days.",
        "schema": _KEY_SCHEMA,
    },
    "batch": {
        "description": "The key of the batch.",
        "schema": _KEY_SCHEMA,
    },
    "invitation": {
        "description": "The last part of an invitation's link.",
        "schema": {"type": "string", "pattern": "^i1[a-z2-7]{48}$"},
    },
    "invitee": {
        "description": "The invitation's number.",
        "schema": {"type": "integer", "minimum": 1, "maximum": limits.INVITATIONS_PER_EVENT_MAX},
    },
    "offer": {
        "description": "An offer of a ticket.",
        "schema": {"type": "string", "pattern": "^o1[a-z2-7]{55}$"},
    },
    "proof": {
        "description": "The last part of the link in the mail to a new address, or in a combined mail.",
        "schema": {"type": "string", "pattern": "^[A-Za-z0-9_-]{60,800}$"},
    },
    "sale": {
        "description": "The id of the sale's registration.",
        "schema": {"type": "string", "pattern": "^reg_[0-9a-f]{32}$"},
    },
    "door": {
        "description": "The id of a helpers' link (`dlk_…`) or device (`dev_…`).",
        "schema": {"type": "string", "pattern": "^(dlk|dev)_[0-9a-f]{32}$"},
    },
    "draft": {
        "description": "An id of your choice.",
        "schema": {"type": "string", "pattern": "^[0-9a-f]{16,64}$"},
    },
    "endpoint": {
        "description": "The endpoint's id.",
        "schema": {"type": "string", "pattern": "^ep_[0-9a-f]{32}$"},
    },
    "address": {
        "description": "An e-mail address, or its `address` from a list.",
        "schema": {"type": "string", "minLength": 1, "maxLength": 254},
    },
    "kind": {
        "description": "A kind of notice, such as `confirmed` or `reminder`. `listTemplates` lists all.",
        "schema": {"type": "string", "pattern": "^[a-z_]{1,64}$"},
    },
    "locale": {
        "description": "A language tag (BCP 47), such as `en` or `de-CH`.",
        "schema": {"type": "string", "pattern": "^[a-z]{2,8}(-[A-Za-z0-9]{1,8}){0,3}$"},
    },
    "secret": {
        "description": "The id of one of the endpoint's secrets.",
        "schema": {"type": "string", "pattern": "^sgn_[0-9a-f]{32}$"},
    },
    "notice": {
        "description": "The notice's id, which webhooks send as `webhook-id`.",
        "schema": {"type": "string", "pattern": "^ntc_[0-9a-f]{32}$"},
    },
    "token": {
        "description": "The last part of `Location` in a 202 response.",
        "schema": {"type": "string", "pattern": "^d1[a-z2-7]{58}\\.[0-9a-f]{16}$"},
    },
}

_IDEMPOTENCY_KEY_DESCRIPTION: Final = (
    "Makes it safe to repeat this request. Without an API key: a UUID, or at least 22 random characters."
)
_HEADER_PARAMETERS: Final[dict[str, dict[str, Any]]] = {
    "Idempotency-Key": {
        "description": _IDEMPOTENCY_KEY_DESCRIPTION,
        "schema": {
            "type": "string",
            "minLength": 22,
            "maxLength": limits.HEADER_VALUE_MAX_CHARS,
            "pattern": "^[!#-~][!-~]*$",
        },
        "example": "0193f6f2-6c34-7d1f-9d5a-3f6d5f1f0c11",
    },
    "Prefer": {
        "description": f"`wait=N`: wait up to N seconds, at most {limits.WAIT_MAX_S:.0f}; "
        "`respond-async`: do not wait.",
        "schema": {"type": "string"},
        "example": "wait=10",
    },
    "If-Match": {
        "description": "An `ETag`: only change this version.",
        "schema": {"type": "string", "pattern": '^("[0-9]{1,9}"|\\*)$'},
    },
    "Last-Event-ID": {
        "description": "The `id` of the last event that the client received, to resume after it.",
        "schema": {"type": "string"},
    },
    "Accept-Language": {
        "description": "The language of problem texts.",
        "schema": {"type": "string"},
        "example": "en",
    },
    "traceparent": {
        "description": "W3C trace context, which the request joins.",
        "schema": {"type": "string"},
    },
}

_RESPONSE_HEADERS: Final[dict[str, str]] = {
    "X-Trace-Id": "The request's trace id.",
    "Location": "The URL of the result.",
    "Retry-After": "Seconds to wait before trying again.",
    "ETag": "The version of the response's content.",
    "Idempotent-Replayed": "`true`: the request repeats an earlier one, and had no effect.",
    "Idempotency-Key": "The key that the server generated, in quotes, if the request had none.",
    "Ignored-Fields": "The JSON pointers of the read-only fields that were sent with another value.",
    "Preference-Applied": "The preferences that were applied.",
    "WWW-Authenticate": "The authentication that is needed.",
    "Content-Language": "The language of the texts.",
}


class OpenApiBuilder:
    """Builds the OpenAPI document, with `operations` in the given order."""

    def __init__(self, operations: Iterable[Operation], version: str, base_url: str) -> None:
        self._operations = [operation for operation in operations if operation.documented]
        self._version = version
        self._base_url = base_url
        body_types: dict[str, Any] = {}  # by `repr`, to drop duplicates
        for operation in self._operations:
            for body in (*operation.body, *operation.answers.values(), _UNDECIDED):
                if body is None or body.type is None:
                    continue
                alternatives = body.type if isinstance(body.type, tuple) else (body.patch_of or body.type,)
                body_types |= {repr(body_type): body_type for body_type in alternatives}
        types = [*body_types.values(), ProblemBody, RegistrationOut]
        schemas, self._components = schemas_of(types)
        name_constants(self._components)
        self._schemas = dict(zip(map(repr, types), schemas, strict=True))
        self._examples = ExampleBuilder(self._components)
        self._shared_examples: dict[str, dict[str, Any]] = {}

    def build(self) -> dict[str, Any]:
        """The document as a JSON value."""
        paths: dict[str, dict[str, Any]] = defaultdict(dict)
        for operation in self._operations:
            paths[operation.path][operation.method.lower()] = self._operation(operation)
        tags = {tag for operation in self._operations for tag in tags_of(operation)}
        bodies = (body for operation in self._operations for body in operation.body)
        patched_types = {body.patch_of.__name__ for body in bodies if body.patch_of}
        for name in patched_types:
            # Search the JSON for the end of a reference such as "#/components/schemas/EventIn".
            if f'/{name}"'.encode() not in msgspec.json.encode([paths, self._components]):
                del self._components[name]  # nothing refers to this type, only to its patch
        return {
            "openapi": "3.1.0",
            "info": {
                "title": "Veltrix",
                "version": self._version,
                "summary": "Fair event registration that never oversells.",
                "description": _INTRODUCTION,
                "contact": {"name": "The operator of this platform", "url": self._base_url},
                "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"},
            },
            "servers": [{"url": self._base_url}],
            "tags": [
                {"name": tag, "description": text} for tag, text in TAG_DESCRIPTIONS.items() if tag in tags
            ],
            "paths": paths,
            "components": {
                "schemas": self._components,
                "examples": dict(sorted(self._shared_examples.items())),
                "securitySchemes": {
                    "organizer": {
                        "type": "http",
                        "scheme": "bearer",
                        "bearerFormat": "vk_…",
                        "description": "An organizer's API key. Scopes: "
                        + ", ".join(f"`{scope}`" for scope in Scope),
                    }
                },
            },
        }

    def _operation(self, operation: Operation) -> dict[str, Any]:
        entry: dict[str, Any] = {
            "operationId": operation.name,
            "summary": operation.summary,
            "tags": tags_of(operation),
            "parameters": [*self._parameters(operation)],
            "responses": self._responses(operation),
        }
        paragraphs = [operation.description] if operation.description else []
        paragraphs.append(_access_sentence(operation))
        entry["description"] = "\n\n".join(paragraphs)
        key_security: list[dict[str, list[str]]] = [] if operation.scope is None else [{"organizer": []}]
        entry["security"] = key_security if operation.needs_key or not key_security else [{}, *key_security]
        if operation.body:
            entry["requestBody"] = {
                "required": operation.body_required,
                "content": {
                    body.media_type: self._request_content(operation, body) for body in operation.body
                },
            }
        return entry

    def _request_content(self, operation: Operation, body: BodySchema) -> dict[str, Any]:
        if body.type is None:
            return (
                {"schema": _BINARY_SCHEMA}
                if body.example is None
                else {"schema": _STRING_SCHEMA, "example": body.example}
            )
        if body.patch_of is not None:
            schema = merge_patch_schema(body.patch_of.__name__, self._components)
        else:
            schema = self._schemas[repr(body.type)] | OPERATION_CONDITIONS.get(operation.name, {})
        return {"schema": schema, "example": body.example}

    @staticmethod
    def _parameters(operation: Operation) -> Iterable[dict[str, Any]]:
        for name in re.findall(r"{(\w+)}", operation.path):
            yield {"name": name, "in": "path", "required": True, **_PATH_PARAMETERS[name]}
        for param in operation.query:
            yield {
                "name": param.name,
                "in": "query",
                "description": param.meaning,
                "schema": dict(param.schema),
            } | ({"required": True} if param.required else {})
        header_applies = {
            "Idempotency-Key": operation.accepts_idempotency_key,
            "Prefer": operation.awaits_decision,
            "If-Match": operation.if_match,
            "Last-Event-ID": operation.streams,
            "Accept-Language": not operation.always_served,
            "traceparent": not operation.always_served,
        }
        for name, applies in header_applies.items():
            if applies:
                parameter = {"name": name, "in": "header", **_HEADER_PARAMETERS[name]}
                if name == "Idempotency-Key" and operation.needs_key:
                    parameter["schema"] = parameter["schema"] | {"minLength": 1}
                yield parameter

    def _responses(self, operation: Operation) -> dict[str, Any]:
        responses: dict[str, Any] = {}
        bodies = {**operation.answers, 202: _UNDECIDED} if operation.awaits_decision else operation.answers
        for status, body in bodies.items():
            response: dict[str, Any] = {
                "description": (body.meaning if body is not None else "") or "No content",
                "headers": _success_headers(operation, status),
            }
            if body is not None:
                response["content"] = self._response_content(body) | _file_contents(body.other_media_types)
            responses[str(status)] = response
        if operation.always_served:
            responses["400"] = {
                "description": "Not a valid HTTP request",
                "content": {"text/plain": {"schema": _STRING_SCHEMA}},
            }
        by_status: dict[int, list[str]] = defaultdict(list)
        for code in problem_codes(operation):
            by_status[STATUS[code]].append(code)
            if code == "version_conflict":  # 412 with If-Match, and 409 without
                by_status[409].append(code)
        for status, codes in sorted(by_status.items()):
            responses.setdefault(str(status), self._problem_response(status, codes))
        return responses

    def _response_content(self, body: BodySchema) -> dict[str, Any]:
        if body.type is None or body.media_type in ("text/event-stream", "application/x-ndjson"):
            schema: dict[str, Any] = dict(_STRING_SCHEMA)
            if body.type is not None:  # the type of each line, or of each event's data
                schema["contentMediaType"] = "application/json"
                schema["contentSchema"] = self._schemas[repr(body.type)]
            example = file_example(body.media_type)
            if body.type is not None:
                value = self._examples.of(self._schemas[repr(body.type)])
                example = {"example": stream_example(body.media_type, value)}
            return {body.media_type: {"schema": schema} | example}
        one_of = body.type if isinstance(body.type, tuple) else (body.type,)
        schemas = [self._schemas[repr(body_type)] for body_type in one_of]
        schema = {"anyOf": schemas} if isinstance(body.type, tuple) else schemas[0]
        return {body.media_type: {"schema": schema, "examples": dict(map(self._shared_example, schemas))}}

    def _shared_example(self, schema: dict[str, Any]) -> tuple[str, dict[str, str]]:
        """Add a response's example to the shared components, and return its name and a reference to it."""
        name = schema["$ref"].rpartition("/")[2]
        self._shared_examples[name] = {"value": self._examples.of(schema)}
        return name, {"$ref": f"#/components/examples/{name}"}

    def _problem_response(self, status: int, codes: list[str]) -> dict[str, Any]:
        header_names = ["X-Trace-Id", "Content-Language"]
        header_names += ["Retry-After"] if status in (429, 503) else []
        header_names += ["WWW-Authenticate"] if status in (401, 403) else []
        return {
            "description": "\n".join(
                f"- `{code}`: {problem_text(code, 'en').title}" for code in sorted(set(codes))
            ),
            "headers": _headers(header_names, required=("X-Trace-Id",)),
            "content": {
                _PROBLEM_MEDIA_TYPE: {
                    "schema": self._schemas[repr(ProblemBody)],
                    "examples": {
                        code: {"value": _problem_example(code, status)} for code in sorted(set(codes))
                    },
                }
            },
        }


def _file_contents(media_types: Iterable[str]) -> dict[str, Any]:
    return {
        media_type: {"schema": _STRING_SCHEMA if media_type.startswith("text/") else _BINARY_SCHEMA}
        | file_example(media_type)
        for media_type in media_types
    }


def _access_sentence(operation: Operation) -> str:
    """Who may call an operation, in a sentence."""
    required_key = f"a key with the scope `{operation.scope}`"
    if not operation.open_to:
        return f"Needs {required_key}."
    audiences = [
        description
        for audience, description in AUDIENCE_DESCRIPTIONS.items()
        if audience in operation.open_to
    ]
    if operation.scope is None:
        return f"Open to {' and '.join(audiences)}."
    if Audience.EVERYBODY in operation.open_to:
        return f"Open to everybody. Organizers with {required_key} may see or do more."
    return f"Open to {', '.join(audiences)}, and organizers with {required_key}."


def problem_codes(operation: Operation) -> list[str]:
    """The codes of all problems that an operation may return."""
    codes = [str(code) for code in operation.problems]
    if operation.always_served:
        return codes
    codes += ["too_many_requests", "internal", "stopping", "unavailable", "invalid_query"]
    if operation.accepts_idempotency_key or operation.if_match:
        codes.append("invalid_header")
    if operation.accepts_idempotency_key:
        codes += ["key_reused", "outcome_unknown", "overloaded"]
    elif operation.body:
        codes += ["outcome_unknown", "overloaded"]
    if operation.accepts_idempotency_key and not operation.needs_key:
        codes.append("weak_key")
    if operation.if_match:
        codes += ["precondition_failed", Refusal.VERSION_CONFLICT.value]
    if operation.needs_key:
        codes += ["unauthorized", "forbidden", "access_suspended"]
    elif operation.scope is not None:
        codes += ["unauthorized", "access_suspended"]
    if operation.open_to is Audience.CONTACT:
        codes.append(Refusal.ORGANIZER_MUST_CHANGE)
    if operation.method in ("POST", "PATCH", "PUT"):
        codes += [
            "body_too_large",
            "unsupported_media_type",
            "malformed_json",
            "invalid_body",
            "request_timeout",
        ]
    if operation.streams:
        codes.append("too_many_streams")
    return list(dict.fromkeys(codes))


def _problem_example(code: str, status: int) -> Mapping[str, Any]:
    text = problem_text(code, "en")
    params = {
        "scope": "write",
        "most": limits.WEBHOOK_SECRETS_MAX
        if code == "too_many_secrets"
        else limits.ENDPOINTS_PER_ORGANIZER_MAX,
        "most_bytes": limits.BODY_MAX_BYTES,
        "types": "application/json",
        "why": "more_permissions_required",
    }
    return {
        "type": TYPE_PREFIX + code,
        "title": text.title,
        "status": status,
        "detail": text.detail.format_map(params),
    }


def _success_headers(operation: Operation, status: int) -> dict[str, Any]:
    header_applies = {
        "X-Trace-Id": True,
        "Location": status in (201, 202),
        "Retry-After": status == 202,
        "ETag": operation.etag and status in (200, 201),
        "Idempotent-Replayed": operation.accepts_idempotency_key and status != 202,
        "Idempotency-Key": operation.accepts_idempotency_key and not operation.returns_key_in_body,
        "Preference-Applied": operation.awaits_decision,
        # With `accepts`, clients may send a response back as the body, with its read-only fields.
        "Ignored-Fields": operation.accepts and operation.body,
    }
    names = [name for name, applies in header_applies.items() if applies]
    return _headers(names, required=("X-Trace-Id", "Location"))


def _headers(names: Iterable[str], required: Iterable[str] = ()) -> dict[str, Any]:
    return {
        name: {
            "description": _RESPONSE_HEADERS[name],
            "required": name in set(required),
            "schema": _STRING_SCHEMA,
        }
        for name in names
    }
