"""`veltrix setup` backs up the data of an earlier version before anything converts it."""

import pytest

from tests.support.released.stored import PREVIOUS_FIRST
from veltrix.app.data_directory import DataDirectory
from veltrix.config import load
from veltrix.ops.backup import back_up
from veltrix.ops.setup.server.update import needs_update
from veltrix.ports.errors import Mismatch


def test_only_the_data_of_an_earlier_version_needs_an_update(tmp_path):
    data = DataDirectory(tmp_path, tmp_path / "master.key")
    assert not needs_update(data)
    data.log.touch()
    assert needs_update(data)
    data.note_version()
    assert not needs_update(data)
    (tmp_path / "version").write_text("10.0.0\n")
    with pytest.raises(Mismatch, match=r"converted by version 10\.0\.0"):
        needs_update(data)


@pytest.mark.alike
@pytest.mark.parametrize("release", PREVIOUS_FIRST, ids=lambda release: release.folder.name)
async def test_backup_does_not_convert_the_data_of_a_release(tmp_path, release):
    data = tmp_path / "data"
    data.mkdir()
    release.unpack_embedded(data)
    before = {file: file.read_bytes() for file in data.glob("*.db")}
    config = load(environ={"VELTRIX_DATA_DIRECTORY": str(data)}).config
    assert (await back_up(config, tmp_path / "backups", None, None, lambda *_: None)).passed
    assert [file.name for file in data.glob("*.db") if file.read_bytes() != before.get(file)] == []
