"""Passkeys (WebAuthn), with which an organizer's team members sign in to the admin console.

The browser first fetches options that contain a challenge, and then posts the authenticator's response. To
create a passkey, these steps are `registration_options` and `add`. To sign in, they are
`authentication_options` and `authenticate`.

Challenges are signed, so issuing one stores nothing. A used challenge is stored until it expires, to prevent
replay.
"""

from __future__ import annotations

import hashlib
import hmac
import ipaddress
from typing import Final
from urllib.parse import urlsplit

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import RandomBytes
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.web.problems import Problem
from veltrix.observability.logging import get_logger
from veltrix.pages.console.common.sessions import SignIns
from veltrix.ports.documents import Documents
from veltrix.ports.members import Member
from veltrix.ports.system import Clock, Entropy

_log = get_logger("registration")
_SIGN_IN_PURPOSE: Final = ""
"""The purpose that sign-in challenges are signed with. Registration challenges use the member's id."""
_RANDOM_BYTES: Final = 16
_TIME_BYTES: Final = 8
_NO_ORGANIZER: Final = "-"  # no organizer has this name
"""Every record needs an organizer, but a challenge is used before the organizer is known."""


class Passkey(msgspec.Struct):
    """A stored passkey. `credential` is its WebAuthn credential id, and `uses` is the signature counter."""

    name: str
    credential: bytes
    public_key: bytes
    uses: int = 0
    used_ms: int = 0
    sponsors: tuple[str, ...] = ()
    """The ids of the owners whose sign-in links led to the session that added the passkey."""


class _AuthenticatorResponse(msgspec.Struct, rename="camel"):
    """The fields of a WebAuthn response that identify the challenge and the user."""

    client_data_json: str = msgspec.field(name="clientDataJSON")
    user_handle: str | None = None


class _Credential(msgspec.Struct, rename="camel"):
    raw_id: str
    response: _AuthenticatorResponse


class _ClientData(msgspec.Struct):
    challenge: str


class Passkeys:
    """Adds, finds and checks passkeys."""

    def __init__(
        self,
        documents: Documents,
        clock: Clock,
        entropy: Entropy,
        settings: LiveSettings,
        signer: Signer,
        random_bytes: RandomBytes,
        sign_ins: SignIns,
    ) -> None:
        self._settings = settings
        self._random_bytes = random_bytes
        self._sign_ins = sign_ins
        self._clock = clock
        self._key = hashlib.blake2b(signer.secret, digest_size=32, person=b"veltrix-passkeys").digest()
        # A passkey is stored under its organizer, with the id of its member in the record's `about` field.
        self._records = RecordStore(documents, signer, entropy, "passkey", Passkey)
        self._used_challenges = RecordStore(documents, signer, entropy, "passkey-answer", bytes)

    @property
    def is_supported(self) -> bool:
        """Whether browsers allow passkeys for the public URL: a host name with HTTPS, or localhost."""
        url = urlsplit(self._settings.current.base_url)
        try:
            ipaddress.ip_address(url.hostname or "")
        except ValueError:
            return url.scheme == "https" or url.hostname == "localhost"
        return False

    async def for_member(self, member: Member) -> list[Record[Passkey]]:
        """A member's passkeys, the newest first."""
        limit = limits.PASSKEYS_PER_MEMBER_MAX
        return await self._records.page(member.organizer, limit, about=member.id)

    async def registration_options(self, member: Member) -> str:
        """Return the WebAuthn options for creating a passkey, as JSON."""
        from webauthn import generate_registration_options, options_to_json
        from webauthn.helpers import structs

        profile = self._sign_ins.profile(member)
        name = profile.email or profile.name or member.id
        options = generate_registration_options(
            rp_id=self._host,
            rp_name="Veltrix",
            user_id=member.id.encode(),
            user_name=f"{name} ({member.organizer})",
            user_display_name=profile.name or name,
            challenge=self._challenge(member.id),
            authenticator_selection=structs.AuthenticatorSelectionCriteria(
                resident_key=structs.ResidentKeyRequirement.REQUIRED,
                user_verification=structs.UserVerificationRequirement.REQUIRED,
            ),
            exclude_credentials=[
                structs.PublicKeyCredentialDescriptor(passkey.value.credential)
                for passkey in await self.for_member(member)
            ],
        )
        return options_to_json(options)

    def authentication_options(self) -> str:
        """Return the WebAuthn options for signing in, as JSON."""
        from webauthn import generate_authentication_options, options_to_json
        from webauthn.helpers import structs

        return options_to_json(
            generate_authentication_options(
                rp_id=self._host,
                challenge=self._challenge(_SIGN_IN_PURPOSE),
                user_verification=structs.UserVerificationRequirement.REQUIRED,
            )
        )

    async def add(self, member: Member, name: str, credential_json: str, sponsors: tuple[str, ...]) -> None:
        """Store the passkey that a browser made. Raises `Problem` passkey_refused."""
        from webauthn import verify_registration_response
        from webauthn.helpers.exceptions import WebAuthnException

        if len(await self.for_member(member)) >= limits.PASSKEYS_PER_MEMBER_MAX:
            raise Problem("too_many_passkeys", params={"most": limits.PASSKEYS_PER_MEMBER_MAX})
        _, challenge = await self._consume_challenge(credential_json, member.id)
        try:
            verified = verify_registration_response(
                credential=credential_json,
                expected_challenge=challenge,
                expected_rp_id=self._host,
                expected_origin=self._origin,
                require_user_verification=True,
            )
        except (WebAuthnException, ValueError) as error:
            raise _refused(error) from None
        passkey = Passkey(
            name,
            verified.credential_id,
            verified.credential_public_key,
            verified.sign_count,
            sponsors=sponsors,
        )
        record_id = _record_id(verified.credential_id)
        now_ms = self._clock.now_ms()
        record = self._records.new(member.organizer, record_id, passkey, now_ms, about=member.id)
        if not all(await self._records.add(record)):  # this credential is stored already
            raise Problem("passkey_refused")

    async def authenticate(self, credential_json: str) -> tuple[Member, tuple[str, ...]]:
        """Return the passkey's member, and those of its `sponsors` who are still owners.

        Raises `Problem` passkey_refused.
        """
        from webauthn import verify_authentication_response
        from webauthn.helpers.exceptions import WebAuthnException

        credential, challenge = await self._consume_challenge(credential_json, _SIGN_IN_PURPOSE)
        # The user handle is the member id that `registration_options` gave to the authenticator.
        member = await self._sign_ins.members.member(_decode_text(credential.response.user_handle or ""))
        record = None
        if member is not None:
            record = await self._records.get(member.organizer, _record_id(_decode_bytes(credential.raw_id)))
        if member is None or record is None or record.document.about != member.id:
            raise Problem("passkey_refused")
        try:
            verified = verify_authentication_response(
                credential=credential_json,
                expected_challenge=challenge,
                expected_rp_id=self._host,
                expected_origin=self._origin,
                credential_public_key=record.value.public_key,
                credential_current_sign_count=record.value.uses,
                require_user_verification=True,
            )
        except (WebAuthnException, ValueError) as error:
            raise _refused(error) from None
        updated = msgspec.structs.replace(
            record.value, uses=verified.new_sign_count, used_ms=self._clock.now_ms()
        )
        if await self._records.change(record, updated) is None:  # used concurrently, or removed
            raise Problem("passkey_refused")
        return member, await self._sign_ins.owners_among(record.value.sponsors)

    async def rename(self, member: Member, passkey: str, name: str) -> None:
        record = await self._member_passkey(member, passkey)
        await self._records.change(record, msgspec.structs.replace(record.value, name=name))

    async def remove(self, member: Member, passkey: str) -> None:
        record = await self._member_passkey(member, passkey)
        await self._records.remove(member.organizer, record.id)

    async def _member_passkey(self, member: Member, passkey: str) -> Record[Passkey]:
        record = await self._records.get(member.organizer, passkey)
        if record is None or record.document.about != member.id:
            raise Problem("not_found")
        return record

    async def _consume_challenge(self, credential_json: str, purpose: str) -> tuple[_Credential, bytes]:
        """Parse a credential, verify its challenge and mark the challenge as used. Raises `Problem`."""
        try:
            credential = msgspec.json.decode(credential_json, type=_Credential)
            client_data = msgspec.json.decode(
                _decode_bytes(credential.response.client_data_json), type=_ClientData
            )
            challenge = _decode_bytes(client_data.challenge)
        except (msgspec.MsgspecError, ValueError) as error:
            raise _refused(error) from None
        content, tag = challenge[: _TIME_BYTES + _RANDOM_BYTES], challenge[_TIME_BYTES + _RANDOM_BYTES :]
        expires_ms = int.from_bytes(content[:_TIME_BYTES], "big")
        now_ms = self._clock.now_ms()
        if not hmac.compare_digest(tag, self._tag(content, purpose)) or expires_ms <= now_ms:
            raise Problem("passkey_refused")
        used_challenge = self._used_challenges.new(
            _NO_ORGANIZER, challenge.hex(), b"", now_ms, expires_ms=expires_ms
        )
        if not all(await self._used_challenges.add(used_challenge)):  # stored already, so this is a replay
            raise Problem("passkey_refused")
        return credential, challenge

    def _challenge(self, purpose: str) -> bytes:
        """Return a new challenge: its expiry time, random bytes, and an HMAC over both and the purpose."""
        expires_ms = self._clock.now_ms() + limits.PASSKEY_ANSWER_S * 1000
        content = expires_ms.to_bytes(_TIME_BYTES, "big") + self._random_bytes.token(_RANDOM_BYTES)
        return content + self._tag(content, purpose)

    def _tag(self, content: bytes, purpose: str) -> bytes:
        return hmac.digest(self._key, content + purpose.encode(), "sha256")

    @property
    def _host(self) -> str:
        return urlsplit(self._settings.current.base_url).hostname or ""

    @property
    def _origin(self) -> str:
        url = urlsplit(self._settings.current.base_url)
        return f"{url.scheme}://{url.netloc}"


def _refused(error: Exception) -> Problem:
    _log.info("passkey_refused", error=str(error)[: limits.DETAIL_MAX_CHARS])
    return Problem("passkey_refused")


def _record_id(credential: bytes) -> str:
    """Return the id of a passkey's record. It is a hash, because a credential id may be too long."""
    return hashlib.sha256(credential).hexdigest()


def _decode_bytes(text: str) -> bytes:
    from webauthn.helpers import base64url_to_bytes

    return base64url_to_bytes(text)


def _decode_text(encoded: str) -> str:
    return _decode_bytes(encoded).decode("ascii", "replace")
