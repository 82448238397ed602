"""The store of notification settings: endpoints, suppressions, custom texts and admin actions.

The registration service writes it, and the notification service reads it. Addresses are stored only as hashes
under a key of the deployment (`AddressHashes` in `formats/encoding/encryption.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final, Protocol

from veltrix.domain.identifiers import NOTICE, is_id
from veltrix.ports.notification.admin_actions import AdminActions

EVERY_CATEGORY: Final = "*"
"""Stands for all categories."""


class WebhookFormat(StrEnum):
    """`cloudevents` is for programs. `slack` and `ntfy` are for people, and have only tasks."""

    CLOUDEVENTS = "cloudevents"
    SLACK = "slack"
    NTFY = "ntfy"


class OnUnknown(StrEnum):
    """The policy after an attempt with unknown outcome: retry (a possible duplicate), or hold for an
    operator."""

    RETRY = "retry"
    HOLD = "hold"


class Scheme(StrEnum):
    """How a webhook is signed, as Standard Webhooks names it.

    `v1` is HMAC-SHA256 with a shared secret. The others are ed25519: `v1a` signs the same text as `v1`, as in
    the specification; `v2a` signs a hash that includes the endpoint, as the official libraries verify it.
    """

    V1 = "v1"
    V1A = "v1a"
    V2A = "v2a"


class Reason(StrEnum):
    """Why an address is suppressed."""

    MANUAL = "manual"
    BOUNCE = "bounce"
    COMPLAINT = "complaint"
    UNSUBSCRIBE = "unsubscribe"


USER_CHOSEN_REASONS: Final = frozenset({Reason.MANUAL, Reason.UNSUBSCRIBE})
"""Reasons that come from a person's decision.

They apply to every spelling of an address (`addresses.spellings`). Bounces and complaints do not, because
another spelling may be another mailbox.
"""


@dataclass(frozen=True, slots=True)
class Endpoint:
    """An organizer's webhook endpoint."""

    id: str
    organizer: str
    url: str
    kinds: frozenset[str] = frozenset()
    """The kinds of facts to post. Empty means all kinds."""
    ordered: bool = False
    """Whether each webhook waits until the event's previous webhook is finished."""
    on_unknown: OnUnknown = OnUnknown.RETRY
    description: str = ""
    enabled: bool = True
    """The organizer's setting. Automatic disabling after HTTP 410 is recorded in `Target` instead."""
    created_ms: int = 0
    changed_ms: int = 0
    rate_per_s: float = 0.0
    """The rate limit, or 0 for the deployment's default."""
    format: WebhookFormat = WebhookFormat.CLOUDEVENTS


@dataclass(frozen=True, slots=True)
class SigningSecret:
    """A key that signs an endpoint's webhooks until `ends_ms`, or indefinitely if that is None."""

    id: str
    endpoint: str
    scheme: Scheme
    """The signature scheme. Every key pair is stored as `v1a`, and the secret's text shows if it is `v2a`."""
    sealed: bytes
    """The secret's text (`whsec_…`, `whsk_…`), encrypted and bound to the endpoint's id and `id`."""
    created_ms: int
    ends_ms: int | None = None


@dataclass(frozen=True, slots=True)
class Suppression:
    """An address that gets no mail from an organizer, in one category or in all (`*`)."""

    organizer: str
    address: str
    category: str
    reason: Reason
    created_ms: int
    detail: str = ""

    @property
    def reported(self) -> tuple[str, str]:
        """`detail` split into its description and the id of the reported notice, which may be empty."""
        description, _, notice = self.detail.rpartition(" ")
        return (description, notice) if is_id(NOTICE, notice) else (self.detail, "")


@dataclass(frozen=True, slots=True)
class NoticeTemplate:
    """An organizer's text for a kind of notice in a locale. Versions count from 1; the latest is used."""

    organizer: str
    kind: str
    locale: str
    version: int
    subject: str
    text: str
    html: str
    created_ms: int


class Endpoints(Protocol):
    """Endpoints and their secrets. Writes are durable when they return, or raise `Unavailable`."""

    async def put_endpoint(self, endpoint: Endpoint) -> None:
        """Add an endpoint, or replace the one with that id. Raises `Rejected` if that belongs to another
        organizer, or if the organizer would have more than `limits.ENDPOINTS_PER_ORGANIZER_MAX`."""
        ...

    async def endpoint(self, endpoint: str) -> Endpoint | None:
        """Return the endpoint with that id."""
        ...

    async def endpoints(self, organizer: str | None = None) -> list[Endpoint]:
        """Return an organizer's endpoints, or all, by id."""
        ...

    async def remove_endpoint(self, endpoint: str) -> bool:
        """Remove an endpoint with its secrets; False if it does not exist."""
        ...

    async def add_secret(self, secret: SigningSecret, *, others_end_ms: int | None = None) -> None:
        """Add a secret, and remove those that have ended.

        With `others_end_ms`, the endpoint's other secrets of that scheme end at that time at the latest.
        Raises `Rejected` for an unknown endpoint, an existing id, or more than `limits.WEBHOOK_SECRETS_MAX`.
        """
        ...

    async def secrets(self, endpoints: Sequence[str]) -> list[SigningSecret]:
        """Return the secrets of these endpoints, newest first; those that have ended may be missing."""
        ...

    async def end_secret(self, secret: str, ends_ms: int) -> bool:
        """Set the end of a secret; False if it does not exist."""
        ...


class Suppressions(Protocol):
    """Addresses that get no mail, by category. Preferences of people are suppressions too."""

    async def suppress(self, suppressions: Sequence[Suppression]) -> int:
        """Add suppressions, skipping existing ones, and return the number added."""
        ...

    async def unsuppress(self, organizer: str, address: str, category: str) -> bool:
        """Remove a suppression; return False if it does not exist."""
        ...

    async def suppressed(self, asked: Sequence[tuple[str, str]]) -> dict[tuple[str, str], frozenset[str]]:
        """Return the suppressed categories of each (organizer, address); those without any are missing."""
        ...

    async def suppressions(
        self, organizer: str, after: tuple[str, str] | None, limit: int
    ) -> list[Suppression]:
        """Return a page of an organizer's suppressions after `after`, ordered by (address, category)."""
        ...


class Templates(Protocol):
    """Organizers' custom texts."""

    async def save_template(self, template: NoticeTemplate) -> None:
        """Add the next version. Raises `Rejected` if `template.version` is not the latest plus 1."""
        ...

    async def template(
        self, organizer: str, kind: str, locale: str, version: int | None = None
    ) -> NoticeTemplate | None:
        """Return the given version of a template, by default the latest."""
        ...

    async def templates(self, organizer: str | None = None) -> list[NoticeTemplate]:
        """Return the latest versions of an organizer's texts, or of all, by (organizer, kind, locale)."""
        ...

    async def drop_template(self, organizer: str, kind: str, locale: str) -> bool:
        """Remove all versions; False if there are none."""
        ...


class NotificationSettingsStore(Endpoints, Suppressions, Templates, AdminActions, Protocol):
    """The combined interface of all notification settings."""

    async def revision(self) -> int:
        """Return a number that rises with every change of endpoints, secrets and templates. While it stays
        the same, nothing needs to be read again. It includes every acknowledged change."""
        ...

    async def counts(self) -> Mapping[str, int]:
        """Return the row counts of `endpoints`, `secrets`, `suppressions`, `templates` and `orders` (admin
        actions).
        """
        ...

    async def close(self) -> None:
        """Close; safe to call twice."""
        ...
