"""The types of settings: how values are parsed, checked, shown and described."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from email.utils import parseaddr
from pathlib import Path
from typing import Any, Final, Protocol
from urllib.parse import urlsplit

from veltrix.config import units
from veltrix.formats.formatting.email_addresses import InvalidAddress, ascii_domain, mailable_email

TYPE_NAMES = {bool: "a boolean", int: "a whole number", float: "a number", str: "text", list: "a list"}
_DEFAULT_PORTS: Final = {"http": ":80", "https": ":443"}


class InvalidSetting(Exception):
    """An invalid value. `what` completes the sentence "the value …", and `remedy` says what to do."""

    def __init__(self, what: str, remedy: str) -> None:
        super().__init__(what)
        self.what = what
        self.remedy = remedy


class Secret:
    """A secret value. Printing, logging or formatting it shows stars."""

    __slots__ = ("_value",)

    def __init__(self, value: str) -> None:
        self._value = value

    def reveal(self) -> str:
        """The secret itself."""
        return self._value

    def __repr__(self) -> str:
        return "********"

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Secret) and other._value == self._value

    def __hash__(self) -> int:
        return hash((Secret, self._value))


class Kind(Protocol):
    """A type of value. `parse` takes a TOML value, `from_text` the text of a variable or an option."""

    @property
    def description(self) -> str:
        """A short description for the reference."""
        ...

    def parse(self, value: Any, base: Path) -> Any:
        """Convert and check a value; raises `InvalidSetting`. Relative paths start at `base`."""
        ...

    def from_text(self, text: str) -> Any:
        """Convert the text of a variable or an option to a TOML value; raises `InvalidSetting`."""
        ...

    def show(self, value: Any) -> Any:
        """The value as written in TOML, with secrets as stars."""
        ...


def wrong_type_error(value: Any, expected: str, example: str) -> InvalidSetting:
    """The error for a value of the wrong type."""
    actual = TYPE_NAMES.get(type(value), f"a TOML {type(value).__name__}")
    return InvalidSetting(f"is {actual}, not {expected}", f"write {example}")


class StringKind:
    """Base of types that TOML writes as text."""

    def from_text(self, text: str) -> Any:
        return text

    def show(self, value: Any) -> Any:
        return value


@dataclass(frozen=True)
class Text(StringKind):
    """Free text on one line."""

    max_chars: int = 300
    description: str = "text"

    def parse(self, value: Any, base: Path) -> str:
        """Validate text, rejecting empty and overlong values and control characters."""
        if not isinstance(value, str):
            raise wrong_type_error(value, "text", 'it between quotation marks: "…"')
        if not value.strip():
            raise InvalidSetting("is empty", "give a value, or leave the setting out to get its default")
        if any(ord(character) < 32 or ord(character) == 127 for character in value):
            raise InvalidSetting("contains a line break or another control character", "write it on one line")
        if len(value) > self.max_chars:
            raise InvalidSetting(f"has {len(value):,} characters", f"use at most {self.max_chars:,}")
        return value


@dataclass(frozen=True)
class SecretText(StringKind):
    """Text that is never shown."""

    description: str = "secret"

    def parse(self, value: Any, base: Path) -> Secret:
        """Parse text and wrap it in a `Secret`."""
        return Secret(Text(max_chars=4_096).parse(value, base))

    def show(self, value: Secret) -> str:
        return repr(value)


@dataclass(frozen=True)
class Integer:
    """A whole number in an inclusive range."""

    minimum: int
    maximum: int

    @property
    def description(self) -> str:
        return f"{self.minimum:,} to {self.maximum:,}"

    def parse(self, value: Any, base: Path) -> int:
        if isinstance(value, bool) or not isinstance(value, int):
            raise wrong_type_error(
                value, "a whole number", f"a number from {self.minimum:,} to {self.maximum:,}"
            )
        if not self.minimum <= value <= self.maximum:
            side = "small" if value < self.minimum else "large"
            raise InvalidSetting(
                f"is too {side}", f"choose a number from {self.minimum:,} to {self.maximum:,}"
            )
        return value

    def from_text(self, text: str) -> Any:
        """Parse digits with optional underscores, as in TOML."""
        if re.fullmatch(r"[+-]?\d{1,18}(_?\d{1,18})*", text.strip(), re.ASCII) and len(text) <= 30:
            return int(text)
        raise InvalidSetting(
            "is not a whole number", f"choose a number from {self.minimum:,} to {self.maximum:,}"
        )

    def show(self, value: int) -> int:
        return value


@dataclass(frozen=True)
class RulesVersion(Integer):
    """A version of the rules. One below the minimum is usually a pin that an earlier update left behind."""

    def parse(self, value: Any, base: Path) -> int:
        if type(value) is int and value < self.minimum:
            raise InvalidSetting(
                "is older than the rules of this release",
                f"remove the setting, or choose {self.minimum} to be able to go back to the previous release",
            )
        return super().parse(value, base)


@dataclass(frozen=True)
class Duration(StringKind):
    """A duration with a unit, stored in seconds."""

    min_s: float
    max_s: float

    @property
    def description(self) -> str:
        return f"{units.show_duration(self.min_s)} to {units.show_duration(self.max_s)}"

    def parse(self, value: Any, base: Path) -> float:
        """Parse a duration into seconds. A number without a unit is rejected as ambiguous."""
        if isinstance(value, int | float) and not isinstance(value, bool):
            raise InvalidSetting("has no unit", f'write it with one, for example "{value} s" or "{value} ms"')
        if not isinstance(value, str):
            raise wrong_type_error(value, "a duration", 'it like "250 ms", "5 s", "2 min" or "1 h"')
        try:
            seconds = units.parse_duration_s(value)
        except units.InvalidAmount as error:
            raise InvalidSetting(str(error), 'write it like "250 ms", "5 s", "2 min" or "1 h"') from None
        if not self.min_s <= seconds <= self.max_s:
            minimum, maximum = units.show_duration(self.min_s), units.show_duration(self.max_s)
            raise InvalidSetting(
                f"is too {'short' if seconds < self.min_s else 'long'}", f"use {minimum} to {maximum}"
            )
        return seconds

    def show(self, value: float) -> str:
        """Format the duration in its largest whole unit."""
        return units.show_duration(value)


@dataclass(frozen=True)
class Size(StringKind):
    """A size with a unit, stored in bytes."""

    min_bytes: int
    max_bytes: int

    @property
    def description(self) -> str:
        return f"{units.show_size(self.min_bytes)} to {units.show_size(self.max_bytes)}"

    def parse(self, value: Any, base: Path) -> int:
        """Parse a size into bytes. A number without a unit is rejected as ambiguous."""
        if isinstance(value, int | float) and not isinstance(value, bool):
            raise InvalidSetting(
                "has no unit", f'write it with one, for example "{value} KiB" or "{value} B"'
            )
        if not isinstance(value, str):
            raise wrong_type_error(value, "a size", 'it like "64 KiB" or "1 MiB"')
        try:
            size = units.parse_size_bytes(value)
        except units.InvalidAmount as error:
            raise InvalidSetting(str(error), 'write it like "64 KiB" or "1 MiB"') from None
        if not self.min_bytes <= size <= self.max_bytes:
            minimum, maximum = units.show_size(self.min_bytes), units.show_size(self.max_bytes)
            side = "small" if size < self.min_bytes else "large"
            raise InvalidSetting(f"is too {side}", f"use {minimum} to {maximum}")
        return size

    def show(self, value: int) -> str:
        """Format the size in its largest whole unit."""
        return units.show_size(value)


@dataclass(frozen=True)
class Choice(StringKind):
    """One of several words."""

    options: tuple[str, ...]

    @property
    def description(self) -> str:
        return " or ".join(f'"{option}"' for option in self.options)

    def parse(self, value: Any, base: Path) -> str:
        if not isinstance(value, str) or value not in self.options:
            raise InvalidSetting("is not allowed", f"choose {self.description}")
        return value


@dataclass(frozen=True)
class Flag:
    """A boolean."""

    description: str = "true or false"

    def parse(self, value: Any, base: Path) -> bool:
        if not isinstance(value, bool):
            raise wrong_type_error(value, "a boolean", "true or false, without quotation marks")
        return value

    def from_text(self, text: str) -> Any:
        if text.strip() not in ("true", "false"):
            raise InvalidSetting("is neither true nor false", "write true or false")
        return text.strip() == "true"

    def show(self, value: bool) -> bool:
        return value


@dataclass(frozen=True)
class FilePath(StringKind):
    """A path. Relative paths start at the configuration file's directory, or the working directory."""

    description: str = "path"

    def parse(self, value: Any, base: Path) -> Path:
        """Make the path absolute and expand `~`."""
        text = Text(max_chars=4_000).parse(value, base)
        try:
            return (base / Path(text).expanduser()).absolute()
        except RuntimeError:
            raise InvalidSetting("has an unknown home directory", "write the full path") from None

    def show(self, value: Path) -> str:
        return str(value)


@dataclass(frozen=True)
class Url(StringKind):
    """The URL of a site: scheme, host and an optional port."""

    description: str = "URL without a path"

    def parse(self, value: Any, base: Path) -> str:
        """Validate and normalize an HTTP(S) URL without credentials, query or fragment."""
        text = Text().parse(value, base)
        remedy = 'write it like "https://tickets.example.org"'
        try:
            parts = urlsplit(text)
            port = parts.port
        except ValueError as error:
            raise InvalidSetting(f"is not a valid URL ({error})", remedy) from None
        if parts.scheme not in ("http", "https"):
            raise InvalidSetting("does not begin with http:// or https://", remedy)
        if not parts.hostname or not re.fullmatch(r"[A-Za-z0-9.:\-]+", parts.hostname) or port == 0:
            raise InvalidSetting("has no host", remedy)
        if parts.username is not None or parts.password is not None:
            raise InvalidSetting("contains a user name or a password", remedy)
        if parts.query or parts.fragment or text.endswith(("?", "#")):
            raise InvalidSetting("has a query or a fragment", remedy)
        # Normalize as browsers do (WHATWG URL), because the origin of a passkey is compared with this URL.
        default_port = _DEFAULT_PORTS[parts.scheme]
        return f"{parts.scheme}://{parts.netloc.lower().removesuffix(default_port)}{self._path(parts.path)}"

    def _path(self, path: str) -> str:
        """Validate and normalize the path. `PublicUrl` overrides this method to allow one."""
        if path not in ("", "/"):
            raise InvalidSetting("has a path", "remove it")
        return ""


@dataclass(frozen=True)
class PublicUrl(Url):
    """The URL of a site, which may have a path."""

    description: str = "URL"

    def _path(self, path: str) -> str:
        path = path.removesuffix("/")
        if not re.fullmatch(r"(/[A-Za-z0-9_~-][A-Za-z0-9._~-]*)*", path):
            raise InvalidSetting(
                "has a path with unusual characters",
                'use letters, digits and hyphens, as in "https://example.org/tickets"',
            )
        return path


@dataclass(frozen=True)
class Destination(StringKind):
    """A page of Veltrix, or of another website."""

    description: str = "path or URL"

    def parse(self, value: Any, base: Path) -> str:
        """Accept an HTTP(S) URL, or an absolute path other than "/"."""
        text = Text().parse(value, base)
        if not re.fullmatch(r"(https?://[^/\s]+|/(?![/\\]))[!-~]*", text) or text == "/":
            raise InvalidSetting(
                "is no address of a page", 'write it like "/e/acme" or "https://www.example.org/events"'
            )
        return text


@dataclass(frozen=True)
class Networks:
    """A list of IP networks in CIDR notation."""

    description: str = 'list of networks, such as ["10.0.0.0/8"]'
    remedy: str = field(default='write a list of networks, such as ["10.0.0.0/8", "2001:db8::/32"]')

    def parse(self, value: Any, base: Path) -> tuple[str, ...]:
        """Parse a list of networks, rejecting host bits and networks that contain every address."""
        if not isinstance(value, list):
            raise wrong_type_error(value, "a list", self.remedy.removeprefix("write "))
        return tuple(str(self._network(item)) for item in value)

    def _network(self, item: Any) -> ipaddress.IPv4Network | ipaddress.IPv6Network:
        if not isinstance(item, str):
            raise InvalidSetting(f"contains {item!r}, which is not a network", self.remedy)
        try:
            network = ipaddress.ip_network(item, strict=False)
        except ValueError:
            raise InvalidSetting(f"contains {item!r}, which is not a network", self.remedy) from None
        if "/" in item and str(network.network_address) != item.partition("/")[0].lower():
            raise InvalidSetting(
                f"contains {item!r}, which is an address inside a network", f'write "{network}"'
            )
        if network.prefixlen == 0:
            raise InvalidSetting(f"contains every address ({item})", "list specific networks")
        return network

    def from_text(self, text: str) -> Any:
        return [part.strip() for part in text.split(",")]

    def show(self, value: Sequence[str]) -> list[str]:
        return list(value)


_HOST = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9._-]{0,252}[A-Za-z0-9])?|\[[0-9A-Fa-f:.]{2,45}\]")


class _ListKind:
    """Base of the list types."""

    def from_text(self, text: str) -> Any:
        return [part.strip() for part in text.split(",") if part.strip()]

    def show(self, value: Sequence[str]) -> list[str]:
        return list(value)


@dataclass(frozen=True)
class Endpoints(_ListKind):
    """A list of servers, each with host and port."""

    example: str
    description: str = "list of host:port"

    def parse(self, value: Any, base: Path) -> tuple[str, ...]:
        """Parse a list of `host:port` addresses, rejecting duplicates."""
        remedy = f"write a list such as [{self.example}]"
        if not isinstance(value, list):
            raise wrong_type_error(value, "a list", f"a list such as [{self.example}]")
        for item in value:
            host, colon, port = item.rpartition(":") if isinstance(item, str) else ("", "", "")
            number = int(port) if port.isascii() and port.isdecimal() and len(port) <= 5 else 0
            if not colon or not _HOST.fullmatch(host) or not 1 <= number <= 65_535:
                raise InvalidSetting(f"contains {item!r}, which is not host:port", remedy)
        if len(set(value)) < len(value):
            raise InvalidSetting("contains an address twice", "list each once")
        return tuple(value)


@dataclass(frozen=True)
class HostNames(_ListKind):
    description: str = "list of hosts"

    def parse(self, value: Any, base: Path) -> tuple[str, ...]:
        if not isinstance(value, list):
            raise wrong_type_error(value, "a list", 'a list such as ["example.org"]')
        for item in value:
            if not (isinstance(item, str) and re.fullmatch(r"[\w-]+(\.[\w-]+)*", item, re.ASCII)):
                raise InvalidSetting(f"contains {item!r}, which is not a host", 'write it like "example.org"')
        return tuple(item.lower() for item in value)


@dataclass(frozen=True)
class PublicUrls(_ListKind):
    """A short list of URLs, which may have paths."""

    max_items: int
    description: str = "list of URLs"

    def parse(self, value: Any, base: Path) -> tuple[str, ...]:
        if not isinstance(value, list):
            raise wrong_type_error(value, "a list", 'a list such as ["https://www.example.org"]')
        if len(value) > self.max_items:
            raise InvalidSetting(f"has {len(value):,} items", f"list at most {self.max_items}")
        return tuple(PublicUrl().parse(item, base) for item in value)


@dataclass(frozen=True)
class HexDigits(StringKind):
    """Bytes of a fixed length, such as a public key."""

    digits: int
    description: str = "hex digits"

    def parse(self, value: Any, base: Path) -> str:
        text = Text().parse(value, base).lower()
        if not re.fullmatch(f"[0-9a-f]{{{self.digits}}}", text):
            raise InvalidSetting(f"is not {self.digits} hex digits", "copy the whole value")
        return text


@dataclass(frozen=True)
class Origins(_ListKind):
    """A list of web origins (RFC 6454): scheme, host, and the port unless it is the default."""

    description: str = 'list of origins, such as ["https://www.example.org"], or ["*"]'

    def parse(self, value: Any, base: Path) -> tuple[str, ...]:
        """Parse a list of origins. `*` means any origin, and must be the only item."""
        if not isinstance(value, list):
            raise wrong_type_error(value, "a list", 'a list such as ["https://www.example.org"]')
        if "*" in value and len(value) > 1:
            raise InvalidSetting(
                'contains "*" and other items', 'write ["*"] for any website, or list the allowed ones'
            )
        return tuple(item if item == "*" else self._origin(item, base) for item in value)

    @staticmethod
    def _origin(item: Any, base: Path) -> str:
        try:
            scheme, _, host = Url().parse(item, base).lower().partition("://")
        except InvalidSetting as error:
            raise InvalidSetting(f"contains {item!r}, which {error.what}", error.remedy) from None
        return f"{scheme}://{host.removesuffix(_DEFAULT_PORTS[scheme])}"


@dataclass(frozen=True)
class Name(Text):
    """A name that other systems accept without quoting."""

    pattern: str = r"[A-Za-z0-9_]([A-Za-z0-9._-]{0,98}[A-Za-z0-9_])?"
    remedy: str = "use letters, digits, dots, hyphens and underscores"
    description: str = "name"

    def parse(self, value: Any, base: Path) -> str:
        text = super().parse(value, base)
        if not re.fullmatch(self.pattern, text, re.ASCII):
            raise InvalidSetting("contains characters that are not allowed", self.remedy)
        return text


@dataclass(frozen=True)
class Mailbox(StringKind):
    """An e-mail address with an optional display name."""

    description: str = 'address, such as "Tickets <tickets@example.org>"'

    def parse(self, value: Any, base: Path) -> str:
        text = Text().parse(value, base)
        if mailable_email(parseaddr(text)[1]) is None:
            raise InvalidSetting(
                "is not a valid e-mail address", 'write it like "Tickets <tickets@example.org>"'
            )
        return text


# RFC 5321, 4.5.3.1.1: 64 for the local part, less `+` and the token (domain/credentials.py).
_BOUNCE_LOCAL_MAX_CHARS = 64 - 1 - 44


@dataclass(frozen=True)
class BounceAddress(Mailbox):
    """An address for bounces, whose local part leaves room for `+` and a token."""

    description: str = 'address, such as "bounces@example.org"'

    def parse(self, value: Any, base: Path) -> str:
        """Validate a bare address whose local part is short enough for the token."""
        text = super().parse(value, base)
        if parseaddr(text)[1] != text:
            raise InvalidSetting("has a display name", 'write the address alone: "bounces@example.org"')
        if len(text.rpartition("@")[0]) > _BOUNCE_LOCAL_MAX_CHARS:
            raise InvalidSetting(
                "is too long before the @, where a token is added",
                f"use at most {_BOUNCE_LOCAL_MAX_CHARS} characters there",
            )
        return text


@dataclass(frozen=True)
class MailDomains:
    """A list of mail domains, including their subdomains."""

    description: str = 'list of domains, such as ["example.internal"]'

    def parse(self, value: Any, base: Path) -> tuple[str, ...]:
        """Parse a list of domains, and return them in ASCII form."""
        if not isinstance(value, list):
            raise wrong_type_error(value, "a list", '["example.internal"]')
        return tuple(self._domain(item) for item in value)

    def _domain(self, item: Any) -> str:
        try:
            if isinstance(item, str):
                return ascii_domain(item.strip().removeprefix("."))
        except InvalidAddress:
            pass
        raise InvalidSetting(
            f"contains {item!r}, which is not a domain", 'write a list such as ["example.internal"]'
        )

    def from_text(self, text: str) -> Any:
        return [part.strip() for part in text.split(",")]

    def show(self, value: Sequence[str]) -> list[str]:
        return list(value)


def setting(kind: Kind, default: Any, meaning: str, derived: str = "") -> Any:
    """Define a setting as a dataclass field.

    `meaning` is its description in the reference. If `default` is None, the reference shows `derived` as the
    default.
    """
    return field(default=default, metadata={"kind": kind, "meaning": meaning, "derived": derived})


def password(unset: str = "no login") -> Any:
    """The setting `password` of a section."""
    return setting(SecretText(), None, "Password.", derived=unset)


def password_file() -> Any:
    """The setting `password_file` of a section."""
    return setting(FilePath(), None, "File with the password.", derived="no file")


def certificate_file(suffix: str = "") -> Any:
    """The setting `certificate_file` of a section. `suffix` is appended to its description."""
    return setting(FilePath(), None, f"Client certificate (PEM){suffix}.", derived="none")


def key_file() -> Any:
    """The setting `key_file` of a section."""
    return setting(FilePath(), None, "Private key of the client certificate (PEM).", derived="none")
