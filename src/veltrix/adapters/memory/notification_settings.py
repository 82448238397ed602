"""The in-memory store of organizers' notification settings.

It holds webhook endpoints and their signing secrets, suppressions (addresses that get no mail of a category),
mail templates, and admin actions (numbered tasks for the notification service, which `counts` calls
"orders"). The revision rises whenever an endpoint, secret or template changes, so that readers can refresh
their caches.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from veltrix.domain import limits
from veltrix.domain.values import replace
from veltrix.ports.errors import Rejected, Unavailable
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.settings import Endpoint, NoticeTemplate, SigningSecret, Suppression


class MemoryNotificationSettings:
    """Endpoints, secrets, suppressions, templates and admin actions as dictionaries."""

    def __init__(self) -> None:
        self._endpoints: dict[str, Endpoint] = {}
        self._secrets: dict[str, SigningSecret] = {}
        self._suppressions: dict[tuple[str, str, str], Suppression] = {}
        self._templates: dict[tuple[str, str, str], list[NoticeTemplate]] = {}
        self._actions: list[AdminAction] = []
        self._revision = 0
        self._closed = False

    async def put_endpoint(self, endpoint: Endpoint) -> None:
        self._check_open()
        stored = self._endpoints.get(endpoint.id)
        if stored is not None and stored.organizer != endpoint.organizer:
            raise Rejected(f"endpoint {endpoint.id} is another organizer's")
        if stored is None:
            count = sum(other.organizer == endpoint.organizer for other in self._endpoints.values())
            if count >= limits.ENDPOINTS_PER_ORGANIZER_MAX:
                raise Rejected(f"an organizer has {limits.ENDPOINTS_PER_ORGANIZER_MAX} endpoints at the most")
        self._endpoints[endpoint.id] = endpoint
        self._revision += 1

    async def endpoint(self, endpoint: str) -> Endpoint | None:
        self._check_open()
        return self._endpoints.get(endpoint)

    async def endpoints(self, organizer: str | None = None) -> list[Endpoint]:
        self._check_open()
        matches = (
            endpoint for endpoint in self._endpoints.values() if organizer in (None, endpoint.organizer)
        )
        return sorted(matches, key=lambda endpoint: endpoint.id)

    async def remove_endpoint(self, endpoint: str) -> bool:
        self._check_open()
        if self._endpoints.pop(endpoint, None) is None:
            return False
        self._secrets = {id_: secret for id_, secret in self._secrets.items() if secret.endpoint != endpoint}
        self._revision += 1
        return True

    async def add_secret(self, secret: SigningSecret, *, others_end_ms: int | None = None) -> None:
        """Add a signing secret.

        If `others_end_ms` is given, the endpoint's other secrets of that scheme expire by then.
        """
        self._check_open()
        if secret.endpoint not in self._endpoints:
            raise Rejected(f"there is no endpoint {secret.endpoint}")
        for other in list(self._secrets.values()):
            if (
                other.endpoint == secret.endpoint
                and other.ends_ms is not None
                and other.ends_ms <= secret.created_ms
            ):
                del self._secrets[other.id]
        existing = [other for other in self._secrets.values() if other.endpoint == secret.endpoint]
        if secret.id in self._secrets or len(existing) >= limits.WEBHOOK_SECRETS_MAX:
            raise Rejected(f"an endpoint has {limits.WEBHOOK_SECRETS_MAX} secrets at the most, each once")
        if others_end_ms is not None:
            for other in existing:
                if other.scheme is secret.scheme and (other.ends_ms is None or other.ends_ms > others_end_ms):
                    self._secrets[other.id] = replace(other, ends_ms=others_end_ms)
        self._secrets[secret.id] = secret
        self._revision += 1

    async def secrets(self, endpoints: Sequence[str]) -> list[SigningSecret]:
        self._check_open()
        matches = [secret for secret in self._secrets.values() if secret.endpoint in endpoints]
        return sorted(matches, key=lambda secret: (-secret.created_ms, secret.id))

    async def end_secret(self, secret: str, ends_ms: int) -> bool:
        self._check_open()
        stored = self._secrets.get(secret)
        if stored is None:
            return False
        self._secrets[secret] = replace(stored, ends_ms=ends_ms)
        self._revision += 1
        return True

    async def suppress(self, suppressions: Sequence[Suppression]) -> int:
        self._check_open()
        before = len(self._suppressions)
        for suppression in suppressions:
            self._suppressions.setdefault(
                (suppression.organizer, suppression.address, suppression.category), suppression
            )
        return len(self._suppressions) - before

    async def unsuppress(self, organizer: str, address: str, category: str) -> bool:
        self._check_open()
        return self._suppressions.pop((organizer, address, category), None) is not None

    async def suppressed(self, asked: Sequence[tuple[str, str]]) -> dict[tuple[str, str], frozenset[str]]:
        self._check_open()
        wanted = set(asked)
        by_address: dict[tuple[str, str], set[str]] = {}
        for organizer, address, category in self._suppressions:
            if (organizer, address) in wanted:
                by_address.setdefault((organizer, address), set()).add(category)
        return {key: frozenset(categories) for key, categories in by_address.items()}

    async def suppressions(
        self, organizer: str, after: tuple[str, str] | None, limit: int
    ) -> list[Suppression]:
        self._check_open()
        keys = sorted(
            key for key in self._suppressions if key[0] == organizer and (after is None or key[1:] > after)
        )
        return [self._suppressions[key] for key in keys[:limit]]

    async def save_template(self, template: NoticeTemplate) -> None:
        self._check_open()
        key = (template.organizer, template.kind, template.locale)
        versions = self._templates.get(key, [])
        last = versions[-1].version if versions else 0
        if template.version != last + 1:
            raise Rejected(f"the template is at version {last}; save version {last + 1}")
        self._templates.setdefault(key, []).append(template)
        self._revision += 1

    async def template(
        self, organizer: str, kind: str, locale: str, version: int | None = None
    ) -> NoticeTemplate | None:
        self._check_open()
        versions = self._templates.get((organizer, kind, locale), [])
        matches = (template for template in reversed(versions) if version in (None, template.version))
        return next(matches, None)

    async def templates(self, organizer: str | None = None) -> list[NoticeTemplate]:
        self._check_open()
        return [
            versions[-1] for key, versions in sorted(self._templates.items()) if organizer in (None, key[0])
        ]

    async def drop_template(self, organizer: str, kind: str, locale: str) -> bool:
        self._check_open()
        if self._templates.pop((organizer, kind, locale), None) is None:
            return False
        self._revision += 1
        return True

    async def add_action(self, action: AdminAction) -> int:
        """Append an action and return its number. A repeated `request` id gets the existing number."""
        self._check_open()
        if action.request:
            for stored in self._actions:
                if stored.request == action.request:
                    return stored.seq
        self._actions.append(replace(action, seq=len(self._actions) + 1))
        return len(self._actions)

    async def add_actions(self, actions: Sequence[AdminAction]) -> list[int]:
        return [await self.add_action(action) for action in actions]

    async def actions(self, after_seq: int, limit: int) -> list[AdminAction]:
        self._check_open()
        return self._actions[after_seq : after_seq + limit]

    async def direct_mails(self, organizer: str, addresses: Sequence[str]) -> list[AdminAction]:
        """Return the actions that still hold a mail sent to or by one of the addresses.

        The address "" matches test mails, which have neither `addresses` nor a `target`.
        """
        self._check_open()
        mails = []
        for action in self._actions:
            is_direct_mail = action.organizer == organizer and action.kind == AdminActionKind.DIRECT_MAIL
            if not is_direct_mail or not action.payload:
                continue
            if action.addresses:
                is_recipient = "".join(action.addresses) in addresses
            else:
                is_test_mail = not action.target
                is_recipient = is_test_mail and "" in addresses
            is_sender = action.by and action.by in addresses
            if is_recipient or is_sender:
                mails.append(action)
        return mails

    async def forget_mails(self, organizer: str, addresses: Sequence[str]) -> None:
        for action in await self.direct_mails(organizer, addresses):
            self._actions[action.seq - 1] = replace(action, payload=b"")

    async def forget_payload(self, seq: int) -> None:
        self._check_open()
        if seq <= len(self._actions):
            self._actions[seq - 1] = replace(self._actions[seq - 1], payload=b"")

    async def revision(self) -> int:
        self._check_open()
        return self._revision

    async def counts(self) -> Mapping[str, int]:
        self._check_open()
        return {
            "endpoints": len(self._endpoints),
            "secrets": len(self._secrets),
            "suppressions": len(self._suppressions),
            "templates": sum(map(len, self._templates.values())),
            "orders": len(self._actions),
        }

    async def close(self) -> None:
        self._closed = True

    def _check_open(self) -> None:
        if self._closed:
            raise Unavailable("the store of what organizers chose is closed")
