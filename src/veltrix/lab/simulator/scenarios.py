"""Reads and writes scenarios: simulation plans that are saved as JSON because they once revealed a failure.

A plan lists faults (strikes) and client arrivals (visits). It reproduces the same run only with the same
Python version and wire version (the encoding of commands), so loading rejects other versions.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Any, Final

from veltrix.domain import limits
from veltrix.formats.encoding.wire import COMMAND_VERSION
from veltrix.lab.simulator.disasters.run import DISASTERS
from veltrix.lab.simulator.environment import LOWERED_DRAW_LIMITS, LOWERED_LIMITS
from veltrix.lab.simulator.faults import FAULTS, Strike
from veltrix.lab.simulator.plans import Plan, Visit
from veltrix.ports.simulated import SITES

FORMAT_VERSION: Final = 1
PYTHON_VERSION: Final = f"{sys.version_info.major}.{sys.version_info.minor}"
SECONDS_MAX: Final = 3_600.0
ENTRIES_MAX: Final = 100_000
_FIELDS: Final = frozenset(
    {
        "scenario",
        "wire",
        "python",
        "found",
        "mutant",
        "complaint",
        "seed",
        "seconds",
        "strikes",
        "visits",
        "sites",
        "bounds",
        "conference",
        "disaster",
    }
)


class ScenarioError(Exception):
    """A scenario cannot be run: the field, what is wrong with it, and what to do."""

    def __init__(self, field: str, fault: str, remedy: str) -> None:
        super().__init__(f"{field}: {fault}. {remedy}")
        self.field = field
        self.fault = fault
        self.remedy = remedy


@dataclass(frozen=True, slots=True)
class Scenario:
    """A plan and the reason for saving it. `mutant` names the planted bug that it was made with, if any."""

    plan: Plan
    found: str
    """A note on why the scenario was saved."""
    complaint: str = ""
    """The violation that the run reported."""
    mutant: str = ""
    python: str = PYTHON_VERSION
    wire: int = COMMAND_VERSION


def to_text(scenario: Scenario) -> str:
    """Return the scenario as it is written to a file."""
    plan = scenario.plan
    document = {
        "scenario": FORMAT_VERSION,
        "wire": scenario.wire,
        "python": scenario.python,
        "found": scenario.found,
        "mutant": scenario.mutant,
        "complaint": scenario.complaint,
        "seed": plan.seed,
        "seconds": plan.seconds,
        "sites": dict(plan.sites),
        "bounds": dict(plan.bounds),
        "conference": plan.conference,
        "disaster": plan.disaster,
    }
    strikes = [
        {"number": strike.number, "at_s": strike.at_s, "fault": strike.fault} for strike in plan.strikes
    ]
    visits = [{"number": visit.number, "at_s": visit.at_s} for visit in plan.visits]
    fields = [f"  {json.dumps(key)}: {json.dumps(value)}" for key, value in document.items()]
    fields += [_list_field("strikes", strikes), _list_field("visits", visits)]
    return "{\n" + ",\n".join(fields) + "\n}\n"


def _list_field(name: str, entries: Collection[object]) -> str:
    """Format a JSON field whose list has one entry on each line."""
    if not entries:
        return f'  "{name}": []'
    lines = ",\n".join(f"    {json.dumps(entry)}" for entry in entries)
    return f'  "{name}": [\n{lines}\n  ]'


def from_text(text: str, *, any_python: bool = False) -> Scenario:
    """Read a scenario. `any_python` also accepts those of other Python versions. Raises `ScenarioError`."""
    try:
        document = json.loads(text)
    except ValueError as error:
        raise ScenarioError(
            "the file", f"it is not valid JSON ({error})", "Give a file that `shrink` wrote"
        ) from None
    if not isinstance(document, dict):
        raise ScenarioError("the file", "it is not a JSON object", "Give a file that `shrink` wrote")
    _check_versions(document, any_python=any_python)
    unknown = sorted(document.keys() - _FIELDS)
    if unknown:
        raise ScenarioError(unknown[0], "unknown field", "Remove it")
    reader = _Reader(document)
    plan = Plan(
        seed=reader.number("seed", int, 0, 2**63),
        seconds=float(reader.number("seconds", (int, float), 0, SECONDS_MAX)),
        strikes=tuple(reader.entries("strikes", _strike)),
        visits=tuple(reader.entries("visits", _visit)),
        sites=tuple(reader.named_numbers("sites", SITES).items()),
        bounds=tuple(
            reader.named_numbers(
                "bounds", LOWERED_LIMITS | LOWERED_DRAW_LIMITS, maximum=float(limits.UNDECIDED_MAX)
            ).items()
        ),
        conference=reader.boolean("conference"),
        disaster=reader.text("disaster"),
    )
    if plan.disaster and plan.disaster not in DISASTERS:
        raise ScenarioError("disaster", "unknown name", f"Use one of {', '.join(DISASTERS)}")
    return Scenario(
        plan,
        found=reader.text("found"),
        complaint=reader.text("complaint"),
        mutant=reader.text("mutant"),
        python=document["python"],
        wire=document["wire"],
    )


def _check_versions(document: dict[str, Any], *, any_python: bool) -> None:
    """Refuse other formats and versions."""
    if document.get("scenario") != FORMAT_VERSION:
        raise ScenarioError(
            "scenario", f"unknown format {document.get('scenario')!r}, not {FORMAT_VERSION}",
            "Make a new one: `veltrix simulate shrink SEED`",
        )  # fmt: skip
    if document.get("wire") != COMMAND_VERSION:
        raise ScenarioError(
            "wire", f"it has wire version {document.get('wire')!r}, this Veltrix has {COMMAND_VERSION}",
            "Make a new one, or run the version that made it",
        )  # fmt: skip
    python = document.get("python")
    if not isinstance(python, str):
        raise ScenarioError(
            "python",
            "it is missing or not a string",
            f'Name the Python that made it, such as "{PYTHON_VERSION}"',
        )
    if python != PYTHON_VERSION and not any_python:
        raise ScenarioError(
            "python", f"Python {python} made it; under Python {PYTHON_VERSION} the run would differ",
            f"Run it with Python {python}",
        )  # fmt: skip


class _Reader:
    """Reads fields of a document, with an error message for each mistake."""

    def __init__(self, document: dict[str, Any]) -> None:
        self._document = document

    def number(self, field: str, kind: Any, minimum: float, maximum: float) -> Any:
        return _number(self._document, field, field, kind, minimum, maximum)

    def text(self, field: str) -> str:
        value = self._document.get(field, "")
        if not isinstance(value, str):
            raise ScenarioError(field, "it is not a string", "Use a string")
        return value

    def boolean(self, field: str) -> bool:
        value = self._document.get(field, False)
        if not isinstance(value, bool):
            raise ScenarioError(field, "it is not true or false", "Use one of them")
        return value

    def entries(self, field: str, read: Callable[[dict[str, Any], str], Any]) -> list[Any]:
        entries = self._document.get(field)
        if not isinstance(entries, list) or len(entries) > ENTRIES_MAX:
            raise ScenarioError(
                field, f"it is not a list of at most {ENTRIES_MAX:,} entries", "Use such a list"
            )
        parsed = []
        for index, entry in enumerate(entries):
            location = f"{field}[{index}]"
            if not isinstance(entry, dict):
                raise ScenarioError(
                    location, "it is not an object", 'Use an object such as {"number": 0, "at_s": 1.5}'
                )
            parsed.append(read(entry, location))
        return parsed

    def named_numbers(
        self, field: str, allowed_names: Collection[str], maximum: float = 1.0
    ) -> dict[str, float]:
        """Read an object of names and numbers."""
        values = self._document.get(field, {})
        if not isinstance(values, dict):
            raise ScenarioError(field, "it is not an object", "Use an object of names and numbers")
        for name in values:
            if name not in allowed_names:
                raise ScenarioError(
                    f"{field}.{name}", "unknown name", f"Use one of {', '.join(sorted(allowed_names))}"
                )
            _number(values, name, f"{field}.{name}", (int, float), 0, maximum)
        return values


def _strike(entry: dict[str, Any], location: str) -> Strike:
    fault = entry.get("fault")
    if fault not in FAULTS:
        known = ", ".join(sorted(FAULTS))
        raise ScenarioError(f"{location}.fault", f"unknown fault {fault!r}", f"Use one of {known}")
    return Strike(*_number_and_time(entry, location), fault)


def _visit(entry: dict[str, Any], location: str) -> Visit:
    return Visit(*_number_and_time(entry, location))


def _number_and_time(entry: dict[str, Any], location: str) -> tuple[int, float]:
    number = _number(entry, "number", f"{location}.number", int, 0, 2**31)
    return number, float(_number(entry, "at_s", f"{location}.at_s", (int, float), 0, 2 * SECONDS_MAX))


def _number(entry: dict[str, Any], key: str, location: str, kind: Any, minimum: float, maximum: float) -> Any:
    value = entry.get(key)
    if not isinstance(value, kind) or isinstance(value, bool) or not minimum <= value <= maximum:
        fault = f"{value!r} is not a number from {minimum:,} to {maximum:,}"
        raise ScenarioError(location, fault, "Use such a number")
    return value
