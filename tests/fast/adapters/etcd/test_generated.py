"""The generated messages of the etcd client match their .proto file."""

from __future__ import annotations

from tests.support.etcd.generated import PROTO, SOURCE, generated


def test_what_is_committed_is_what_is_generated():
    """The generated modules are those that the locked grpcio-tools make of the .proto."""
    folder = (SOURCE / PROTO).parent
    for name, text in generated().items():
        assert (folder / name).read_text(encoding="utf-8") == text, (
            f"run python -m tests.support.etcd.generated: {name}"
        )
