"""Veltrix: event registration and ticketing."""

from typing import Any

__version__: str


def __getattr__(name: str) -> Any:
    """Look up `__version__` lazily, because reading the package metadata takes 60 ms."""
    if name != "__version__":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from importlib.metadata import version

    globals()[name] = installed_version = version("veltrix")
    return installed_version
