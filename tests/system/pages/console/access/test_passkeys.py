"""Passkey sign-in to the console, using Chromium's virtual authenticator."""

from __future__ import annotations

import json

from tests.support.browser import browser
from tests.support.console.browsing import running_console
from tests.support.console.passkeys import submit_credential
from tests.support.platform import fast_settings
from tests.support.serving import served
from veltrix.formats.texts import texts
from veltrix.pages.console.common.sessions import Profile
from veltrix.ports.members import Role

ACCOUNT = texts("en", "console")["account"]
CAPTURE_CREDENTIAL = """new Promise((done) => {
  const form = document.querySelector("[data-passkey=get]");
  form.submit = () => done(form.elements.credential.value);
  form.requestSubmit();
})"""
"""JavaScript that starts a passkey sign-in and returns the credential instead of submitting it."""


async def test_a_passkey_is_added_named_used_and_removed(tmp_path):
    """A credential works only once, and not with an altered signature."""
    with browser(tmp_path) as tab:
        async with running_console() as (platform, sign_ins, _), served(platform) as address:
            url = address.replace("127.0.0.1", "localhost")  # WebAuthn rejects IP addresses
            platform.service.reconfigure(fast_settings(base_url=url))
            member = sign_ins.new_member("acme", Role.OWNER, Profile("Ada", "ada@example.org"))
            await sign_ins.members.save(member)
            await tab.emulate(width=1280, dark=False, language="en")
            await tab.plug_in_authenticator()
            await tab.open(f"{url}/console/sign-in/{await sign_ins.create_link(member.id)}")
            await tab.follow("Sign in")
            await tab.open(f"{url}/console/account")
            await tab.open_dialog(ACCOUNT["add_passkey"])
            await tab.fill({ACCOUNT["passkey_name"]: "Laptop"})
            await tab.follow("Save")
            assert await tab.violations() == []
            await tab.click("More: Laptop")
            await tab.open_dialog(ACCOUNT["rename"])
            await tab.fill({ACCOUNT["passkey_name"]: "Old <laptop>"})
            await tab.follow("Save")
            assert "Old <laptop>" in await tab.run("document.querySelector('main').innerText")
            await tab.follow("Sign out")
            credential = await tab.run(CAPTURE_CREDENTIAL)
            forged = json.loads(credential)
            forged["response"]["signature"] = forged["response"]["signature"][:-4] + "AAAA"
            assert (await submit_credential(platform, json.dumps(forged))).status_code == 400
            assert (await submit_credential(platform, credential)).status_code == 400, (
                "the challenge is already used"
            )
            credential = await tab.run(CAPTURE_CREDENTIAL)
            assert (await submit_credential(platform, credential)).url.path == "/console"
            assert (await submit_credential(platform, credential)).status_code == 400
            await tab.open(f"{url}/console/sign-in")
            await tab.follow(texts("en", "console")["sign_in"]["passkey"])
            assert await tab.run("location.pathname") == "/console"
            await tab.open(f"{url}/console/account")
            await tab.click("More: Old <laptop>")
            await tab.follow(ACCOUNT["remove"])
            assert (await submit_credential(platform, await capture_credential(tab, url))).status_code == 400
            assert tab.errors == []


async def capture_credential(tab, url):
    """Return the credential that the browser offers on the sign-in page."""
    await tab.open(f"{url}/console/sign-in")
    return await tab.run(CAPTURE_CREDENTIAL)
