"""The SQL store of organizers' notification settings, in the schema `outreach`.

It holds webhook endpoints and their signing secrets, suppressions (addresses that get no mail of a category)
and mail templates. The table `orders` holds admin actions, which are numbered tasks for the notification
service, such as sending mails again.

CLI commands may write while the server is running. Transactions therefore begin with an update of
`revisions`, whose row stays locked until the commit, so that they run one after the other.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from itertools import chain
from typing import Any, Final, TypeVar

import msgspec

from veltrix.adapters.sql.tables import Run, Tables, placeholders, row_placeholders
from veltrix.domain import limits
from veltrix.ports.errors import Rejected
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.notices import NoticeFilter
from veltrix.ports.notification.settings import (
    Endpoint,
    NoticeTemplate,
    OnUnknown,
    Reason,
    Scheme,
    SigningSecret,
    Suppression,
    WebhookFormat,
)

_SELECT_ENDPOINTS: Final = """
SELECT id, organizer, url, kinds, ordered, on_unknown, description, enabled, created_ms, changed_ms,
    rate_per_s, format
FROM outreach.endpoints
"""
_PUT_ENDPOINT: Final = """
INSERT INTO outreach.endpoints (
    id, organizer, url, kinds, ordered, on_unknown, description, enabled, created_ms, changed_ms, rate_per_s,
    format
) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12)
ON CONFLICT (id) DO UPDATE SET url = excluded.url, kinds = excluded.kinds, ordered = excluded.ordered,
    on_unknown = excluded.on_unknown, description = excluded.description, enabled = excluded.enabled,
    created_ms = excluded.created_ms, changed_ms = excluded.changed_ms, rate_per_s = excluded.rate_per_s,
    format = excluded.format
"""
_SELECT_SIGNING_KEYS: Final = """
SELECT id, endpoint, scheme, sealed, created_ms, ends_ms FROM outreach.secrets
WHERE endpoint IN {endpoints} ORDER BY created_ms DESC, id
"""
_EXPIRE_OTHER_SIGNING_KEYS: Final = """
UPDATE outreach.secrets SET ends_ms = $1
WHERE endpoint = $2 AND scheme = $3 AND (ends_ms IS NULL OR ends_ms > $1)
"""
_ADD_SIGNING_KEY: Final = """
INSERT INTO outreach.secrets (id, endpoint, scheme, sealed, created_ms, ends_ms)
VALUES ($1, $2, $3, $4, $5, $6)
"""
_SUPPRESSION_COLUMNS: Final = "organizer, address, category, reason, created_ms, detail"
# $1 is a JSON object whose values are [organizer, address] pairs. It is not an array, because PostgreSQL's
# `json_each` only accepts objects.
_SELECT_SUPPRESSED: Final = """
WITH asked AS MATERIALIZED (
    SELECT value ->> 0 AS organizer, value ->> 1 AS address FROM json_each($1)
)
SELECT found.organizer, found.address, found.category FROM asked JOIN outreach.suppressions found
ON found.organizer = asked.organizer AND found.address = asked.address
"""
_LIST_SUPPRESSIONS: Final = f"""
SELECT {_SUPPRESSION_COLUMNS} FROM outreach.suppressions
WHERE organizer = $1 AND (address, category) > ($2, $3) ORDER BY address, category LIMIT $4
"""
_TEMPLATE_COLUMNS: Final = "organizer, kind, locale, version, subject, text, html, created_ms"
_ONE_TEMPLATE: Final = f"""
SELECT {_TEMPLATE_COLUMNS} FROM outreach.templates
WHERE organizer = $1 AND kind = $2 AND locale = $3 AND version = coalesce($4, version)
ORDER BY version DESC LIMIT 1
"""
_LATEST_TEMPLATES: Final = f"""
SELECT {_TEMPLATE_COLUMNS} FROM outreach.templates
WHERE organizer = coalesce($1, organizer) AND version = (
    SELECT max(version) FROM outreach.templates every WHERE every.organizer = templates.organizer
        AND every.kind = templates.kind AND every.locale = templates.locale
) ORDER BY organizer, kind, locale
"""
_ADD_TEMPLATE: Final = (
    f"INSERT INTO outreach.templates ({_TEMPLATE_COLUMNS}) VALUES ($1, $2, $3, $4, $5, $6, $7, $8)"
)
_ACTION_COLUMNS: Final = (
    "kind, organizer, created_ms, wanted, target, addresses, payload, given_by, request, seq"
)
_ADD_ACTION: Final = f"""
INSERT INTO outreach.orders ({_ACTION_COLUMNS}) VALUES (
    $1, $2, $3, $4, $5, $6, $7, $8, $9, (SELECT coalesce(max(seq), 0) + 1 FROM outreach.orders)
) RETURNING seq
"""
_DIRECT_MAIL_CONDITION: Final = """
organizer = $2 AND kind = 'test_mail' AND payload <> $1 AND (
    (addresses IN {addresses} AND (addresses <> '' OR target = ''))
    OR (given_by IN {addresses} AND given_by <> '')
)
"""
"""The condition for direct mails (stored as 'test_mail') to or from the given addresses that still have a
payload.

$1 is the empty payload. The address "" matches mails that have neither `addresses` nor a `target`.
"""
_COUNTED_TABLES: Final = ("endpoints", "secrets", "suppressions", "templates", "orders")
_filter_decoder: Final = msgspec.json.Decoder(NoticeFilter)
T = TypeVar("T")


class SqlNotificationSettings:
    """Endpoints, secrets, suppressions, templates and admin actions in tables."""

    def __init__(self, tables: Tables) -> None:
        self._tables = tables

    async def put_endpoint(self, endpoint: Endpoint) -> None:
        async def put(run: Run) -> None:
            existing = await run("SELECT organizer FROM outreach.endpoints WHERE id = $1", endpoint.id)
            if existing and existing[0][0] != endpoint.organizer:
                raise Rejected(f"endpoint {endpoint.id} belongs to another organizer")
            query = "SELECT id FROM outreach.endpoints WHERE organizer = $1"
            if (
                not existing
                and len(await run(query, endpoint.organizer)) >= limits.ENDPOINTS_PER_ORGANIZER_MAX
            ):
                raise Rejected(
                    f"an organizer can have at most {limits.ENDPOINTS_PER_ORGANIZER_MAX} endpoints"
                )
            await run(_PUT_ENDPOINT, *_endpoint_row(endpoint))

        await self._change(put)

    async def endpoint(self, endpoint: str) -> Endpoint | None:
        rows = await self._tables.read(f"{_SELECT_ENDPOINTS} WHERE id = $1", endpoint)
        return _endpoint_from_row(rows[0]) if rows else None

    async def endpoints(self, organizer: str | None = None) -> list[Endpoint]:
        query = f"{_SELECT_ENDPOINTS} WHERE organizer = coalesce($1, organizer) ORDER BY id"
        return [_endpoint_from_row(row) for row in await self._tables.read(query, organizer)]

    async def remove_endpoint(self, endpoint: str) -> bool:
        async def remove(run: Run) -> bool:
            await run("DELETE FROM outreach.secrets WHERE endpoint = $1", endpoint)
            return bool(await run("DELETE FROM outreach.endpoints WHERE id = $1 RETURNING id", endpoint))

        return await self._change(remove)

    async def add_secret(self, secret: SigningSecret, *, others_end_ms: int | None = None) -> None:
        async def add(run: Run) -> None:
            if not await run("SELECT id FROM outreach.endpoints WHERE id = $1", secret.endpoint):
                raise Rejected(f"endpoint {secret.endpoint} does not exist")
            query = "DELETE FROM outreach.secrets WHERE endpoint = $1 AND ends_ms <= $2"
            await run(query, secret.endpoint, secret.created_ms)
            existing = await run("SELECT id FROM outreach.secrets WHERE endpoint = $1", secret.endpoint)
            if len(existing) >= limits.WEBHOOK_SECRETS_MAX:
                raise Rejected(f"an endpoint can have at most {limits.WEBHOOK_SECRETS_MAX} secrets")
            if others_end_ms is not None:
                await run(_EXPIRE_OTHER_SIGNING_KEYS, others_end_ms, secret.endpoint, secret.scheme.value)
            values = (secret.id, secret.endpoint, secret.scheme.value, secret.sealed)
            await run(_ADD_SIGNING_KEY, *values, secret.created_ms, secret.ends_ms)

        await self._change(add)

    async def secrets(self, endpoints: Sequence[str]) -> list[SigningSecret]:
        if not endpoints:
            return []
        rows = await self._tables.read(
            _SELECT_SIGNING_KEYS.format(endpoints=placeholders(len(endpoints))), *endpoints
        )
        return [SigningSecret(row[0], row[1], Scheme(row[2]), *row[3:]) for row in rows]

    async def end_secret(self, secret: str, ends_ms: int) -> bool:
        query = "UPDATE outreach.secrets SET ends_ms = $1 WHERE id = $2 RETURNING id"
        return bool(await self._change(lambda run: run(query, ends_ms, secret)))

    async def suppress(self, suppressions: Sequence[Suppression]) -> int:
        if not suppressions:
            return 0
        rows = [
            (item.organizer, item.address, item.category, item.reason.value, item.created_ms, item.detail)
            for item in suppressions
        ]
        query = (
            f"INSERT INTO outreach.suppressions ({_SUPPRESSION_COLUMNS}) VALUES "
            f"{row_placeholders(len(rows), 6)} "
            "ON CONFLICT DO NOTHING RETURNING category"
        )
        return len(await self._tables.write(query, *chain.from_iterable(rows)))

    async def unsuppress(self, organizer: str, address: str, category: str) -> bool:
        where = "organizer = $1 AND address = $2 AND category = $3"
        query = f"DELETE FROM outreach.suppressions WHERE {where} RETURNING category"
        return bool(await self._tables.write(query, organizer, address, category))

    async def suppressed(self, asked: Sequence[tuple[str, str]]) -> dict[tuple[str, str], frozenset[str]]:
        pairs = msgspec.json.encode(dict(enumerate(asked))).decode()
        by_address: dict[tuple[str, str], set[str]] = {}
        for organizer, address, category in await self._tables.read(_SELECT_SUPPRESSED, pairs):
            by_address.setdefault((organizer, address), set()).add(category)
        return {key: frozenset(categories) for key, categories in by_address.items()}

    async def suppressions(
        self, organizer: str, after: tuple[str, str] | None, limit: int
    ) -> list[Suppression]:
        rows = await self._tables.read(_LIST_SUPPRESSIONS, organizer, *(after or ("", "")), limit)
        return [Suppression(row[0], row[1], row[2], Reason(row[3]), row[4], row[5]) for row in rows]

    async def save_template(self, template: NoticeTemplate) -> None:
        key = (template.organizer, template.kind, template.locale)

        async def save(run: Run) -> None:
            rows = await run(_ONE_TEMPLATE, *key, None)
            last = NoticeTemplate(*rows[0]).version if rows else 0
            if template.version != last + 1:
                raise Rejected(f"the template is at version {last}; save version {last + 1}")
            texts = (template.subject, template.text, template.html)
            await run(_ADD_TEMPLATE, *key, template.version, *texts, template.created_ms)

        await self._change(save)

    async def template(
        self, organizer: str, kind: str, locale: str, version: int | None = None
    ) -> NoticeTemplate | None:
        rows = await self._tables.read(_ONE_TEMPLATE, organizer, kind, locale, version)
        return NoticeTemplate(*rows[0]) if rows else None

    async def templates(self, organizer: str | None = None) -> list[NoticeTemplate]:
        return [NoticeTemplate(*row) for row in await self._tables.read(_LATEST_TEMPLATES, organizer)]

    async def drop_template(self, organizer: str, kind: str, locale: str) -> bool:
        where = "organizer = $1 AND kind = $2 AND locale = $3"
        query = f"DELETE FROM outreach.templates WHERE {where} RETURNING version"
        return bool(await self._change(lambda run: run(query, organizer, kind, locale)))

    async def add_action(self, action: AdminAction) -> int:
        (seq,) = await self.add_actions([action])
        return seq

    async def add_actions(self, actions: Sequence[AdminAction]) -> list[int]:
        """Append admin actions. Concurrent calls are serialized, so sequence numbers have no gaps."""

        async def add(run: Run) -> list[int]:
            await run("UPDATE outreach.revisions SET revision = revision")  # only takes the row lock
            return [await _add_action(run, action) for action in actions]

        return await self._tables.transaction(add)

    async def actions(self, after_seq: int, limit: int) -> list[AdminAction]:
        query = f"SELECT {_ACTION_COLUMNS} FROM outreach.orders WHERE seq > $1 ORDER BY seq LIMIT $2"
        return [_action_from_row(row) for row in await self._tables.read(query, after_seq, limit)]

    async def direct_mails(self, organizer: str, addresses: Sequence[str]) -> list[AdminAction]:
        if not addresses:
            return []
        condition = _DIRECT_MAIL_CONDITION.format(addresses=placeholders(len(addresses), after=2))
        query = f"SELECT {_ACTION_COLUMNS} FROM outreach.orders WHERE {condition} ORDER BY seq"
        return [_action_from_row(row) for row in await self._tables.read(query, b"", organizer, *addresses)]

    async def forget_mails(self, organizer: str, addresses: Sequence[str]) -> None:
        if addresses:
            condition = _DIRECT_MAIL_CONDITION.format(addresses=placeholders(len(addresses), after=2))
            query = f"UPDATE outreach.orders SET payload = $1 WHERE {condition}"
            await self._tables.write(query, b"", organizer, *addresses)

    async def forget_payload(self, seq: int) -> None:
        await self._tables.write("UPDATE outreach.orders SET payload = $1 WHERE seq = $2", b"", seq)

    async def revision(self) -> int:
        ((revision,),) = await self._tables.read("SELECT revision FROM outreach.revisions")
        return int(revision)

    async def counts(self) -> Mapping[str, int]:
        counts = ", ".join(f"(SELECT count(*) FROM outreach.{name})" for name in _COUNTED_TABLES)
        (row,) = await self._tables.read(f"SELECT {counts}")
        return dict(zip(_COUNTED_TABLES, row, strict=True))

    async def close(self) -> None:
        await self._tables.close()

    async def _change(self, work: Callable[[Run], Awaitable[T]]) -> T:
        """Run `work` in a transaction that raises the revision, which invalidates readers' caches."""

        async def change(run: Run) -> T:
            await run("UPDATE outreach.revisions SET revision = revision + 1")
            return await work(run)

        return await self._tables.transaction(change)


async def _add_action(run: Run, action: AdminAction) -> int:
    """Append an action and return its number. A repeated request returns the original action's number."""
    query = "SELECT seq FROM outreach.orders WHERE request = $1 AND request <> ''"
    rows = await run(query, action.request) or await run(_ADD_ACTION, *_action_row(action))
    return int(rows[0][0])


def _endpoint_row(endpoint: Endpoint) -> tuple[Any, ...]:
    return (
        *(endpoint.id, endpoint.organizer, endpoint.url, " ".join(sorted(endpoint.kinds)), endpoint.ordered),
        *(endpoint.on_unknown.value, endpoint.description, endpoint.enabled),
        *(endpoint.created_ms, endpoint.changed_ms, endpoint.rate_per_s, endpoint.format.value),
    )


def _endpoint_from_row(row: Any) -> Endpoint:
    id_, organizer, url, kinds, ordered, on_unknown, description, enabled, *rest = row
    created_ms, changed_ms, rate_per_s, format_ = rest
    options = (frozenset(kinds.split()), bool(ordered), OnUnknown(on_unknown))
    return Endpoint(
        id_,
        organizer,
        url,
        *options,
        description,
        bool(enabled),
        created_ms,
        changed_ms,
        rate_per_s,
        WebhookFormat(format_),
    )


def _action_row(action: AdminAction) -> tuple[Any, ...]:
    filter_json = None if action.wanted is None else msgspec.json.encode(action.wanted).decode()
    return (
        *(action.kind.value, action.organizer, action.created_ms, filter_json, action.target),
        *(" ".join(action.addresses), action.payload, action.by, action.request),
    )


def _action_from_row(row: Any) -> AdminAction:
    kind, organizer, created_ms, filter_json, target, addresses, payload, author, request, seq = row
    notice_filter = None if filter_json is None else _filter_decoder.decode(filter_json)
    address_hashes = tuple(addresses.split())
    return AdminAction(
        AdminActionKind(kind),
        organizer,
        created_ms,
        notice_filter,
        target,
        address_hashes,
        payload,
        author,
        seq,
        request,
    )
