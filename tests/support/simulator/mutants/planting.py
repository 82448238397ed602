"""Injects a deliberate bug (mutant) by patching a module's source at import time.

No file is modified. Patches must be installed before Veltrix is imported, so each mutant runs in its own
process (`tests.support.simulator.mutants.search`).
"""

from __future__ import annotations

import builtins
import re
import symtable
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from importlib.abc import MetaPathFinder
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import CodeType, ModuleType

HARMLESS_FAULTS = ("duplicate",)
"""A harmless set of faults. Bugs in the rules need many decisions, which other faults prevent."""


class StalePatchError(Exception):
    """A patch no longer fits the source, so the mutant must be updated."""


@dataclass(frozen=True, slots=True)
class Patch:
    """A text replacement in a module. `before` must occur exactly once."""

    module: str
    before: str
    after: str

    def apply_to(self, source: str) -> str:
        """Return the patched source, or raise `StalePatchError`."""
        count = source.count(self.before)
        if count != 1:
            raise StalePatchError(f"{self.module} has this text {count} times, not once:\n{self.before}")
        return source.replace(self.before, self.after)


@dataclass(frozen=True, slots=True)
class Mutant:
    """A deliberate bug.

    `breaks` names the violated invariant, and `complaint` is a regular expression for that invariant's error
    message. No other error counts as detection.

    The search tries at most `seeds` runs with the given `features` and `faults`. A `rare` bug needs more runs
    than the test suite can afford. `equivalent` explains why the mutant behaves like the real code, in which
    case every run must pass.
    """

    name: str
    breaks: str
    patches: tuple[Patch, ...]
    seeds: int = 100
    equivalent: str = ""
    rare: bool = False
    faults: tuple[str, ...] = ()
    features: tuple[str, ...] = ()
    complaint: str = ""

    def own_complaints(self, complaints: Sequence[str]) -> list[str]:
        """Return the error messages that match `complaint`."""
        return [complaint for complaint in complaints if re.search(self.complaint, complaint)]


class _Loader(SourceFileLoader):
    """Loads a module from its changed source."""

    def __init__(self, name: str, path: str, patches: Sequence[Patch]) -> None:
        super().__init__(name, path)
        self._patches = patches

    def get_code(self, fullname: str) -> CodeType:
        """Compile the patched source, bypassing the bytecode cache."""
        source = self.get_source(fullname)
        assert source is not None, "a module has a source"
        for patch in self._patches:
            source = patch.apply_to(source)
        return self.source_to_code(source.encode(), self.get_filename(fullname))


class _Finder(MetaPathFinder):
    def __init__(self, patches: Sequence[Patch]) -> None:
        self._patches = patches

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Return the normal spec with a patching loader, or None if the module has no patches."""
        patches = [patch for patch in self._patches if patch.module == name]
        spec = PathFinder.find_spec(name, path) if patches else None
        if spec is None or spec.origin is None:
            return None
        spec.loader = _Loader(name, spec.origin, patches)
        return spec


def plant(mutant: Mutant) -> None:
    """Apply the mutant's patches to all future imports."""
    for patch in mutant.patches:
        assert patch.module not in sys.modules, f"{patch.module} is imported already"
    sys.meta_path.insert(0, _Finder(mutant.patches))


def check(mutant: Mutant) -> None:
    """Raise `StalePatchError` unless every patch of the mutant fits the source as it is.

    A replacement must not use an undefined name: its `NameError` would count as finding the bug.
    """
    for module in {patch.module for patch in mutant.patches}:
        spec = PathFinder.find_spec(module.rpartition(".")[2], _folders(module))
        if spec is None or spec.origin is None:
            raise StalePatchError(f"there is no module {module}")
        source = original = SourceFileLoader(module, spec.origin).get_source(module) or ""
        for patch in mutant.patches:
            if patch.module == module:
                source = patch.apply_to(source)
        compile(source, spec.origin, "exec")
        if undefined := _undefined_globals(source) - _undefined_globals(original):
            raise StalePatchError(f"{module} does not define {', '.join(sorted(undefined))}")


def _undefined_globals(source: str) -> set[str]:
    """Return the global names that the source reads, but neither defines nor imports."""
    top = symtable.symtable(source, "<mutant>", "exec")
    defined = {symbol.get_name() for symbol in top.get_symbols() if symbol.is_local()}
    used: set[str] = set()
    tables = [top]
    while tables:
        table = tables.pop()
        tables += table.get_children()
        used |= {symbol.get_name() for symbol in table.get_symbols() if symbol.is_global()}
    return used - defined - set(dir(builtins))


def _folders(module: str) -> list[str]:
    """Return the folder of a module's package, without importing anything but the package Veltrix itself."""
    import veltrix

    *packages, _ = module.split(".")
    return ["/".join([folder, *packages[1:]]) for folder in veltrix.__path__]
