"""SCRAM password verifiers for PostgreSQL roles."""

from __future__ import annotations

import base64
import hashlib
import hmac
import os

import pytest

from veltrix.adapters.postgres.roles import (
    scram_verifier,
)


def test_scram_verifier_matches_rfc_7677_example(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(os, "urandom", lambda _: base64.b64decode("W22ZaJ0SNY7soEsUEjb6gQ=="))
    head, _, keys = scram_verifier("pencil").rpartition("$")
    assert head == "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ=="
    stored_key, server_key = map(base64.b64decode, keys.split(":"))
    auth_message = (
        "n=user,r=rOprNGfwEbeRWgbNEkqO,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,"
        "s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
    )
    signature = hmac.digest(server_key, auth_message.encode(), "sha256")
    assert base64.b64encode(signature) == b"6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="
    proof = base64.b64decode("dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")
    mask = hmac.digest(stored_key, auth_message.encode(), "sha256")
    assert hashlib.sha256(bytes(a ^ b for a, b in zip(proof, mask, strict=True))).digest() == stored_key
