"""Tests of the validation, limits and ownership of passkeys (WebAuthn) in the organizer console.

`sign_in()` returns the simulated browser of a new team member, by default an owner.
"""

from __future__ import annotations

import inspect

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.passkeys import submit_credential
from veltrix.domain import limits
from veltrix.pages.console.access.passkeys import Passkey
from veltrix.ports.members import Role


@pytest.mark.parametrize(
    "credential", ["", "{}", "[1]", '{"rawId": "é", "response": {"clientDataJSON": "e30"}}', "x" * 9_000]
)
async def test_malformed_credential_is_refused_with_error_page(credential):
    async with running_console() as (platform, _, sign_in):
        page = await submit_credential(platform, credential)
        assert page.status_code == 400
        assert "The passkey was not accepted" in page.text
        ada = await sign_in()
        await ada.open("/console/account")
        assert "not accepted" in await ada.send({"credential": credential}, "/console/account/passkey")


async def test_passkeys_are_limited_and_private_to_each_member():
    """Ada's passkeys are written directly to the store, which the test finds through the page's handler."""
    async with running_console() as (platform, sign_ins, sign_in):
        ada, bo = await sign_in(), await sign_in(Role.MANAGER)
        first, second = await sign_ins.members.members("acme")
        ada_id = first.id if first.role is Role.OWNER else second.id
        (account_pages,) = {
            inspect.unwrap(operation.handler).__self__
            for endpoint in platform.service.app.paths.routes
            for operation in endpoint.operations.values()
            if operation.name == "console_account"
        }
        passkey_store = account_pages._passkeys._records
        for number in range(limits.PASSKEYS_PER_MEMBER_MAX):
            passkey = Passkey(f"Key {number}", credential=b"c", public_key=b"k")
            await passkey_store.add(
                passkey_store.new("acme", f"k{number}", passkey, created_ms=number, about=ada_id)
            )
        assert "Key 3" in await ada.open("/console/account")
        assert "Too many passkeys" in await ada.send({"name": "x"}, "/console/account/passkey")
        assert "Key 3" not in await bo.open("/console/account")
        for action in ("remove", "rename"):
            await bo.open("/console/account")
            await bo.send({"action": action, "passkey": "k3"}, "/console/account/passkey")
            assert bo.page.status_code == 404
        assert "Key 3" in await ada.open("/console/account")
