"""Installs the tested release of Litestream."""

from __future__ import annotations

import platform
import tarfile
from hashlib import sha256
from io import BytesIO
from pathlib import Path
from typing import Final

from veltrix.adapters.outbound.blocking import environment_proxy, open_response, read_at_most
from veltrix.adapters.sqlite.durable_files import write_durably
from veltrix.adapters.sqlite.litestream.program import RELEASE
from veltrix.domain import limits
from veltrix.ports.errors import Unavailable

_LITESTREAM_ARCHIVE_MAX_BYTES: Final = 128 * 1024 * 1024

URL: Final = f"https://github.com/benbjohnson/litestream/releases/download/v{RELEASE}"
ARCHIVES: Final = {
    "x86_64": ("x86_64", "d3687b9fd0f2e9426bbd3da828429ff3f1dfc5c9b74d54fdf028e4ee510e7dea"),
    "aarch64": ("arm64", "922a09e6a7ac67f2095571894dc6382e94e1dd4cdd9674883ddf1a8e74ab982d"),
}
"""Litestream's name for each architecture, and the SHA-256 of its archive."""
_REMEDY: Final = f"install Litestream {RELEASE} in /usr/local/bin yourself, and run this again"


def install_litestream(target: Path) -> None:
    """Download and verify Litestream, and write it to `target`. Raises `Unavailable` before writing."""
    if platform.machine() not in ARCHIVES:
        raise Unavailable(f"no Litestream is pinned for {platform.machine()}; {_REMEDY}")
    architecture, checksum = ARCHIVES[platform.machine()]
    url = f"{URL}/litestream-{RELEASE}-linux-{architecture}.tar.gz"
    try:
        with open_response("GET", url, limits.REPLICA_REQUEST_S, proxy=environment_proxy(url)) as response:
            if not response.is_success:
                raise OSError(f"HTTP Error {response.status_code}: {response.reason_phrase}")
            content = read_at_most(response, _LITESTREAM_ARCHIVE_MAX_BYTES)
    except (OSError, ValueError) as error:
        raise Unavailable(f"{url} cannot be downloaded ({error}); {_REMEDY}") from error
    if sha256(content).hexdigest() != checksum:
        raise Unavailable(f"{url} does not have the expected checksum; {_REMEDY}")
    with tarfile.open(fileobj=BytesIO(content)) as archive:
        program = archive.extractfile("litestream")
        assert program is not None, "the checksum covers the archive's layout"
        write_durably(target, program.read())
    target.chmod(0o755)
