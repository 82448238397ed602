"""Invented calibration data (the resource cost of each kind of request) for capacity planning tests.

A `Cost` has the CPU seconds spent by the HTTP server (`http_s`), the process that accepts or refuses orders
(`decider_s`), the load generator (`generator_s`) and the TLS proxy (`proxy_s`).
"""

from __future__ import annotations

from veltrix import __version__
from veltrix.features.planning.inputs import Calibration, Cost, Costs, Setup

COSTS = Costs(
    page=Cost(http_s=400e-6, decider_s=0.0, generator_s=300e-6, sent_bytes=20_000),
    sold_out_page=Cost(http_s=400e-6, decider_s=0.0, generator_s=300e-6, sent_bytes=20_000),
    reload=Cost(http_s=100e-6, decider_s=0.0, generator_s=50e-6, sent_bytes=300),
    form=Cost(http_s=100e-6, decider_s=0.0, generator_s=100e-6, sent_bytes=4_000),
    renderings=Cost(),  # caching an event's forms, once per process
    seats_poll=Cost(http_s=100e-6, decider_s=0.0, generator_s=50e-6, sent_bytes=400),
    refusal=Cost(http_s=500e-6, decider_s=100e-6, generator_s=200e-6, sent_bytes=600),
    free_order=Cost(http_s=600e-6, decider_s=300e-6, generator_s=200e-6, sent_bytes=1_000),
    paid_order=Cost(http_s=700e-6, decider_s=400e-6, generator_s=200e-6, sent_bytes=1_200),
    question=Cost(http_s=10e-6, decider_s=1e-6, generator_s=5e-6),
    ticket=Cost(http_s=1_000e-6, decider_s=0.0, generator_s=400e-6, sent_bytes=15_000),
    online_payment=Cost(http_s=5_000e-6, decider_s=1_000e-6, generator_s=1_000e-6, sent_bytes=10_000),
    mail_s=800e-6,
    ecdsa_handshake=Cost(sent_bytes=3_000, proxy_s=300e-6),
    rsa_handshake=Cost(sent_bytes=4_000, proxy_s=2_000e-6),
    process_bytes=100 * 2**20,
    connection_bytes=20_000,
    restart_s=3.0,
)
SETUP = Setup(cores=2, memory_bytes=4 * 2**30, http_processes=1)
CALIBRATION = Calibration(
    version=__version__, machine="invented", measured_ms=1_790_000_000_000, costs=COSTS, setup=SETUP
)
