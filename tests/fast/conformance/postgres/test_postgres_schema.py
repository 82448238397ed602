"""The databases: migrations, constraints, rights of roles, and remains of destroyed keys."""

from __future__ import annotations

import base64
import hashlib
import hmac
import os

import pytest

from veltrix.adapters.postgres.roles import (
    scram_verifier,
)


def test_a_password_is_known_by_its_verifier_alone(monkeypatch: pytest.MonkeyPatch):
    """The example of RFC 7677: with its salt, the verifier's keys give the signature that the RFC gives."""
    monkeypatch.setattr(os, "urandom", lambda _: base64.b64decode("W22ZaJ0SNY7soEsUEjb6gQ=="))
    head, _, keys = scram_verifier("pencil").rpartition("$")
    assert head == "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ=="
    stored, server = map(base64.b64decode, keys.split(":"))
    said = (
        "n=user,r=rOprNGfwEbeRWgbNEkqO,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,"
        "s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
    )
    signature = hmac.digest(server, said.encode(), "sha256")
    assert base64.b64encode(signature) == b"6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="
    proof = base64.b64decode("dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")
    mask = hmac.digest(stored, said.encode(), "sha256")
    assert hashlib.sha256(bytes(a ^ b for a, b in zip(proof, mask, strict=True))).digest() == stored
