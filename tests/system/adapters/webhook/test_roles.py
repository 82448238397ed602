"""Tests that the services' PostgreSQL roles have read-only access to each other's webhook tables.

The registration service owns the endpoints, and the notification service owns the notices (queued
deliveries).
"""

from __future__ import annotations

import pytest

from tests.support.conformance.on_postgres import ClosingNotices, ClosingTables, open_pool, postgres_notices
from tests.support.messaging.notices import ENDPOINT, make_notice
from veltrix.adapters.postgres.roles import NOTIFICATION, REGISTRATION
from veltrix.adapters.sql.notification_settings import SqlNotificationSettings
from veltrix.ports.errors import PortError
from veltrix.ports.notification.notices import NoticeFilter, PlannedNotices
from veltrix.ports.notification.settings import Endpoint


async def test_registration_role_can_read_but_not_write_notices(tmp_path, postgres_server):
    writer = await postgres_notices(tmp_path, postgres_server)
    await writer.record(partition=0, after_seq=0, upto_seq=1, planned=PlannedNotices([make_notice(1)]))
    reader = ClosingNotices(await open_pool(tmp_path, postgres_server, REGISTRATION))
    (delivery,) = await reader.search(NoticeFilter("acme"), before=None, limit=10)
    assert delivery.notice.recipient == ENDPOINT
    assert await reader.attempts(delivery.notice.id) == []
    assert await reader.targets([ENDPOINT]) == []
    with pytest.raises(PortError):
        await reader.record(partition=0, after_seq=1, upto_seq=2, planned=PlannedNotices([make_notice(2)]))
    await reader.close()
    await writer.close()


async def test_notification_role_can_read_but_not_write_endpoints(tmp_path, postgres_server):
    notification_settings = SqlNotificationSettings(
        ClosingTables(await open_pool(tmp_path, postgres_server, NOTIFICATION))
    )
    assert await notification_settings.endpoints() == []
    assert await notification_settings.secrets([ENDPOINT]) == []
    assert await notification_settings.actions(after_seq=0, limit=10) == []
    with pytest.raises(PortError):
        await notification_settings.put_endpoint(Endpoint(ENDPOINT, "acme", "https://example.org/"))
    await notification_settings.close()
