"""Fixtures that shorten the service's cache lifetimes and polling intervals.

Use `pytest.mark.usefixtures`.
"""

import pytest

from veltrix.domain import limits
from veltrix.features.messaging import message_sending


@pytest.fixture
def nothing_is_cached(monkeypatch):
    """Disable the short-lived caches of branding and series pages, so that changes show at once."""
    monkeypatch.setattr(limits, "BRANDING_FRESH_S", 0.0)
    monkeypatch.setattr(limits, "SERIES_PAGE_FRESH_S", 0.0)


@pytest.fixture
def frequent_polls(monkeypatch):
    """Make the background workers poll for work every 10 ms."""
    monkeypatch.setattr("veltrix.foundation.jobs.due_times.JOB_POLL_S", 0.01)
    monkeypatch.setattr("veltrix.services.notification.admin_actions.ACTION_POLL_S", 0.01)
    monkeypatch.setattr("veltrix.services.notification.dispatcher.NOTICE_POLL_S", 0.01)
    monkeypatch.setattr(message_sending, "PAUSE_MS", 10)
