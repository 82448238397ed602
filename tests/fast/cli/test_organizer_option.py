"""No command takes the public alias of `veltrix-doctor` for another, empty organizer."""

import asyncio

import pytest

from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import load_config
from veltrix.foundation.records.brandings import BrandingStore, StoredBranding
from veltrix.ops.stores import documents, links_signer


async def save_alias(config, alias):
    signer = links_signer(config)
    async with documents(config) as store:
        brandings = BrandingStore(store, signer, SystemEntropy(), SystemClock())
        await brandings.save("veltrix-doctor", "", StoredBranding(aliases=(alias,)))


@pytest.mark.parametrize(
    "command",
    [
        "endpoint create https://127.0.0.1:1/hook",
        "endpoint list",
        "event list",
        "key create",
        "member invite",
        "member list",
        "notice list",
        "notice release",
        "notice replay",
        "suppression add ada@example.org",
        "suppression list",
        "suppression remove ada@example.org",
    ],
)
def test_alias_is_refused_with_the_name_to_use(run_in_process, tmp_path, command):
    data = str(tmp_path / "data")
    assert run_in_process("member", "invite", "--organizer", "veltrix-doctor", "--data", data).returncode == 0
    asyncio.run(save_alias(load_config(None, data=data).config, "jazz"))
    result = run_in_process(*command.split(), "--organizer", "jazz", "--data", data)
    assert result.returncode == ExitCode.USAGE, result.stdout
    assert "use the stored name veltrix-doctor" in result.stderr
