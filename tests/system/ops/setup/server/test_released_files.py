"""`veltrix setup` recognizes the files that release 1.0.0 wrote."""

import pytest

from tests.support.cluster.releases import COMMIT_OF_1_0_0, released_file
from veltrix.ops.setup.server.files import file_steps

UNITS = ["systemd/veltrix.service", "systemd/veltrix-backup.service", "systemd/veltrix-backup.timer"]


@pytest.mark.parametrize("template", ["proxies/Caddyfile", *UNITS])
@pytest.mark.parametrize("edit", ["", "# ours\n"])
def test_file_is_replaced_unless_it_was_edited(tmp_path, template, edit):
    path = tmp_path / template.partition("/")[2]
    text = released_file(COMMIT_OF_1_0_0, f"deploy/{template}")
    path.write_text(text.replace("tickets.example.org", "example.org").replace(":8080", ":9000") + edit)
    for step in file_steps(path, "new\n"):
        step.action()
    assert path.read_text().endswith(edit or "new\n")
