"""Tests for `RecentFacts`, a bounded cache that keeps the fact behind each notice (queued mail) until the
mail is sent.
"""

from __future__ import annotations

from typing import Any

from veltrix.services.notification.caches import RecentFacts


def test_full_cache_evicts_the_oldest_entry():
    """`take` removes "one", so "four" still fits, and "five" evicts "two"."""
    recent = RecentFacts(max_size=3)
    fact: Any = object()
    for notice_id in ("one", "two", "three"):
        recent.put(notice_id, fact)
    assert recent.take("one") == fact
    recent.put("four", fact)
    recent.put("five", fact)
    kept = [notice_id for notice_id in ("one", "two", "three", "four", "five") if recent.take(notice_id)]
    assert kept == ["three", "four", "five"]
