"""Tests of the validation, limits and ownership of passkeys (WebAuthn) in the organizer console.

The imported `send` submits a credential to the passkey sign-in form.
"""

from __future__ import annotations

import inspect

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.passkeys import submit_credential
from veltrix.domain import limits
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
    """The test reaches the passkey store through the account page's handler, and fills it to Ada's limit."""
    async with running_console() as (platform, sign_ins, sign_in):
        ada, bo = await sign_in(), await sign_in(Role.MANAGER)
        owner, manager = await sign_ins.members.members("acme")
        (pages,) = {
            inspect.unwrap(operation.handler).__self__
            for endpoint in platform.service.app.paths.routes
            for operation in endpoint.operations.values()
            if operation.name == "console_account"
        }
        records = pages._passkeys._records
        for number in range(limits.PASSKEYS_PER_MEMBER_MAX):
            value = records._type(f"Key {number}", b"c", b"k")
            about = owner.id if owner.role is Role.OWNER else manager.id
            await records.add(records.new("acme", f"k{number}", value, number, about=about))
        assert "Key 3" in await ada.open("/console/account")
        assert "Too many passkeys" in await ada.send({"name": "x"}, "/console/account/passkey")
        assert "Key 3" not in await bo.open("/console/account")
        for action in ("remove", "rename"):
            await bo.open("/console/account")
            await bo.send({"action": action, "passkey": "k3"}, "/console/account/passkey")
            assert bo.page.status_code == 404
        assert "Key 3" in await ada.open("/console/account")
