"""Delays packets between two network devices, for kernels without `sch_netem`.

Run as a process: python -m veltrix.lab.cluster.relay DEVICE DEVICE MILLISECONDS
"""

from __future__ import annotations

import select
import socket
import sys
import time
from collections import deque
from typing import Final

_ALL_PROTOCOLS: Final = 3
_SOL_PACKET: Final = 263
# Passes each frame's pending offload work (checksums, segmentation) along with the frame.
_PACKET_VNET_HDR: Final = 15
_PACKET_IGNORE_OUTGOING: Final = 23
_FRAME_MAX_BYTES: Final = 70_000
_BUFFER_BYTES: Final = 16 * 1024 * 1024


def open_device(device: str) -> socket.socket:
    """Return a socket that receives and sends whole frames on a device."""
    raw_socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(_ALL_PROTOCOLS))
    raw_socket.setsockopt(_SOL_PACKET, _PACKET_VNET_HDR, 1)
    raw_socket.setsockopt(_SOL_PACKET, _PACKET_IGNORE_OUTGOING, 1)
    raw_socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BUFFER_BYTES)
    raw_socket.bind((device, _ALL_PROTOCOLS))
    raw_socket.setblocking(False)
    return raw_socket


def relay(left: socket.socket, right: socket.socket, delay_s: float) -> None:
    """Forward frames in both directions after a delay, in order. Never returns."""
    peer_of = {left: right, right: left}
    # Each item is (due time, destination, frame). The delay is constant, so the first item is due first.
    queue: deque[tuple[float, socket.socket, bytes]] = deque()
    while True:
        timeout_s = max(0.0, queue[0][0] - time.monotonic()) if queue else None
        ready, _, _ = select.select([left, right], [], [], timeout_s)
        due_s = time.monotonic() + delay_s
        for source in ready:
            try:
                queue.append((due_s, peer_of[source], source.recv(_FRAME_MAX_BYTES)))
            except OSError:
                continue  # the device went down for a moment
        while queue and queue[0][0] <= time.monotonic():
            _, destination, frame = queue.popleft()
            try:
                destination.send(frame)
            except OSError:
                continue  # lost, as on a network


if __name__ == "__main__":
    relay(open_device(sys.argv[1]), open_device(sys.argv[2]), int(sys.argv[3]) / 1000)
