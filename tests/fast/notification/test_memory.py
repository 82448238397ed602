"""Tests for `RecentFacts`, which caches a notice's fact between planning and sending."""

from __future__ import annotations

from typing import Any

from veltrix.notification.notice_data import RecentFacts


def test_full_cache_evicts_the_oldest_entry():
    recent = RecentFacts(most=3)
    fact: Any = object()
    for notice in ("one", "two", "three"):
        recent.put(notice, fact, None)
    assert recent.take("one") == (fact, None)
    recent.put("four", fact, None)
    recent.put("five", fact, None)
    kept = [notice for notice in ("one", "two", "three", "four", "five") if recent.take(notice)]
    assert kept == ["three", "four", "five"]
