"""A sample summer camp whose registration form uses every question option."""

from __future__ import annotations

from typing import Any

from tests.support.platform import Platform, order_body

PDF = b"""%PDF-1.7
% signed by a parent
1 0 obj <</Type /Catalog /Pages 2 0 R>> endobj
2 0 obj <</Type /Pages /Kids [3 0 R] /Count 1>> endobj
3 0 obj <</Type /Page /Parent 2 0 R /MediaBox [0 0 595 842]>> endobj
trailer <</Root 1 0 R>>
%%EOF"""
_CHILD = {"scope": "seat", "categories": ["child"], "required": True}
CONSENT = {"key": "consent", "label": "Consent form", "kind": "file", **_CHILD}
QUESTIONS: list[dict[str, Any]] = [
    {"key": "born", "label": "Date of birth", "kind": "date", "min_age": 8, "max_age": 14, **_CHILD},
    {"key": "allergies", "label": "Any allergies?", "kind": "yes_no", **_CHILD},
    {"key": "which", "label": "Which?", "only_if": {"question": "allergies", "answers": ["true"]}, **_CHILD},
    CONSENT | {"allow_later": True, "help": "Sign <this>: https://example.org/form.pdf"},
    {"key": "cakes", "label": "Cakes", "kind": "number", "minimum": 0, "maximum": 2.5},
]
CAMP: dict[str, Any] = {
    "pools": [{"key": "main", "capacity": 30}],
    "categories": [{"key": "child", "title": "Child"}, {"key": "helper", "title": "Helper"}],
    "attendee_names": True,
    "form": {"questions": QUESTIONS},
}


def child(name: str = "Mia", email: str | None = None, **answers: Any) -> dict[str, Any]:
    """Build the request JSON of one child's ticket."""
    answers = {"born": "2021-01-01", "allergies": False} | answers
    return {"category": "child", "attendee": {"name": name, "email": email}, "answers": answers}


def family(*tickets: dict[str, Any], parent: str = "Ada", **fields: Any) -> dict[str, Any]:
    """Build the request body with which a parent orders these tickets."""
    return order_body(parent, **fields) | {"seats": list(tickets)}


async def upload(platform: Platform, event: str, content: bytes = PDF, name: str = "form.pdf") -> str:
    """Upload a file, and return the value to submit as the answer to a file question."""
    response = await platform.public.post(
        f"/v1/events/{event}/answer-files", params={"name": name}, content=content
    )
    assert response.status_code == 200, response.text
    return str(response.json()["answer"])


def faulty_fields(response: Any) -> list[str]:
    return [] if response.is_success else [error["field"] for error in response.json()["errors"]]
