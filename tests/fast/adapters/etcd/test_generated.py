"""The generated messages of the etcd client match their .proto file."""

from __future__ import annotations

from tests.support.etcd.generated import PROTO, SOURCE, generated


def test_committed_modules_match_grpcio_tools_output():
    folder = (SOURCE / PROTO).parent
    for name, text in generated().items():
        assert (folder / name).read_text(encoding="utf-8") == text, (
            f"run python -m tests.support.etcd.generated: {name}"
        )
