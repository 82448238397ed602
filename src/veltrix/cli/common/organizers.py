"""Checks the option `--organizer`."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

import typer

from veltrix.cli.common.stores import store_exists
from veltrix.domain.organizer_names import FORMER_CANARY_ORGANIZER, ORGANIZER_PATTERN

if TYPE_CHECKING:
    from veltrix.config import Config


def check_organizer(organizer: str) -> None:
    """Raise a usage error for an invalid organizer name."""
    if not ORGANIZER_PATTERN.fullmatch(organizer):
        raise typer.BadParameter(
            f"{organizer!r} is not a valid organizer name; use up to 64 lower-case letters, digits and "
            "hyphens",
            param_hint="--organizer",
        )


def refuse_alias(config: Config, organizer: str | None) -> None:
    """Raise a usage error if the name is an alias, whose links lead to another organizer.

    Only an organizer with the reserved name `FORMER_CANARY_ORGANIZER` can choose a public alias.
    """
    import asyncio

    if organizer and organizer in asyncio.run(_aliases(config)):
        raise typer.BadParameter(
            f"{organizer!r} is an alias; use the stored name {FORMER_CANARY_ORGANIZER}, or another name",
            param_hint="--organizer",
        )


async def _aliases(config: Config) -> tuple[str, ...]:
    from veltrix.adapters.system import SystemClock, SystemEntropy
    from veltrix.foundation.records.brandings import BrandingStore
    from veltrix.ops.stores import documents, links_signer

    # Some commands need no master key, and a list must not create a store.
    if not os.access(config.secrets.master_key_file, os.R_OK) or not store_exists(config, "documents.db"):
        return ()
    async with documents(config) as store:
        return await BrandingStore(store, links_signer(config), SystemEntropy(), SystemClock()).aliases()
