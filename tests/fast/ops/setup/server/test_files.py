"""`veltrix setup` replaces its own files, and keeps the operator's."""

import pytest

from veltrix.ops.setup.server.files import file_steps


def apply(path, text):
    steps = list(file_steps(path, text))
    for step in steps:
        step.action()
    return [step.description.split()[0] for step in steps]


def test_own_file_is_replaced_only_if_its_text_changes(tmp_path):
    path = tmp_path / "veltrix.service"
    assert [apply(path, text) for text in ("one\n", "one\n", "two\n")] == [["Write"], [], ["Write"]]
    assert path.read_text().endswith("\ntwo\n")


def test_edited_file_stays_and_a_change_is_proposed_until_it_is_merged(tmp_path):
    path = tmp_path / "Caddyfile"
    apply(path, "one\n")
    path.write_text(edited := path.read_text() + "ours\n")
    assert [apply(path, text) for text in ("one\n", "two\n", "two\n")] == [[], ["Keep"], ["Keep"]]
    assert path.read_text() == edited

    path.write_text((tmp_path / "Caddyfile.veltrix").read_text() + "ours\n")
    assert apply(path, "two\n") == []


@pytest.mark.parametrize(("paths", "step"), [('"-/mnt/typo"', "Write"), ('"-/mnt/typo" "-/ours"', "Keep")])
def test_writable_paths_of_1_0_0_are_replaced_unless_one_was_added(tmp_path, paths, step):
    path = tmp_path / "directories.conf"
    path.write_text(f"[Service]\nReadWritePaths={paths}\n")
    assert apply(path, "new\n") == [step]
