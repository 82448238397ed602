"""Tests that the text catalogue covers every error code and has no unused texts.

A problem is an API error response, and `STATUS` maps its code to an HTTP status. A refusal is a problem
caused by the business rules. A fault is a validation error of one field, and comes with a remedy.
"""

from __future__ import annotations

import ast
from pathlib import Path
from typing import Annotated

import msgspec
import pytest
from msgspec import Meta

import veltrix
from veltrix.domain.outcomes import Refusal
from veltrix.formats.texts import CONSOLE_LANGUAGES, texts
from veltrix.foundation.web.problem_codes import REFUSALS, STATUS, fault_text, problem_text
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import decode_body

pytestmark = pytest.mark.extended

PACKAGE = Path(veltrix.__file__).parent


def test_every_refusal_has_a_status():
    """Every refusal is in the catalogue, in order of precedence, with the status of a client error."""
    assert list(REFUSALS) == list(Refusal)
    assert all(400 <= status < 500 for status in REFUSALS.values())


@pytest.mark.parametrize("language", CONSOLE_LANGUAGES)
def test_every_problem_has_a_title_and_a_detail_sentence(language):
    assert set(texts(language, "problems")) == set(STATUS)
    for code in STATUS:
        words = problem_text(code, language)
        assert words.title.strip()
        assert words.detail.endswith(".")


@pytest.mark.parametrize("language", CONSOLE_LANGUAGES)
def test_every_fault_has_a_remedy(language):
    """Each fault says what is wrong and how to fix it, and a translation differs from the English text."""
    for code in texts(language, "faults"):
        for text in fault_text(code, language):
            assert (text["other"] if isinstance(text, dict) else text).strip()
        assert language == CONSOLE_LANGUAGES[0] or fault_text(code, language) != fault_text(
            code, CONSOLE_LANGUAGES[0]
        )


def test_every_fault_code_in_the_source_has_a_text():
    known = texts("en", "faults")
    used_codes = set()
    for path in (source_file for source_file in PACKAGE.rglob("*.py") if "lab" not in source_file.parts):
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            if isinstance(node, ast.Call) and ast.unparse(node.func).endswith(("Fault", "FaultAt", "_fault")):
                used_codes |= {
                    argument.value for argument in node.args[1:2] if isinstance(argument, ast.Constant)
                }
    assert len(used_codes) > 100
    assert used_codes <= set(known)


def test_every_fault_text_is_used():
    code = "".join(path.read_text(encoding="utf-8") for path in PACKAGE.rglob("*.py"))
    assert [fault for fault in texts("en", "faults") if f'"{fault}"' not in code] == []


def test_no_page_text_key_collides_with_a_dict_attribute():
    """A template would get the attribute instead of the text."""
    assert [key for key in texts("en", "pages") if hasattr(dict, key)] == []


def test_every_page_text_is_used():
    """Keys with one of `dynamic_prefixes` are built at run time, so a text search cannot find them."""
    sources = [
        *PACKAGE.glob("pages/site/*/templates/*.html"),
        *PACKAGE.rglob("*.py"),
    ]
    source_text = "".join(path.read_text(encoding="utf-8") for path in sources)
    dynamic_prefixes = [
        "status_",
        "lead_",
        "done_",
        "not_open_",
        "in_",
        "mail_",
        "offer_",
        "changed_",
        "keep_",
        "back_",
        "owed_",
        "money_paid_",
        "refund_part_",
        "sent_",
        "given_",
        "pay_transfer_",
        "several_whole_",
    ]
    unused = [
        key
        for key in texts("en", "pages")
        if key not in source_text and not key.startswith(tuple(dynamic_prefixes))
    ]
    assert unused == []


class Sized(msgspec.Struct):
    """A struct with each kind of size constraint."""

    text: Annotated[str, Meta(min_length=3, max_length=254)] = "fine"
    name: Annotated[str, Meta(min_length=1)] = "fine"
    rows: Annotated[list[int], Meta(min_length=1, max_length=2)] | msgspec.UnsetType = msgspec.UNSET
    named: Annotated[dict[str, int], Meta(max_length=1)] = {}
    count: Annotated[int, Meta(ge=1, le=50)] = 1
    share: Annotated[float, Meta(ge=0.5)] = 1.0


@pytest.mark.parametrize(
    ("field", "value", "message"),
    [
        ("text", "a" * 400, "is too long; use at most 254 characters"),
        ("text", "a", "is too short; use at least 3 characters"),
        ("text", "", "is blank; give a text"),
        ("name", "", "is blank; give a text"),
        ("rows", [], "has too few entries; give at least 1"),
        ("rows", [1, 2, 3], "has too many entries; use at most 2"),
        ("named", {"a": 1, "b": 2}, "has too many entries; use at most 1"),
        ("count", 0, "is too small; give at least 1"),
        ("count", 51, "is too large; give at most 50"),
        ("share", 0.1, "is too small; give at least 0.5"),
    ],
)
def test_size_violations_are_explained_with_their_limit(field, value, message):
    with pytest.raises(Problem) as problem:
        decode_body(msgspec.json.Decoder(Sized), msgspec.json.encode({field: value}))
    errors = problem.value.body("en", "").errors
    assert errors
    (explained,) = errors
    assert f"{explained.field}: {explained.fault}; {explained.remedy}" == f"/{field}: {message}"
