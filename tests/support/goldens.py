"""Compares test output with the golden files under tests/golden.

`pytest --regenerate` rewrites them. Review the diff before committing it.
"""

from __future__ import annotations

import pytest

from tests.support.paths import GOLDEN


class Goldens:
    """A checker of golden files, which rewrites them first if `regenerate` is true."""

    def __init__(self, *, regenerate: bool) -> None:
        self.regenerate = regenerate

    def check(self, name: str, actual: bytes, *, frozen: bool = False) -> None:
        """Assert that `actual` equals the golden file `name`. A frozen file is never rewritten."""
        path = GOLDEN / name
        if self.regenerate and not (frozen and path.exists()):
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(actual)
        assert path.exists(), f"{path} is missing; pytest --regenerate writes it"
        remedy = "is that what you want? pytest --regenerate"
        if frozen:
            remedy = "released bytes never change; a field that is new needs the type AddedLater"
        assert actual == path.read_bytes(), f"differs from {path}; {remedy}"


@pytest.fixture
def goldens(request: pytest.FixtureRequest) -> Goldens:
    return Goldens(regenerate=bool(request.config.getoption("--regenerate")))
