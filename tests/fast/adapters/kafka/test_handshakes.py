"""Tests that a client gives a busy broker no further TLS handshakes to compute."""

import asyncio

import pytest
from confluent_kafka import Producer

from veltrix.adapters.kafka import KafkaSettings
from veltrix.adapters.kafka.settings import durable_producer_config

BACKLOG_S = 4


@pytest.mark.extended
async def test_a_client_waits_for_a_slow_handshake():
    connections = asyncio.Queue()
    async with await asyncio.start_server(
        lambda _reader, writer: connections.put_nowait(writer), "127.0.0.1", 0
    ) as broker:
        settings = KafkaSettings((f"127.0.0.1:{broker.sockets[0].getsockname()[1]}",), security="tls")
        producer = Producer(durable_producer_config(settings) | {"log_level": 0})
        writers = [await connections.get()]
        await asyncio.sleep(BACKLOG_S)
        del producer
        writers += [connections.get_nowait() for _ in range(connections.qsize())]
        for writer in writers:
            writer.close()
    assert len(writers) == 1
