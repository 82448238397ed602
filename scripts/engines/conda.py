"""Installs conda-forge's packages with rattler, the conda project's library, so that no conda is needed."""

import asyncio
import os
from pathlib import Path
from threading import Lock

import yaml

from scripts.engines.commands import Failed
from scripts.engines.directory import DOWNLOADS

_CACHE = DOWNLOADS / "conda"
_solving = Lock()


def install(folder: Path, package: str, version: str) -> None:
    """Install a package and its dependencies. Its programs are then in the folder's bin/."""
    import rattler  # most runs install nothing

    async def solve_and_install() -> None:
        alias = _channel_alias()
        channel = rattler.Channel("conda-forge", rattler.ChannelConfig(alias) if alias else None)
        client = rattler.Client.default_client()
        with _solving:  # the first one downloads the package list for all
            records = await rattler.solve(
                [channel],
                [f"{package}=={version}"],
                gateway=rattler.Gateway(_CACHE / "lists", client=client),
                virtual_packages=rattler.VirtualPackage.detect(),
            )
        await rattler.install(
            records,
            folder,
            _CACHE / "packages",
            client=client,
            execute_link_scripts=False,
            show_progress=False,
        )

    try:
        asyncio.run(solve_and_install())
    except Exception as error:  # rattler's errors have no common class
        raise Failed(f"conda-forge: {error}") from error


def _channel_alias() -> str | None:
    """Return the mirror that the user has set for conda."""
    file = Path(os.environ.get("CONDARC") or Path.home() / ".condarc")
    settings = yaml.safe_load(file.read_text()) if file.is_file() else None
    return os.environ.get("CONDA_CHANNEL_ALIAS") or (settings or {}).get("channel_alias")
