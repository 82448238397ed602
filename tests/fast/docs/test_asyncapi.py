"""Checks that docs/api/asyncapi.yaml describes exactly the webhook messages that are sent.

`document()` generates the description from the code. A webhook message carries a fact, and `FACTS` has a
sample of each kind.
"""

from __future__ import annotations

import json
from functools import cache
from typing import Any

import jsonschema_rs
import pytest
import yaml

from tests.support.docs import pages
from tests.support.docs.asyncapi import document, types
from tests.support.wire.examples import FACTS
from veltrix.formats.encoding.change_webhooks import CHANGE_KINDS
from veltrix.formats.encoding.public_facts import PING, PUBLIC_KINDS, encode_ping, encode_public_fact

ASYNCAPI_FILE = pages.DOCS / "api/asyncapi.yaml"
BASE_URL = "https://tickets.example"


@cache
def load_spec() -> dict[str, Any]:
    spec: dict[str, Any] = yaml.safe_load(ASYNCAPI_FILE.read_text(encoding="utf-8"))
    return spec


def payload_validator(name: str) -> jsonschema_rs.Validator:
    spec = load_spec()
    schema = spec["components"]["messages"][name]["payload"]
    return jsonschema_rs.validator_for({**schema, "components": spec["components"]})


def test_generated_document_is_up_to_date(request):
    if request.config.getoption("--regenerate"):
        text = yaml.safe_dump(
            document(), sort_keys=False, allow_unicode=True, width=160, default_flow_style=None
        )
        ASYNCAPI_FILE.write_text(text, encoding="utf-8")
    assert load_spec() == document(), "pytest --regenerate tests/fast/docs/test_asyncapi.py"


def test_every_subscribable_kind_and_the_ping_have_a_described_message():
    messages = load_spec()["components"]["messages"]
    assert set(messages) == {kind.value for kind in PUBLIC_KINDS} | CHANGE_KINDS | {"endpoint.ping"}
    assert {message["name"] for message in messages.values()} == set(types())
    assert all(len(message["summary"].split()) >= 2 for message in messages.values())


@pytest.mark.parametrize("kind", sorted(PUBLIC_KINDS))
def test_posted_fact_matches_only_its_own_schema(kind):
    posted = json.loads(encode_public_fact(FACTS[kind], BASE_URL, ()))
    payload_validator(kind).validate(posted)
    other = "event.created" if kind != "event.created" else "event.ended"
    assert not payload_validator(other).is_valid(posted)
    assert not payload_validator(kind).is_valid({**posted, "sequence": 7})


def test_ping_matches_its_schema():
    posted = json.loads(encode_ping("ntc_1", "acme", "ep_1", 0, BASE_URL))
    assert posted["type"] == PING
    payload_validator("endpoint.ping").validate(posted)


def test_every_reference_resolves():
    spec = load_spec()

    def follow(value: Any) -> None:
        if isinstance(value, dict):
            if "$ref" in value:
                target: Any = spec
                for part in value["$ref"].removeprefix("#/").split("/"):
                    target = target[part]
            for child in value.values():
                follow(child)
        elif isinstance(value, list):
            for child in value:
                follow(child)

    follow(spec)
