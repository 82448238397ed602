"""The registry of PID files and logs of a local cluster's background processes."""

from pathlib import Path

from veltrix.lab.cluster.processes import Registry


def test_damaged_pid_file_is_treated_as_missing(tmp_path: Path):
    registry = Registry(tmp_path)
    (tmp_path / "run").mkdir()
    for text in ("", "[]", '{"pid": "x"}', '{"pid": 1}'):
        (tmp_path / "run" / "odd.json").write_text(text)
        assert registry.find("odd") is None


def test_log_tail_returns_last_lines_or_empty_text(tmp_path: Path):
    registry = Registry(tmp_path)
    assert registry.log_tail("nobody") == ""
    registry.log("loud").parent.mkdir()
    registry.log("loud").write_text("\n".join(f"line {number}" for number in range(5_000)))
    assert registry.log_tail("loud", 2) == "line 4998\nline 4999"
