"""A local test double of a relay of drand, the public randomness beacon that draws use.

It creates real BLS signatures with a test key, so its proofs never verify against drand's quicknet chain.
"""

from __future__ import annotations

import json
import re
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from enum import Enum, auto
from hashlib import sha256
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from py_arkworks_bls12381 import G2Point, Scalar

from veltrix.adapters.drand.signatures import message_point
from veltrix.domain.draws.protocol import QUICKNET, round_at, round_time_ms

_PRIVATE_KEY = Scalar(int.from_bytes(b"only for tests", "big"))
PUBLIC_KEY = (G2Point() * _PRIVATE_KEY).to_compressed_bytes().hex()

REAL_ROUNDS = {
    123: "b75c69d0b72a5d906e854e808ba7e2accb1542ac355ae486d591aa9d43765482e26cd02df835d3546d23c4b13e0dfc92",
    1000: "b44679b9a59af2ec876b1a6b1ad52ea9b1615fc3982b19576350f93447cb1125e342b73a8dd2bacbe47e4b6b63ed5e39",
    10024141: (
        "8c87caf26bb4f5e9fdfad5ddf739ff8683344f8cf04a8c381225ff067557b5d9d51937eed765fcef21971bf5ddef44bb"
    ),
}
"""Signatures of quicknet, as published by drand (the League of Entropy)."""


def sign(round_number: int, private_key: Scalar = _PRIVATE_KEY) -> str:
    return (message_point(round_number) * private_key).to_compressed_bytes().hex()


class Fault(Enum):
    """A way in which the relay misbehaves.

    `SILENT` never responds, `DRIPS` sends an endless slow body, and `FLOODS` sends an oversized one.
    `OTHER_ROUND` and `OTHER_KEY` return a wrong signature.
    """

    DOWN = auto()
    HANGS_UP = auto()
    SILENT = auto()
    DRIPS = auto()
    FLOODS = auto()
    REDIRECTS = auto()
    NOT_JSON = auto()
    OTHER_ROUND = auto()
    OTHER_KEY = auto()


class DrandDouble:
    """The relay's state. Rounds appear `late_ms` after their quicknet time, as measured by `now_ms`.

    `fault` applies to every request. `recorded` signatures replace the generated ones.
    """

    def __init__(self, url: str, now_ms: Callable[[], int]) -> None:
        self.url = url
        self.now_ms = now_ms
        self.late_ms = 0
        self.fault: Fault | None = None
        self.recorded: dict[int, str] = {}
        self.requested: list[str] = []
        self.stopped = threading.Event()

    @property
    def settings(self) -> dict[str, str]:
        """The environment of a platform that uses this double."""
        return {"VELTRIX_DRAWS_BEACON_URLS": self.url, "VELTRIX_DRAWS_TEST_BEACON_KEY": PUBLIC_KEY}

    def response(self, path: str) -> tuple[int, bytes]:
        match = re.fullmatch(rf"/{QUICKNET.chain_hash}/public/(\d{{1,18}}|latest)", path)
        if match is None:
            return 404, b""
        round_number = round_at(self.now_ms() - self.late_ms) if match[1] == "latest" else int(match[1])
        if self.now_ms() < round_time_ms(round_number) + self.late_ms:
            return 425, b""
        signature = {
            Fault.OTHER_ROUND: sign(round_number + 1),
            Fault.OTHER_KEY: sign(round_number, Scalar(7)),
        }.get(self.fault) or self.recorded.get(round_number, sign(round_number))
        randomness = sha256(bytes.fromhex(signature)).hexdigest()
        body = json.dumps({"round": round_number, "randomness": randomness, "signature": signature}).encode()
        return {
            Fault.DOWN: (503, body),
            Fault.REDIRECTS: (302, body),
            Fault.FLOODS: (200, body + b" " * 100_000),
            Fault.NOT_JSON: (200, b"<html>Please sign in to this network</html>"),
        }.get(self.fault, (200, body))


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        double = self.server.double
        double.requested.append(self.path)
        if double.fault is Fault.SILENT:
            double.stopped.wait()
        if double.fault in (Fault.SILENT, Fault.HANGS_UP):
            return
        status, body = double.response(self.path)
        with suppress(ConnectionError):
            self.send_response(status)
            self.send_header("location", "/elsewhere")
            self.end_headers()
            while double.fault is Fault.DRIPS and not double.stopped.wait(0.05):
                self.wfile.write(b" ")
            self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def drand_double(now_ms: Callable[[], int] = lambda: time.time_ns() // 1_000_000) -> Iterator[DrandDouble]:
    """Run the double in a thread, so that it responds even while the caller's event loop is busy."""
    with ThreadingHTTPServer(("127.0.0.1", 0), _Handler) as server:
        double = server.double = DrandDouble(f"http://127.0.0.1:{server.server_port}", now_ms)
        thread = threading.Thread(target=server.serve_forever, args=(0.02,), name="drand double")
        thread.start()
        try:
            yield double
        finally:
            double.stopped.set()
            server.shutdown()
            thread.join()
