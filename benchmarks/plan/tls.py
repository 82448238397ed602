"""`python -m benchmarks.plan.tls`: compares the planned cost of TLS with the CPU time of nginx.

nginx has the shipped configuration, and answers one request on each new connection by itself.
"""

import http.client
import ssl
import subprocess
import time
from contextlib import closing
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from tests.support.deploy.nginx import nginx
from tests.support.engines import free_port
from veltrix.features.planning.inputs import Tls
from veltrix.lab.browsers.costs import ProcessTree
from veltrix.lab.calibration.handshakes import handshake_costs

_CONNECTIONS = 300
_ROUNDS = 3


def nginx_s(directory: Path, tls: Tls) -> float:
    """Return the CPU time of a connection, with the certificate that the calibration left in `directory`."""
    port, certificate = free_port(), directory / f"{tls}.pem"
    context = ssl.create_default_context(cafile=certificate)
    context.check_hostname = False
    command = nginx(directory, port, f"127.0.0.1:{free_port()}", (certificate, certificate))
    with subprocess.Popen(command) as process:
        try:
            while not (directory / "pid").exists():
                assert process.poll() is None, "nginx did not start"
                time.sleep(0.05)
            tree = ProcessTree(process.pid)
            before_s = tree.cpu_s()
            for _ in range(_CONNECTIONS):
                with closing(http.client.HTTPSConnection("127.0.0.1", port, context=context)) as connection:
                    connection.request("GET", "/time")
                    assert b"now_ms" in connection.getresponse().read()
            return (tree.cpu_s() - before_s) / _CONNECTIONS
        finally:
            process.terminate()


def main() -> None:
    """Measure in turns, and print the medians."""
    for tls in (Tls.ECDSA, Tls.RSA):
        pairs = []
        for _ in range(_ROUNDS):
            with TemporaryDirectory(prefix="veltrix-tls-") as name:
                pairs.append((handshake_costs(Path(name))[tls].proxy_s, nginx_s(Path(name), tls)))
        planned_s, real_s = map(median, zip(*pairs, strict=True))
        print(f"{tls}: the planner assumes {planned_s * 1e6:,.0f} µs, nginx takes {real_s * 1e6:,.0f} µs")


if __name__ == "__main__":
    main()
