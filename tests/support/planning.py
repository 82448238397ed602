"""Sample calibration data (the resource cost of each kind of request) for capacity planning tests."""

from __future__ import annotations

from veltrix import __version__
from veltrix.planning.inputs import Calibration, Cost, Costs, Setup

COSTS = Costs(
    page=Cost(400e-6, 0.0, 300e-6, 20_000),
    sold_out_page=Cost(400e-6, 0.0, 300e-6, 20_000),
    reload=Cost(100e-6, 0.0, 50e-6, 300),
    form=Cost(100e-6, 0.0, 100e-6, 4_000),
    renderings=Cost(),
    seats_poll=Cost(100e-6, 0.0, 50e-6, 400),
    refusal=Cost(500e-6, 100e-6, 200e-6, 600),
    free_order=Cost(600e-6, 300e-6, 200e-6, 1_000),
    paid_order=Cost(700e-6, 400e-6, 200e-6, 1_200),
    question=Cost(10e-6, 1e-6, 5e-6),
    ticket=Cost(1_000e-6, 0.0, 400e-6, 15_000),
    online_payment=Cost(5_000e-6, 1_000e-6, 1_000e-6, 10_000),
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
