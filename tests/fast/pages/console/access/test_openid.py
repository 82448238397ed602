"""Tests of signing in to the organizer console through OpenID Connect.

A local fake identity provider signs real tokens for one configurable account. A team member must link that
account before it can sign in. `sign_in` returns the test browser of a new team member; its `send` submits a
form of the open page.
"""

import re
import ssl

import httpx
import pytest

from tests.support.clock import START
from tests.support.conformance.certificates import Authority
from tests.support.console.browsing import Browser, link_in, mails, running_console
from tests.support.console.identity_provider import CLIENT, SECRET, running_identity_provider
from veltrix.adapters.openid import OpenIdProvider
from veltrix.adapters.system import SystemClock
from veltrix.pages.console.common.sessions import Profile
from veltrix.ports.errors import Unavailable
from veltrix.ports.identity import Request
from veltrix.ports.members import Role

pytestmark = pytest.mark.extended


def openid_client(provider, secret=SECRET):
    return OpenIdProvider(provider.url, CLIENT, secret, "Example ID", SystemClock())


async def complete_provider_sign_in(browser):
    """Follow the open page's redirect to the provider and back, and return the callback URL."""
    assert browser.page.status_code == 200, browser.page.text
    address = browser.page.headers["refresh"].partition("url=")[2]
    async with httpx.AsyncClient(trust_env=False) as outside:
        callback_url = (await outside.get(address)).headers["location"]
    await browser.open(callback_url.partition("8080")[2])  # the path and query after the console's port
    return callback_url


async def test_account_signs_in_only_after_being_linked():
    """A matching e-mail address is not enough."""
    async with (
        running_identity_provider() as provider,
        running_console(provider=openid_client(provider)) as (platform, sign_ins, sign_in),
    ):
        ada = await sign_in(Role.DOOR)
        provider.email = "door@example.org"
        guest = Browser(platform.client())
        await guest.open("/console/sign-in")
        await guest.open("/console/sign-in/openid/begin")
        await complete_provider_sign_in(guest)
        assert "This account is not linked" in guest.page.text
        await ada.open("/console/account")
        await ada.send({}, "/console/account/openid")
        await complete_provider_sign_in(ada)
        assert "The account is linked" in ada.page.text
        assert "door@example.org" in ada.page.text
        await guest.open("/console/sign-in/openid/begin")
        callback_url = await complete_provider_sign_in(guest)
        assert guest.page.url.path == "/console"
        thief = Browser(platform.client())
        await thief.open(callback_url.partition("8080")[2])
        assert thief.page.status_code == 400, "the callback URL must work only in the original browser"
        other = sign_ins.new_member("other", Role.VIEWER, Profile("Ada", "ada@example.org"))
        await sign_ins.members.save(other)
        await guest.open(f"/console/sign-in/{await sign_ins.create_link(other.id)}")
        await guest.send({"with": "openid"})
        await complete_provider_sign_in(guest)
        assert guest.page.url.path == "/console", "the sign-in link must link the account and sign in"
        await guest.open("/console/sign-in/openid/begin")
        await complete_provider_sign_in(guest)
        assert "other (Viewer)" in guest.page.text
        await ada.open("/console/account")
        await ada.send({"action": "remove"}, "/console/account/openid")
        await guest.open("/console/sign-in/openid/begin")
        await complete_provider_sign_in(guest)
        assert guest.page.url.path == "/console", "only one team is left"


async def test_an_invitation_is_accepted_with_an_account():
    """The invitation link works once, even with an account that has a different address."""
    async with (
        running_identity_provider() as provider,
        running_console(provider=openid_client(provider)) as (platform, _, sign_in),
    ):
        owner = await sign_in()
        await owner.open("/console/team")
        await owner.send({"name": "Grace", "email": "grace@example.org", "role": "viewer"})
        ((_, mail),) = mails(platform)
        provider.subject, provider.email = "42", "somebody@example.net"
        grace = Browser(platform.client())
        await grace.open(link_in(mail))
        await grace.send({"with": "openid"})
        await complete_provider_sign_in(grace)
        assert "Grace" in grace.page.text
        await grace.open(link_in(mail))
        assert grace.page.status_code == 410


INVALID_CLAIMS = {
    "another audience": {"aud": "somebody else"},
    "another issuer": {"iss": "https://evil.example"},
    "another request": {"nonce": "x"},
    "expired": {"exp": int(START.timestamp()) - 3_600},
}


@pytest.mark.parametrize("case", [*INVALID_CLAIMS, "another key", "a wrong secret"])
async def test_invalid_token_or_client_secret_is_refused(case):
    async with running_identity_provider() as provider:
        secret = "guessed" if case == "a wrong secret" else SECRET
        async with running_console(provider=openid_client(provider, secret)) as (_, _sign_ins, sign_in):
            ada = await sign_in()
            provider.claims = INVALID_CLAIMS.get(case, {})
            if case == "another key":
                provider.published = type(provider.key).generate_key(2048, {"kid": "one"})
            await ada.open("/console/account")
            await ada.send({}, "/console/account/openid")
            await complete_provider_sign_in(ada)
            assert "Signing in did not work" in ada.page.text


async def test_unreachable_provider_gives_503_and_sign_in_page_still_works():
    async with running_identity_provider() as provider:
        client = openid_client(provider)
    async with running_console(provider=client) as (platform, _, _browser):
        guest = Browser(platform.client())
        await guest.open("/console/sign-in/openid/begin")
        assert guest.page.status_code == 503
        assert "Example ID" in await guest.open("/console/sign-in")


async def try_link_account(provider, client):
    """Return whether a member can link an account at the provider."""
    async with running_console(provider=client) as (_, _sign_ins, sign_in):
        ada = await sign_in()
        await ada.open("/console/account")
        await ada.send({}, "/console/account/openid")
        if "refresh" not in ada.page.headers:
            return False
        await complete_provider_sign_in(ada)
        return "The account is linked" in ada.page.text


async def test_a_secret_may_have_any_characters():
    """Providers form-decode the client secret, so a plus sign must be encoded."""
    async with running_identity_provider() as provider:
        provider.secret = "a+b/c=% d"
        assert await try_link_account(provider, openid_client(provider, provider.secret))


async def test_unsupported_signing_keys_are_ignored():
    async with running_identity_provider() as provider:
        provider.extra_keys = [{"kty": "EC", "crv": "brainpoolP256r1", "x": "AA", "y": "AA"}, {"kty": "new"}]
        assert await try_link_account(provider, openid_client(provider))


async def test_multi_tenant_issuer_must_match_tenant_of_token():
    """Microsoft Entra's common endpoint has a tenant placeholder in its issuer."""
    async with running_identity_provider() as provider:
        root = provider.url
        provider.url = f"{root}/common"  # the discovery URL
        provider.issuer, client = f"{root}/{{tenantid}}", openid_client(provider)
        provider.claims = {"iss": f"{root}/contoso", "tid": "contoso"}
        assert await try_link_account(provider, client)
        provider.claims = {"iss": f"{root}/contoso", "tid": "fabrikam"}
        assert not await try_link_account(provider, client)
        provider.issuer = f"{root}/another"
        assert not await try_link_account(provider, openid_client(provider))


async def test_provider_with_private_ca_works_only_when_ca_is_trusted(tmp_path):
    authority = Authority(tmp_path)
    certificate, key = authority.issue("provider")
    async with running_identity_provider(ssl_certfile=str(certificate), ssl_keyfile=str(key)) as provider:
        trusted = ssl.create_default_context(cafile=str(authority.file))
        client = OpenIdProvider(provider.url, CLIENT, SECRET, "Example ID", SystemClock(), trusted)
        request = Request("https://tickets.example.org/back", "state", "nonce", "v" * 43)
        assert (await client.address(request)).startswith(f"{provider.url}/authorize?")
        with pytest.raises(Unavailable):
            await openid_client(provider).address(request)


async def test_signing_keys_are_reloaded_after_rotation():
    async with (
        running_identity_provider() as provider,
        running_console(provider=openid_client(provider)) as (_, _sign_ins, sign_in),
    ):
        ada = await sign_in()
        for number in ("one", "two"):
            provider.key = provider.published = type(provider.key).generate_key(2048, {"kid": number})
            await ada.open("/console/account")
            await ada.send({}, "/console/account/openid")
            await complete_provider_sign_in(ada)
            assert "The account is linked" in ada.page.text


@pytest.mark.parametrize("at_sign_in", [True, False])
async def test_an_account_that_was_linked_through_an_owners_link_is_reviewed_with_the_owner(at_sign_in):
    async with (
        running_identity_provider() as provider,
        running_console(provider=openid_client(provider)) as (platform, sign_ins, sign_in),
    ):
        leaving = await sign_in()
        (leaver,) = await sign_ins.members.members("acme")
        staying, laptop = await sign_in(), Browser(platform.client())
        (colleague,) = set(await sign_ins.members.members("acme")) - {leaver}
        await leaving.open(f"/console/team/{colleague.id}")
        await laptop.open(re.search(r"/console/sign-in/[\w-]{43}", await leaving.send({"action": "link"}))[0])
        await laptop.send({"with": "openid"} if at_sign_in else {})
        if not at_sign_in:
            await laptop.open("/console/account")
            await laptop.send({}, "/console/account/openid")
        await complete_provider_sign_in(laptop)
        await laptop.open("/console/sign-in/openid/begin")
        await complete_provider_sign_in(laptop)
        assert laptop.page.url.path == "/console"

        await staying.open(path := f"/console/team/{leaver.id}")
        staying.page = await staying.client.post(path, data=staying.hidden_fields() | {"action": "remove"})
        await staying.send({re.search(r'name="(identity/[^"]+)"', staying.page.text)[1]: "1"})
        await laptop.open("/console")
        assert laptop.page.url.path == "/console/sign-in"
        await laptop.open("/console/sign-in/openid/begin")
        await complete_provider_sign_in(laptop)
        assert "This account is not linked" in laptop.page.text
