"""Generates the etcd client's protobuf classes. Run this module to update the generated files in src/."""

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

    standard_protos = resources.files("grpc_tools") / "_proto"
    arguments = [f"-I{SOURCE}", f"-I{standard_protos}", f"--python_out={into}", f"--pyi_out={into}", PROTO]
    exit_code = protoc.main(["protoc", *arguments])
    assert not exit_code, f"protoc ended with {exit_code}"


def generated() -> dict[str, str]:
    """Return the freshly generated content of each file, by name."""
    with tempfile.TemporaryDirectory() as folder:
        generate(Path(folder))
        output = Path(folder) / Path(PROTO).parent
        return {name: (output / name).read_text(encoding="utf-8") for name in FILES}


if __name__ == "__main__":
    generate(SOURCE)
