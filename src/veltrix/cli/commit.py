"""Finds the version and the Git commit that this program was built from."""

from __future__ import annotations

from pathlib import Path


def version_string() -> str:
    """Return the program's name and version, with the short commit hash if it is known."""
    from veltrix import __version__  # this reads the package's metadata

    commit_hash = commit()
    if not commit_hash:
        return f"veltrix {__version__}"
    return f"veltrix {__version__} ({commit_hash[:8]})"


def commit() -> str:
    """Return the commit hash from the package or from the surrounding Git checkout, or "" if unknown."""
    commit_file = Path(__file__).parents[1] / "commit.txt"
    if commit_file.is_file():
        return commit_file.read_text("utf-8").strip()
    checkout = Path(__file__).parents[3]
    if not (checkout / ".git").exists():
        return ""
    import subprocess

    command = ["git", "-C", str(checkout), "rev-parse", "HEAD"]
    try:
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()  # noqa: S603 - ours
    except (OSError, subprocess.CalledProcessError):
        return ""
