"""Generates the etcd client's messages from its .proto; run as a module, it writes them."""

from __future__ import annotations

import tempfile
from importlib import resources
from pathlib import Path

from tests.support.paths import ROOT

SOURCE = ROOT / "src"
PROTO = "veltrix/adapters/etcd/rpc.proto"
FILES = ("rpc_pb2.py", "rpc_pb2.pyi")


def generate(into: Path) -> None:
    """Compile the .proto file into `into`, with the same layout as src/."""
    from grpc_tools import protoc

    shipped = resources.files("grpc_tools") / "_proto"
    arguments = [f"-I{SOURCE}", f"-I{shipped}", f"--python_out={into}", f"--pyi_out={into}", PROTO]
    failed = protoc.main(["protoc", *arguments])
    assert not failed, f"protoc ended with {failed}"


def generated() -> dict[str, str]:
    """Return the freshly generated content of each file, by name."""
    with tempfile.TemporaryDirectory() as folder:
        generate(Path(folder))
        output = Path(folder) / Path(PROTO).parent
        return {name: (output / name).read_text(encoding="utf-8") for name in FILES}


if __name__ == "__main__":
    generate(SOURCE)
