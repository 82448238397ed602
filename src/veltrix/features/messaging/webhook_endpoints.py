"""Organizers' webhook endpoints and their signing secrets, for the API and the command line.

An organizer registers a URL to which facts are posted, and gets a key to verify their signatures. Rotating
adds a new secret, while the old one keeps signing for a day by default, so that the receiver has time to
switch.

Secrets have the Standard Webhooks format. In scheme `v1`, both sides share a key (`whsec_…`). In `v1a` and
`v2a`, the server keeps an Ed25519 key pair (`whsk_…`), and the receiver gets the public key (`whpk_…`).

Ids are derived from the request, so that a repeated request finds what the first one created.
"""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Annotated, Any, Final

import msgspec
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.circuit_breakers import Target, TargetState
from veltrix.domain.identifiers import ENDPOINT, SIGNING, is_id
from veltrix.domain.values import replace
from veltrix.formats.encoding.change_webhooks import CHANGE_KINDS, ChangeKind
from veltrix.formats.encoding.encryption import NONCE_BYTES, DecryptionError, decrypt_secret, encrypt_secret
from veltrix.formats.encoding.public_facts import PUBLIC_KINDS
from veltrix.formats.formatting.sanitizing import sanitize_line
from veltrix.foundation.schemas.registration_requests import check_line
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.ports.errors import Rejected
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind, ping_id
from veltrix.ports.notification.channel import UrlRejectionReason
from veltrix.ports.notification.settings import Endpoint, OnUnknown, Scheme, SigningSecret, WebhookFormat
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock, Entropy

RATE_MAX_PER_S: Final = 10_000
KNOWN_KINDS: Final = (*sorted(kind.value for kind in PUBLIC_KINDS), *sorted(CHANGE_KINDS))

Address = Annotated[
    str,
    Meta(
        min_length=1,
        max_length=limits.WEBHOOK_URL_MAX_CHARS,
        description="Where to post: an https URL on the public internet",
        examples=["https://crm.example.org/hooks/veltrix"],
    ),
]
Kinds = Annotated[
    list[Annotated[str, Meta(max_length=64)]],
    Meta(
        max_length=64,
        description="Kinds of facts and of other changes; empty for all facts",
        examples=[["registration.confirmed"]],
    ),
]
Description = Annotated[str, Meta(max_length=limits.TEXT_MAX_CHARS)]
Rate = Annotated[
    float,
    Meta(
        ge=0, le=RATE_MAX_PER_S, description="The maximum requests per second; 0 for the deployment's default"
    ),
]


class EndpointIn(msgspec.Struct, forbid_unknown_fields=True):
    """A new endpoint.

    `ordered`: a fact is posted only after the previous one of the same event was delivered or given up.
    `on_unknown`: what to do when the connection broke after a post. `retry` may deliver twice; `hold` waits
    for an operator.
    """

    url: Address
    kinds: Kinds = []
    ordered: bool = False
    on_unknown: OnUnknown = OnUnknown.RETRY
    description: Description = ""
    rate_per_s: Rate = 0.0
    scheme: Scheme = Scheme.V1
    format: WebhookFormat | UnsetType = UNSET


class EndpointChange(msgspec.Struct, forbid_unknown_fields=True):
    """Changes to an endpoint; omitted fields stay. With `enabled: false` nothing is posted. Facts from that
    time are not posted later either: read them by cursor."""

    url: Address | UnsetType = UNSET
    kinds: Kinds | UnsetType = UNSET
    ordered: bool | UnsetType = UNSET
    on_unknown: OnUnknown | UnsetType = UNSET
    description: Description | UnsetType = UNSET
    rate_per_s: Rate | UnsetType = UNSET
    enabled: bool | UnsetType = UNSET
    format: WebhookFormat | UnsetType = UNSET


class RotateBody(msgspec.Struct, forbid_unknown_fields=True):
    """How to replace the secret: the old ones keep signing for `overlap_s`."""

    overlap_s: Annotated[int, Meta(ge=0, le=limits.WEBHOOK_OVERLAP_MAX_S)] = limits.WEBHOOK_OVERLAP_S
    scheme: Scheme | None = None


class SecretOut(msgspec.Struct):
    """An active secret. v1a and v2a have a `public_key`; a symmetric secret is shown only once."""

    id: str
    scheme: str
    created_at: str
    ends_at: str | None
    public_key: str | UnsetType = UNSET


class ContactState(msgspec.Struct):
    """State of the circuit breaker: `closed` (working), `open` (paused after failures), `half_open` (one
    trial request), `disabled` (answered 410, or failed for days). Nothing is sent before `retry_at`."""

    state: str
    since: str | None
    why: str
    failures: int
    retry_at: str | None


class EndpointOut(msgspec.Struct):
    """An endpoint."""

    id: str
    url: str
    kinds: list[str]
    ordered: bool
    on_unknown: str
    description: str
    rate_per_s: float
    enabled: bool
    contact: ContactState
    secrets: list[SecretOut]
    created_at: str
    changed_at: str
    format: WebhookFormat
    created_by: str | UnsetType = UNSET


class EndpointPage(msgspec.Struct):
    """All endpoints of an organizer, by id."""

    items: list[EndpointOut]
    next_cursor: str | None = None


class EndpointMade(msgspec.Struct):
    """An endpoint that is new, or has a new secret. Verify signatures with `secret`. It is shown only once:
    the key itself for v1 (`whsec_…`), the public key for v1a and v2a (`whpk_…`)."""

    endpoint: EndpointOut
    secret: str | None
    idempotency_key: str | UnsetType = UNSET


class Ordered(msgspec.Struct):
    """The action is accepted, and carried out within seconds. `notice`: the id of the notice that a ping
    sends."""

    order: int  # the number of the queued action; not a ticket order
    notice: str | UnsetType = UNSET
    idempotency_key: str | UnsetType = UNSET


def validate_kinds(kinds: Iterable[str]) -> Iterable[FieldFault]:
    for index, kind in enumerate(kinds):
        if kind not in KNOWN_KINDS:
            yield FieldFault(f"/kinds/{index}", "wrong_value", {"expected": ", ".join(KNOWN_KINDS)})


def kinds_for_format(format_: WebhookFormat, kinds: Iterable[str]) -> frozenset[str]:
    """Return the kinds of webhooks to subscribe to.

    Every format except CloudEvents posts to a chat, and only announces tasks that wait for the organizer.
    Asking for another kind raises `Problem`.
    """
    if format_ is WebhookFormat.CLOUDEVENTS:
        return frozenset(kinds)
    tasks_kind = ChangeKind.TASKS_WAITING.value
    if any(kind != tasks_kind for kind in kinds):
        raise invalid_body(FieldFault("/kinds", "wrong_value", {"expected": tasks_kind}))
    return frozenset({tasks_kind})


def validate_description(description: str) -> Iterable[FieldFault]:
    return check_line("/description", description) if description else ()


def endpoint_out(
    endpoint: Endpoint,
    secrets: Sequence[SigningSecret],
    public_keys: Mapping[str, str],
    target: Target | None,
) -> EndpointOut:
    """Build the response for an endpoint.

    `public_keys` is keyed by secret id. `target` is the endpoint's circuit breaker, if one is stored.
    """
    return EndpointOut(
        endpoint.id,
        endpoint.url,
        sorted(endpoint.kinds),
        endpoint.ordered,
        endpoint.on_unknown.value,
        endpoint.description,
        endpoint.rate_per_s,
        endpoint.enabled,
        _circuit_breaker_out(target),
        [_secret_out(secret, public_keys.get(secret.id)) for secret in secrets],
        format_timestamp(endpoint.created_ms),
        format_timestamp(endpoint.changed_ms),
        endpoint.format,
    )


def _circuit_breaker_out(target: Target | None) -> ContactState:
    if target is None:
        return ContactState(TargetState.CLOSED.value, since=None, why="", failures=0, retry_at=None)
    disabled = target.state is TargetState.DISABLED  # an earlier pause no longer counts
    return ContactState(
        target.state.value,
        format_timestamp(target.since_ms) if target.since_ms else None,
        target.why,
        target.failures,
        format_timestamp(target.blocked_until_ms) if target.blocked_until_ms and not disabled else None,
    )


def _secret_out(secret: SigningSecret, public_key: str | None) -> SecretOut:
    return SecretOut(
        secret.id,
        secret.scheme.value,
        format_timestamp(secret.created_ms),
        None if secret.ends_ms is None else format_timestamp(secret.ends_ms),
        UNSET if public_key is None else public_key,
    )


_SYMMETRIC_PREFIX: Final = "whsec_"
_KEY_PAIR_PREFIX: Final = "whsk_"
_PUBLIC_KEY_PREFIX: Final = "whpk_"
_KEY_BYTES: Final = 32
_V2A_SUFFIX: Final = ".v2a"
"""Marks a `v2a` key pair."""


def new_secret(scheme: Scheme, entropy: Entropy) -> str:
    seed = entropy.token(_KEY_BYTES)
    if scheme is Scheme.V1:
        return _SYMMETRIC_PREFIX + base64.b64encode(seed).decode()
    pair = _KEY_PAIR_PREFIX + base64.b64encode(seed + _public_key(seed)).decode()
    return pair + _V2A_SUFFIX if scheme is Scheme.V2A else pair


def scheme_of(secret: str) -> Scheme:
    if not secret.startswith(_KEY_PAIR_PREFIX):
        return Scheme.V1
    return Scheme.V2A if secret.endswith(_V2A_SUFFIX) else Scheme.V1A


def verification_key(secret: str) -> str:
    """What the receiver needs to verify signatures: the secret itself, or the public key of a pair."""
    if not secret.startswith(_KEY_PAIR_PREFIX):
        return secret
    seed = base64.b64decode(secret.removeprefix(_KEY_PAIR_PREFIX).removesuffix(_V2A_SUFFIX))[:_KEY_BYTES]
    return _PUBLIC_KEY_PREFIX + base64.b64encode(_public_key(seed)).decode()


def _public_key(seed: bytes) -> bytes:
    return Ed25519PrivateKey.from_private_bytes(seed).public_key().public_bytes_raw()


_ID_HEX_CHARS: Final = 32
_URL_FAULTS: Final = {
    UrlRejectionReason.NO_URL: "no_url",
    UrlRejectionReason.NOT_HTTPS: "url_not_https",
    UrlRejectionReason.CREDENTIALS: "url_credentials",
    UrlRejectionReason.FRAGMENT: "url_fragment",
    UrlRejectionReason.NOT_PUBLIC: "url_not_public",
}


@dataclass(frozen=True, slots=True)
class EndpointWithSecret:
    """The result of creating an endpoint or rotating its secret."""

    endpoint: Endpoint
    secret: str | None
    """The key with which the receiver verifies signatures; None if the secret has since expired."""
    replayed: bool = False
    """Whether this is the result of an earlier request with the same Idempotency-Key."""


@dataclass(slots=True)
class EndpointService:
    """Operations on endpoints. All raise `Problem` for invalid requests, and the ports' errors."""

    notification_ports: NotificationPorts
    clock: Clock
    entropy: Entropy

    async def find(self, organizer: str, endpoint_id: str) -> Endpoint:
        """The endpoint. Raises `Problem` unless it belongs to the organizer."""
        endpoint = None
        if is_id(ENDPOINT, endpoint_id):
            endpoint = await self.notification_ports.notification_settings.endpoint(endpoint_id)
        if endpoint is None or endpoint.organizer != organizer:
            raise Problem("unknown_endpoint")
        return endpoint

    async def create(
        self, organizer: str, request: str, fingerprint: str, body: EndpointIn
    ) -> EndpointWithSecret:
        """Create an endpoint with its first secret. `request` is the request's id, and `fingerprint` the hash
        of its body."""
        endpoint_id = ENDPOINT + request[-_ID_HEX_CHARS:]
        first_secret_id = _secret_id(request, fingerprint)
        existing = await self.notification_ports.notification_settings.endpoint(endpoint_id)
        if existing is not None:
            return await self._replay_creation(existing, first_secret_id, body.scheme)
        faults = await self._validate(body.url, body.kinds, body.description)
        if faults:
            raise invalid_body(*faults)
        now_ms = self.clock.now_ms()
        format_ = body.format or WebhookFormat.CLOUDEVENTS
        endpoint = Endpoint(
            endpoint_id,
            organizer,
            body.url,
            kinds_for_format(format_, body.kinds),
            body.ordered,
            body.on_unknown,
            sanitize_line(body.description),
            enabled=False,  # until it has a secret, because nothing is posted unsigned
            created_ms=now_ms,
            changed_ms=now_ms,
            rate_per_s=body.rate_per_s,
            format=format_,
        )
        try:
            await self.notification_ports.notification_settings.put_endpoint(endpoint)
        except Rejected:
            raise Problem("too_many_endpoints", params={"most": limits.ENDPOINTS_PER_ORGANIZER_MAX}) from None
        return await self._activate(endpoint, first_secret_id, body.scheme)

    async def _activate(self, endpoint: Endpoint, first_secret_id: str, scheme: Scheme) -> EndpointWithSecret:
        secret = await self._add_secret(endpoint, first_secret_id, scheme, others_end_ms=None)
        enabled = replace(endpoint, enabled=True)
        await self.notification_ports.notification_settings.put_endpoint(enabled)
        return EndpointWithSecret(enabled, secret)

    async def _replay_creation(
        self, endpoint: Endpoint, first_secret_id: str, scheme: Scheme
    ) -> EndpointWithSecret:
        """Return the result of a repeated creation request, completing the creation if a crash interrupted
        it.
        """
        secrets = await self.notification_ports.notification_settings.secrets([endpoint.id])
        if not secrets:
            return await self._activate(endpoint, first_secret_id, scheme)
        for secret in secrets:
            if secret.id == first_secret_id:
                return EndpointWithSecret(endpoint, self._receiver_secret(secret), replayed=True)
        # The first secret shares the endpoint's creation time, and its id depends on the request's body.
        # If it exists under another id, the Idempotency-Key was reused with another body.
        if any(secret.created_ms == endpoint.created_ms for secret in secrets):
            raise Problem("key_reused")
        return EndpointWithSecret(endpoint, None, replayed=True)  # the first secret has expired

    async def change(self, endpoint: Endpoint, body: EndpointChange) -> Endpoint:
        """Change the given fields."""
        faults = await self._validate(
            None if body.url is UNSET else body.url,
            () if body.kinds is UNSET else body.kinds,
            "" if body.description is UNSET else body.description,
        )
        if faults:
            raise invalid_body(*faults)
        changes: dict[str, Any] = {
            name: value for name in body.__struct_fields__ if (value := getattr(body, name)) is not UNSET
        }
        if "description" in changes:
            changes["description"] = sanitize_line(changes["description"])
        changes["kinds"] = kinds_for_format(
            body.format or endpoint.format, changes.get("kinds", endpoint.kinds)
        )
        changed = replace(endpoint, **changes)
        if changed != endpoint:
            changed = replace(changed, changed_ms=self.clock.now_ms())
            await self.notification_ports.notification_settings.put_endpoint(changed)
        return changed

    async def rotate(self, endpoint: Endpoint, request: str, body: RotateBody) -> EndpointWithSecret:
        """Add a secret. The other secrets expire after the overlap."""
        secret_id = _secret_id(request, fingerprint="")
        secrets = await self.active_secrets(endpoint.id)
        if any(secret.id == secret_id for secret in secrets):
            return await self.replay_rotation(endpoint, request)
        current_scheme = next((secret.scheme for secret in secrets if secret.ends_ms is None), Scheme.V1)
        scheme = body.scheme or current_scheme
        ends_ms = self.clock.now_ms() + body.overlap_s * 1000
        receiver_secret = await self._add_secret(endpoint, secret_id, scheme, others_end_ms=ends_ms)
        for secret in secrets:  # adding a secret makes only those of the same scheme expire
            if secret.scheme is not scheme and (secret.ends_ms is None or secret.ends_ms > ends_ms):
                await self.notification_ports.notification_settings.end_secret(secret.id, ends_ms)
        return EndpointWithSecret(endpoint, receiver_secret)

    async def replay_rotation(self, endpoint: Endpoint, request: str) -> EndpointWithSecret:
        """Return the result of the earlier `rotate` call with the same request id."""
        secrets = {secret.id: secret for secret in await self.active_secrets(endpoint.id)}
        secret = secrets.get(_secret_id(request, fingerprint=""))
        receiver_secret = None if secret is None else self._receiver_secret(secret)
        return EndpointWithSecret(endpoint, receiver_secret, replayed=True)

    async def queue_action(
        self, endpoint: Endpoint, kind: AdminActionKind, by: str, request: str = ""
    ) -> Ordered:
        """Queue a test webhook (`PING`), or the re-enabling of a disabled or paused endpoint (`ENABLE`).

        `by` identifies who asked. The result is the API's acknowledgement of a queued action.
        """
        if kind is AdminActionKind.ENABLE:
            await self.change(endpoint, EndpointChange(enabled=True))
        action_number = await self.notification_ports.notification_settings.add_action(
            AdminAction(
                kind, endpoint.organizer, self.clock.now_ms(), target=endpoint.id, by=by, request=request
            )
        )
        response = Ordered(action_number)
        if kind is AdminActionKind.PING:
            # A repeated request finds the first one's action, which has an earlier time.
            (stored,) = await self.notification_ports.notification_settings.actions(
                action_number - 1, limit=1
            )
            response.notice = ping_id(stored)
        return response

    async def end_secret(self, endpoint: Endpoint, secret_id: str) -> None:
        """Revoke a secret immediately. An endpoint must keep at least one secret that does not expire."""
        secrets = await self.active_secrets(endpoint.id)
        if all(active.id != secret_id for active in secrets):
            raise Problem("unknown_secret")
        if all(active.id == secret_id or active.ends_ms is not None for active in secrets):
            raise Problem("last_secret")
        await self.notification_ports.notification_settings.end_secret(secret_id, self.clock.now_ms())

    async def active_secrets(self, endpoint: str) -> list[SigningSecret]:
        """The active secrets, newest first."""
        return self._active(await self.notification_ports.notification_settings.secrets([endpoint]))

    def _active(self, secrets: Iterable[SigningSecret]) -> list[SigningSecret]:
        """Return the secrets that have not expired, each with its actual scheme.

        The store labels every key pair `v1a`, so only the decrypted secret shows whether it is `v2a`.
        """
        now_ms = self.clock.now_ms()
        active = []
        for secret in secrets:
            if secret.ends_ms is None or secret.ends_ms > now_ms:
                plaintext = self._decrypt(secret)
                active.append(secret if plaintext is None else replace(secret, scheme=scheme_of(plaintext)))
        return active

    async def responses(self, endpoints: list[Endpoint]) -> list[EndpointOut]:
        endpoint_ids = [endpoint.id for endpoint in endpoints]
        breakers = {
            breaker.name: breaker
            for breaker in await self.notification_ports.deliveries.targets(endpoint_ids)
        }
        secrets: dict[str, list[SigningSecret]] = {endpoint_id: [] for endpoint_id in endpoint_ids}
        for secret in self._active(await self.notification_ports.notification_settings.secrets(endpoint_ids)):
            secrets[secret.endpoint].append(secret)
        public_keys = {
            secret.id: public_key
            for endpoint_secrets in secrets.values()
            for secret in endpoint_secrets
            if secret.scheme is not Scheme.V1 and (public_key := self._receiver_secret(secret)) is not None
        }
        return [
            endpoint_out(endpoint, secrets[endpoint.id], public_keys, breakers.get(endpoint.id))
            for endpoint in endpoints
        ]

    async def _validate(self, url: str | None, kinds: Any, description: str) -> list[FieldFault]:
        faults = [*validate_kinds(kinds), *validate_description(description)]
        rejection = None if url is None else await self.notification_ports.destinations.validate_url(url)
        if rejection is not None:
            faults.insert(0, FieldFault("/url", _URL_FAULTS[rejection.reason], {"shown": rejection.detail}))
        return faults

    async def _add_secret(
        self, endpoint: Endpoint, secret_id: str, scheme: Scheme, others_end_ms: int | None
    ) -> str | None:
        """Generate and store a secret, and return the receiver's verification key.

        `others_end_ms` is when the previous secrets expire, or None for the endpoint's first secret.
        """
        plaintext = new_secret(scheme, self.entropy)
        nonce = self.entropy.token(NONCE_BYTES)
        encrypted = encrypt_secret(
            plaintext.encode(), self.notification_ports.secret_key, nonce, endpoint.id, secret_id
        )
        # `_replay_creation` recognizes the first secret by its creation time.
        created_ms = endpoint.created_ms if others_end_ms is None else self.clock.now_ms()
        stored_scheme = Scheme.V1 if scheme is Scheme.V1 else Scheme.V1A
        try:
            await self.notification_ports.notification_settings.add_secret(
                SigningSecret(secret_id, endpoint.id, stored_scheme, encrypted, created_ms),
                others_end_ms=others_end_ms,
            )
        except Rejected:
            for secret in await self.notification_ports.notification_settings.secrets([endpoint.id]):
                if secret.id == secret_id:  # the same request came twice at the same time
                    return self._receiver_secret(secret)
            raise Problem("too_many_secrets", params={"most": limits.WEBHOOK_SECRETS_MAX}) from None
        return verification_key(plaintext)

    def _receiver_secret(self, secret: SigningSecret) -> str | None:
        """Return the receiver's verification key, or None if the secret was encrypted under a lost master
        key.
        """
        plaintext = self._decrypt(secret)
        return None if plaintext is None else verification_key(plaintext)

    def _decrypt(self, secret: SigningSecret) -> str | None:
        """The decrypted secret; None if it was encrypted under a lost master key."""
        try:
            return decrypt_secret(
                secret.sealed, self.notification_ports.secret_key, secret.endpoint, secret.id
            ).decode()
        except DecryptionError:
            return None


def _secret_id(request: str, fingerprint: str) -> str:
    return SIGNING + hashlib.blake2b(f"{request}\0{fingerprint}".encode(), digest_size=16).hexdigest()
