"""A fixture for the stores of notices (queued mails and webhooks) and settings, on SQLite and PostgreSQL."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.conformance.on_postgres import postgres_notices, postgres_outreach
from veltrix.adapters.sql.notification_settings import SqlNotificationSettings
from veltrix.adapters.sqlite import OutreachFile, SqliteNotices


@pytest.fixture(params=["sqlite", "postgres"])
async def stores(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[tuple[Any, Any]]:
    """Yield the notice store and the settings store on a real database."""
    notices: Any
    notification_settings: Any
    if request.param == "sqlite":
        notices = await SqliteNotices.open(tmp_path / "notices.db")
        notification_settings = SqlNotificationSettings(await OutreachFile.open(tmp_path / "outreach.db"))
    else:
        server = request.getfixturevalue("postgres_server")
        notices = await postgres_notices(tmp_path, server)
        notification_settings = await postgres_outreach(tmp_path, server)
    yield notices, notification_settings
    await notices.close()
    await notification_settings.close()
