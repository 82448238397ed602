"""Reads the statistics that librdkafka's clients report, and keeps what is useful for operators.

https://github.com/confluentinc/librdkafka/blob/master/STATISTICS.md
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final, Protocol

import msgspec

from veltrix.ports.client_statistics import BrokerFigures, ClientFigures

INTERVAL_MS: Final = 5_000
StatisticsCallback = Callable[[ClientFigures], None]


class KafkaMeters(Protocol):
    """A receiver of client statistics. It is called on the event loop, and must not block or raise."""

    def kafka_client(self, client: str, figures: ClientFigures) -> None:
        """Record the latest statistics of one client of this process."""
        ...


class _Window(msgspec.Struct):
    """Round trip times in µs since the last report."""

    p50: int = 0
    max: int = 0
    cnt: int = 0


class _Broker(msgspec.Struct):
    nodeid: int = -1
    state: str = ""
    txerrs: int = 0
    rxerrs: int = 0
    txretries: int = 0
    req_timeouts: int = 0
    rtt: _Window = msgspec.field(default_factory=_Window)


class _Statistics(msgspec.Struct):
    msg_cnt: int = 0
    msg_size: int = 0
    txmsgs: int = 0
    tx_bytes: int = 0
    rxmsgs: int = 0
    rx_bytes: int = 0
    brokers: dict[str, _Broker] = {}


_decode = msgspec.json.Decoder(_Statistics).decode
_MICROSECONDS_PER_S: Final = 1_000_000


def parse_statistics(text: str) -> ClientFigures:
    """Read a report of librdkafka. Brokers are identified by number; bootstrap addresses are left out.
    librdkafka itself soon leaves out a broker that died."""
    report = _decode(text)
    brokers = {
        str(broker.nodeid): BrokerFigures(
            None if broker.state == "INIT" else broker.state == "UP",  # INIT: no connection was tried yet
            broker.rtt.p50 / _MICROSECONDS_PER_S,
            broker.rtt.max / _MICROSECONDS_PER_S,
            broker.txerrs + broker.rxerrs,
            broker.req_timeouts,
            broker.txretries,
        )
        for broker in report.brokers.values()
        if broker.nodeid >= 0
    }
    return ClientFigures(
        report.msg_cnt,
        report.msg_size,
        report.txmsgs,
        report.tx_bytes,
        report.rxmsgs,
        report.rx_bytes,
        brokers,
    )


def statistics_callback(meters: KafkaMeters | None, client: str) -> StatisticsCallback | None:
    """Return the callback that passes this client's statistics to `meters`, or None without meters."""
    return None if meters is None else partial(meters.kafka_client, client)
