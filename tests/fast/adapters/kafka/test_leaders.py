"""Tests of waiting for the leaders of new partitions, which a busy cluster is slow to elect."""

from __future__ import annotations

from unittest.mock import AsyncMock

import pytest

from veltrix.adapters.kafka import KafkaSettings
from veltrix.adapters.kafka.topics import Admin, Topic, prepare_topics, wanted_settings
from veltrix.ports.errors import Unavailable

SETTINGS = KafkaSettings(("127.0.0.1:1",))


@pytest.mark.parametrize("exists", [False, True], ids=["first attempt", "repeated attempt"])
async def test_preparing_names_the_topic_without_leaders_and_the_fix(monkeypatch, exists):
    topics = {
        name: Topic(name, exists, partitions=1, replicas=1, settings=settings)
        for name, settings in wanted_settings(SETTINGS, 1).items()
    }
    monkeypatch.setattr(Admin, "__init__", lambda *_: None)
    monkeypatch.setattr(Admin, "topics", AsyncMock(return_value=topics))
    monkeypatch.setattr(Admin, "create", AsyncMock())
    monkeypatch.setattr(Admin, "_has_leaders", AsyncMock(side_effect=lambda name, _: name != SETTINGS.facts))
    with pytest.raises(Unavailable, match=f"{SETTINGS.facts} has a partition without a leader; check that"):
        await prepare_topics(SETTINGS, partitions=1, replication=1, min_insync=1, reply_partitions=1)
