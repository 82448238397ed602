"""Tests for `AddressPolicy`, which keeps webhooks away from private and special-use IP addresses (SSRF
protection), cross-checked against the `ipaddress` module.

`refusal(host)` returns the reason for refusing an address, or None if it is allowed.
"""

from __future__ import annotations

import ipaddress
import socket

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from veltrix.adapters.outbound import addresses
from veltrix.adapters.outbound.addresses import AddressPolicy, parse_ip_literal, special_use

DEFAULT_POLICY = AddressPolicy()
NETWORKS = [
    ipaddress.ip_network(text)
    for text, _ in (*addresses._IPV4, *addresses._IPV6, ("2000::/3", ""), ("::ffff:0:0/96", ""))
]


@st.composite
def near_borders(draw):
    """Draw addresses near the boundaries of each special-use network, and arbitrary ones."""
    network = draw(st.sampled_from(NETWORKS))
    top = 2**network.max_prefixlen - 1
    border = draw(st.sampled_from([int(network.network_address), int(network.broadcast_address)]))
    near = min(max(border + draw(st.integers(-2, 2)), 0), top)
    anywhere = st.integers(0, top)
    return (ipaddress.IPv4Address if network.version == 4 else ipaddress.IPv6Address)(
        draw(st.one_of(st.just(near), anywhere))
    )


@given(near_borders())
@example(ipaddress.ip_address("::ffff:10.0.0.1"))
def test_addresses_that_ipaddress_considers_special_are_refused(address):
    unmapped = getattr(address, "ipv4_mapped", None) or address
    special = (
        unmapped.is_private, unmapped.is_loopback, unmapped.is_link_local, unmapped.is_multicast,
        unmapped.is_reserved, unmapped.is_unspecified,
    )  # fmt: skip
    if any(special):
        assert DEFAULT_POLICY.refusal(str(address)) is not None


@given(near_borders())
@example(ipaddress.ip_address("2606:4700::1111"))
@example(ipaddress.ip_address("::ffff:8.8.8.8"))
def test_global_address_is_refused_only_for_a_known_special_use(address):
    unmapped = getattr(address, "ipv4_mapped", None) or address
    refusal = DEFAULT_POLICY.refusal(str(address))
    if unmapped.is_global and refusal is not None:
        known = ("6to4", "multicast", "NAT64", "AS112", "tunnel", "reserved", "protocols", "IPv4-compatible",
                 "documentation", "segment", "discarded", "site-local")  # fmt: skip
        assert any(word in refusal for word in known), refusal
    if unmapped.is_global and not unmapped.is_multicast and unmapped.version == 4:
        assert refusal is None or "set aside" in refusal or "6to4" in refusal


@pytest.mark.parametrize(
    ("host", "word"),
    [
        ("127.0.0.1", "loopback"), ("127.255.255.254", "loopback"), ("0.0.0.0", "this network"),
        ("10.1.2.3", "private"), ("172.31.0.1", "private"), ("192.168.1.1", "private"),
        ("100.64.0.1", "CGNAT"), ("169.254.169.254", "link-local"), ("224.0.0.1", "multicast"),
        ("255.255.255.255", "reserved"), ("198.18.0.1", "benchmarks"), ("203.0.113.7", "documentation"),
        ("192.0.0.8", "protocols"), ("192.88.99.1", "6to4"),
        ("::1", "loopback"), ("::", "unspecified"), ("::ffff:127.0.0.1", "loopback"),
        ("::ffff:7f00:1", "loopback"), ("::127.0.0.1", "IPv4-compatible"), ("fe80::1", "link-local"),
        ("fe80::1%eth0", "link-local"), ("fc00::1", "ULA"), ("fd12:3456::1", "ULA"), ("ff02::1", "multicast"),
        ("64:ff9b::7f00:1", "NAT64"), ("64:ff9b::808:808", "NAT64"), ("64:ff9b:1::1", "NAT64"),
        ("2002:7f00:1::", "6to4"), ("2001::1", "Teredo"), ("2001:db8::1", "documentation"),
        ("3fff::1", "documentation"), ("2001:2::1", "benchmarks"), ("fec0::1", "site-local"),
        ("4000::1", "reserved"), ("5f00::1", "segment"), ("100::1", "discarded"),
    ],
)  # fmt: skip
def test_refusal_names_the_kind_of_special_address(host, word):
    assert word in (DEFAULT_POLICY.refusal(host) or "")


@pytest.mark.parametrize("host", ["8.8.8.8", "93.184.216.34", "2606:4700::1111", "::ffff:8.8.8.8", "1.1.1.1"])
def test_public_addresses_pass(host):
    assert DEFAULT_POLICY.refusal(host) is None


def test_allow_list_admits_only_the_listed_networks():
    policy = AddressPolicy(["10.1.0.0/16", "fd00:1::/32"])
    assert policy.refusal("10.1.255.255") is None
    assert policy.refusal("::ffff:10.1.0.1") is None
    assert policy.refusal("fd00:1::5") is None
    assert policy.is_listed("10.1.0.1")
    assert not policy.is_listed("8.8.8.8")
    for host in ("10.2.0.0", "10.0.255.255", "fd00:2::", "::1", "127.0.0.1"):
        assert policy.refusal(host) is not None


def test_allowing_nat64_does_not_admit_private_addresses_behind_it():
    """A NAT64 address ends in an IPv4 address: `808:808` is 8.8.8.8, and `a00:1` is 10.0.0.1."""
    policy = AddressPolicy(["64:ff9b::/96"])
    assert policy.refusal("64:ff9b::808:808") is None
    assert "private" in (policy.refusal("64:ff9b::a00:1") or "")
    assert AddressPolicy(["64:ff9b::/96", "10.0.0.0/8"]).refusal("64:ff9b::a00:1") is None


@pytest.mark.parametrize(
    "host",
    ["127.0.0.1", "0x7f.1", "2130706433", "0177.1", "127.1", "0x7f000001", "017700000001", "127.0.0.1."],
)
def test_every_loopback_notation_is_normalized(host):
    assert parse_ip_literal(host) == "127.0.0.1"


@pytest.mark.parametrize(("host", "expected"), [("[::ffff:127.0.0.1]", "::ffff:7f00:1"), ("::1", "::1")])
def test_ipv6_literals_are_parsed_with_or_without_brackets(host, expected):
    assert ipaddress.ip_address(parse_ip_literal(host) or "") == ipaddress.ip_address(expected)


@pytest.mark.parametrize(
    "host", ["example.org", "1.example.org", "0x7f.example", "a1", "dead.beef", "x.1", ""]
)
def test_host_names_are_not_address_literals(host):
    assert parse_ip_literal(host) is None


@given(st.integers(0, 2**32 - 1), st.sampled_from(["{0}", "{0:#x}", "{1}.{2}", "0{1:o}.{2:#x}"]))
def test_unusual_literals_are_parsed_like_the_system_resolver(value, form):
    host = form.format(value, value >> 24, value & 0xFF_FFFF)
    try:
        resolved = socket.getaddrinfo(host, 0, family=socket.AF_INET, flags=socket.AI_NUMERICHOST)[0][4][0]
    except OSError:
        return
    assert parse_ip_literal(host) == resolved


def test_mapped_address_is_classified_as_ipv4():
    assert special_use(ipaddress.ip_address("::ffff:192.168.0.1")) == "private"
    assert special_use(ipaddress.ip_address("::ffff:8.8.4.4")) is None
