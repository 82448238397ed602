"""Checks that public enum members and commands are documented, and that glossary terms are unique."""

from __future__ import annotations

import pytest

from tests.support.docs import pages
from tests.support.docs.meanings import meanings_of
from veltrix.domain.commands import KINDS
from veltrix.domain.events.event import EventStatus
from veltrix.domain.facts import FactKind
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.domain.outcomes import Outcome
from veltrix.formats.encoding.change_webhooks import ChangeKind
from veltrix.ports.notification.notices import NoticeStatus


@pytest.mark.parametrize(
    "enum_type", [EventStatus, RegistrationStatus, NoticeStatus, Outcome, FactKind, ChangeKind]
)
def test_every_enum_member_has_a_docstring(enum_type):
    """The manual and the AsyncAPI document are generated from these docstrings."""
    meanings = meanings_of(enum_type)
    assert list(meanings) == list(enum_type)
    assert all(len(meaning.split()) >= 2 for meaning in meanings.values())


def test_every_command_has_a_docstring():
    """A dataclass without a docstring gets its signature as one."""
    unexplained = [
        kind for kind, body in KINDS.items() if (body.__doc__ or "").startswith(f"{body.__name__}(")
    ]
    assert unexplained == []


def test_glossary_defines_each_term_once():
    text = pages.read(pages.DOCS / "contributors/glossary.md")
    terms = [term.strip() for row in pages.rows(text) for term in row[0].split(",")]
    assert len(terms) == len(set(terms))
    assert all(len(row) == 3 and row[1][-1] in ".…" for row in pages.rows(text))
