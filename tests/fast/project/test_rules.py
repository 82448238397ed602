"""Tests that the project's custom lint rules report violations and accept allowed code.

Each rule gets a source snippet and yields findings. "Outside world" means clocks, randomness, threads, the
environment and files. "Late binding" means setting a callback after construction, and an "exemption" is a
comment that silences the linter or type checker.
"""

from pathlib import PurePosixPath

import pytest

from tests.support.project import names, rules
from veltrix.domain import limits


def source_path(path: str) -> PurePosixPath:
    """Return a file's path as the checkers get it."""
    return PurePosixPath("veltrix") / path


@pytest.mark.parametrize(
    "source",
    [
        "import time",
        "from time import monotonic",
        "import concurrent.futures",
        "from os import environ",
        "import os\nos.environ['HOME']",
        "import os as system\nsystem.getenv('HOME')",
        "from datetime import datetime\ndatetime.now()",
        "import datetime as dt\ndt.datetime.now(dt.UTC)",
        "from datetime import date\ndate.today()",
        "import asyncio\nasync def f():\n    await asyncio.to_thread(print)",
        "import asyncio\nasync def f():\n    await asyncio.get_running_loop().run_in_executor(None, print)",
        "open('file')",
        "import uuid",
        "from secrets import token_bytes",
        "from importlib import import_module",
    ],
)
@pytest.mark.parametrize(
    "path",
    [
        "domain/events/event.py",
        "formats/encoding/wire.py",
        "services/processing/processor.py",
        "new_feature/api.py",
    ],
)
def test_direct_use_of_clocks_randomness_threads_environment_or_files_is_reported(path, source):
    assert len(list(rules.outside_world_findings(source, source_path(path)))) == 1


@pytest.mark.parametrize(
    ("path", "source"),
    [
        ("adapters/system.py", "import time, secrets\nfrom datetime import datetime\ndatetime.now()"),
        ("cli.py", "import os\nos.environ"),
        ("services/processing/ticker.py", "async def tick(clock):\n    return clock.now()"),
        ("registration/api.py", "from datetime import UTC, datetime\ndatetime.fromtimestamp(0, UTC)"),
        ("registration/api.py", "import os.path\nos.path.join('a', 'b')"),
        ("domain/events/event.py", "from datetime import time\ntime(12, 0)"),
        ("services/processing/processor.py", "import asyncio\nasync def f():\n    await asyncio.sleep(0)"),
    ],
)
def test_allowed_uses_pass(path, source):
    """The same names in other packages, and similar names, give no finding."""
    assert list(rules.outside_world_findings(source, source_path(path))) == []


@pytest.mark.parametrize("source", ["hash('a')", "id(object())"])
def test_hash_and_id_are_reported_only_in_the_domain(source):
    """Their results differ between processes, but a replay must be deterministic."""
    assert len(list(rules.outside_world_findings(source, source_path("domain/events/event.py")))) == 1
    assert list(rules.outside_world_findings(source, source_path("services/processing/processor.py"))) == []


@pytest.mark.parametrize(("source", "findings"), [("", 1), ("x = 1", 1), ("'Purpose.'\ndef f(): ...", 0)])
def test_a_module_without_a_docstring_is_found(source, findings):
    assert len(list(rules.docstring_findings(source))) == findings


def test_long_functions_are_found():
    """A function of 61 lines is found by its qualified name, one of 60 is not."""
    body = "        x = 1\n" * 60
    long = f"class C:\n    def long(self):\n{body}"
    assert list(rules.long_functions(long)) == [("C.long", 61)]
    assert list(rules.long_functions(long.removesuffix("        x = 1\n"))) == []


def test_test_names_of_fewer_than_three_words_are_reported():
    too_short = "class T:\n    def test_refund(self): ...\nasync def test_late_refund(): ..."
    assert len(list(rules.short_test_name_findings(too_short))) == 2
    assert (
        list(rules.short_test_name_findings("def helper(): ...\ndef test_late_refund_is_refused(): ..."))
        == []
    )


@pytest.mark.parametrize(
    ("source", "findings"),
    [
        ("assert time.process_time() - began_s < 1", 1),
        ("took_s = monotonic() - began_s\nassert took_s <= 30", 1),
        ("assert time.monotonic() - began_s >= 0.3", 0),
        ("assert loop.time() - began_s < 1", 0),
    ],
)
def test_upper_limits_on_real_time_are_found(source, findings):
    assert len(list(rules.time_limit_findings(source))) == findings


@pytest.mark.parametrize(
    ("comment", "findings"),
    [
        ("# noqa", 1),
        ("# noqa: S104", 1),
        ("# noqa: S104, PLR0913", 1),
        ("# type: ignore[arg-type]", 1),
        ("# type: ignore[arg-type]  # noqa: S104", 1),
        ("# ruff: noqa: S104", 1),
        ("# noqa: S104 - the demo listens everywhere on purpose", 0),
        ("# type: ignore[arg-type]  # the stub lags behind the library", 0),
        ("# noqa: S104 - head of a run\ny = 2  # noqa: S104\nz = 3  # noqa: S104", 0),
        ("# noqa: S104 - head of a run\ny = 2  # noqa: PLR0913", 1),
        ("# noqa: S104 - head of a run\n\ny = 2  # noqa: S104", 1),
        ("# an ordinary comment", 0),
    ],
)
def test_exemptions_without_a_reason_are_found(comment, findings):
    """An exemption needs a reason in its comment, or in that of an equal one on the line above."""
    assert len(list(rules.exemption_findings(f"x = 1  {comment}\n"))) == findings


@pytest.mark.parametrize(
    ("statement", "findings"),
    [
        ("self.notify: Callable[[str], None] | None = None", 1),
        ("self.notify: Callable[[], None] = lambda: None", 1),
        ("self.notify: Notify | None = None", 1),
        ("self.notify: Finder | None = None", 1),
        ("other.notify = self.notify", 1),
        ("self.size, other.parts.notify = 0, self.notify", 1),
        ("self.notify: Notify | None = other", 0),
        ("self._listener: Notify | None = None", 0),
        ("self.task: Task | None = None", 0),
    ],
)
def test_late_binding_in_a_constructor_is_found(statement, findings):
    """An empty public slot for a callable is found, and so is filling in an argument's attribute."""
    source = (
        "Notify = Callable[[str], None]\n"
        "class Finder(Protocol):\n    def __call__(self): ...\n"
        f"class Shop:\n    def __init__(self, other):\n        {statement}\n"
    )
    assert len(list(rules.late_binding_findings(source))) == findings


def test_late_binding_in_a_class_body_is_found():
    """A slot on the class is found, unless it is a field of a dataclass, which the constructor takes."""
    source = "class Shop:\n    notify: Callable[[], None] | None = None\n"
    assert list(rules.late_binding_findings(source)) == [
        "2: notify is filled in later; make it a constructor argument"
    ]
    assert list(rules.late_binding_findings(f"@dataclass\n{source}")) == []


@pytest.mark.parametrize(
    ("source", "findings"),
    [
        ('"""As 0.7.0 stored it."""', 1),
        ('x = 1\n"""Empty up to release 0.3."""', 1),
        ("x = 1  # since 1.3.0", 1),
        ("# Under rules\n# version 9, it was missing.", 1),
        ('def f():\n    """Up to version 10 of the\n    business rules."""', 1),
        ("# Rules 1 to 10 lack it.", 1),
        (f"# Rules {limits.BASE_RULES} decide it.", 0),
        ("# Litestream 0.5.10 listens on 0.0.0.0 after 0.3 s. Holder version 1 is the buyer.", 0),
        ('OLDEST = "0.7.0"', 0),
    ],
)
def test_earlier_releases_are_found_outside_history_and_upgrades(source, findings):
    def count(path):
        return len(list(rules.earlier_release_findings(f"{source}\n", source_path(path))))

    assert count("features/invoices/bills.py") == findings
    assert count("features/upgrades/drafts.py") == count("domain/history/accounts.py") == 0


def test_registry_hosts_are_found():
    """A line that names a package registry is found in upper or lower case; other hosts are accepted."""
    host = "files." + "Python" + "Hosted" + ".org"
    assert list(rules.registry_findings(f"first\nhttps://{host}/packages\n")) == [
        "2: names a package registry"
    ]
    assert list(rules.registry_findings("https://docs.python.org/3/")) == []


@pytest.mark.parametrize(
    "source",
    [
        "ticket.spot",
        "class SpotChoice: ...",
        "def end_practice(): ...",
        "for category in types: ...",
        "CATEGORIES_MAX = 50",
        "def cancel(seat: int | None): ...",
        "seats: tuple[Ticket, ...]",
        "card: PassTerms | None",
        "box: EncryptedPayload",
        "ticket: str",
    ],
)
def test_a_stored_name_in_place_of_a_term_is_reported(source):
    assert len(list(names.python_findings(source))) == 1


@pytest.mark.parametrize(
    "source",
    [
        'seat: str = field(name="spot")',
        'open_event(categories=[{"key": "std"}])',
        "seats: int",
        "card: EventCard",
        "box_office.open()",
        "suppression.category",
        "hotspot = 1",
    ],
)
def test_strings_keywords_and_other_meanings_are_accepted(source):
    assert not list(names.python_findings(source))


def test_templates_may_have_stored_names_only_in_strings_and_the_keys_of_texts():
    source = '<a href="/spots">{{ t.spots.change }}</a>{{ field("category") }}\n{{ ticket.spot }}'
    assert list(names.template_findings(source)) == ["2: ticket.spot needs the term seat"]
