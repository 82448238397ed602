"""Processes that outlive the command that started them."""

from pathlib import Path

from veltrix.lab.cluster.processes import Registry


def test_a_damaged_pid_file_names_nobody(tmp_path: Path):
    """What cannot be read is as good as absent."""
    registry = Registry(tmp_path)
    (tmp_path / "run").mkdir()
    for text in ("", "[]", '{"pid": "x"}', '{"pid": 1}'):
        (tmp_path / "run" / "odd.json").write_text(text)
        assert registry.find("odd") is None


def test_the_last_words_of_a_log_are_its_end(tmp_path: Path):
    """Of a long log the last lines are shown, and of none nothing."""
    registry = Registry(tmp_path)
    assert registry.log_tail("nobody") == ""
    registry.log("loud").parent.mkdir()
    registry.log("loud").write_text("\n".join(f"line {number}" for number in range(5_000)))
    assert registry.log_tail("loud", 2) == "line 4998\nline 4999"
