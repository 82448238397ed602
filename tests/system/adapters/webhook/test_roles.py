"""In a cluster, registration reads what notification wrote, and can write none of it."""

from __future__ import annotations

import pytest

from tests.support.conformance.on_postgres import OwnNotices, OwnTables, opened_server, postgres_notices
from tests.support.messaging.notices import ENDPOINT, a_notice
from veltrix.adapters.postgres.roles import NOTIFICATION, REGISTRATION
from veltrix.adapters.sql.notification_settings import SqlNotificationSettings
from veltrix.ports.errors import PortError
from veltrix.ports.notification.notices import Planned, Wanted
from veltrix.ports.notification.settings import Endpoint


async def test_registration_reads_notices(tmp_path, postgres_server):
    """Lists, attempts and targets are answered under registration's role; recording is refused."""
    own = await postgres_notices(tmp_path, postgres_server)
    await own.record(0, 0, 1, Planned([a_notice(1)]))
    theirs = OwnNotices(await opened_server(tmp_path, postgres_server, REGISTRATION))
    (found,) = await theirs.search(Wanted("acme"), None, 10)
    assert found.notice.recipient == ENDPOINT
    assert await theirs.attempts(found.notice.id) == []
    assert await theirs.targets([ENDPOINT]) == []
    with pytest.raises(PortError):
        await theirs.record(0, 1, 2, Planned([a_notice(2)]))
    await theirs.close()
    await own.close()


async def test_notification_reads_endpoints(tmp_path, postgres_server):
    """Endpoints, secrets and admin actions are answered under notification's role; a change is refused."""
    notification_settings = SqlNotificationSettings(
        OwnTables(await opened_server(tmp_path, postgres_server, NOTIFICATION))
    )
    assert await notification_settings.endpoints() == []
    assert await notification_settings.secrets([ENDPOINT]) == []
    assert await notification_settings.actions(0, 10) == []
    with pytest.raises(PortError):
        await notification_settings.put_endpoint(Endpoint(ENDPOINT, "acme", "https://example.org/"))
    await notification_settings.close()
