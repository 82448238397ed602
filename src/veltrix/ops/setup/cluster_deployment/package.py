"""Keeps the package that a cluster runs in the cluster's directory, for later commands and for a recovery."""

from __future__ import annotations

from pathlib import Path
from zipfile import is_zipfile

import veltrix
from veltrix.ops.setup.cluster_files.inputs import invalid_input
from veltrix.ops.setup.cluster_files.private_files import write_private


def cluster_package(directory: Path, new_package: Path | None) -> Path:
    """Return the kept package of this version, after storing `new_package`. Raises `ConfigError`.

    The package must have this program's version, because this program generates the package's configuration.
    """
    kept = directory / "package" / f"veltrix-{veltrix.__version__}-py3-none-any.whl"
    if new_package:
        if new_package.name != kept.name or not is_zipfile(new_package):
            remedy = "run the command with the version that you deploy, and keep the file's name"
            raise invalid_input(new_package, f"is not the package {kept.name}", remedy)
        write_private(kept.parent, {kept.name: new_package.read_bytes()})
    if not kept.exists():
        remedy = (
            f"use the version that the cluster runs, or run: veltrix cluster deploy --package {kept.name}"
        )
        raise invalid_input(kept, "does not exist", remedy)
    return kept


def discard_other_packages(deployed: Path) -> None:
    """Delete the kept packages of other versions, which the cluster needs until a deployment succeeds."""
    for package in set(deployed.parent.glob("*.whl")) - {deployed}:
        package.unlink()
