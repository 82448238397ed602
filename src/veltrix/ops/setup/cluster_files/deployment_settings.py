"""The settings in a cluster's optional `deployment.toml`: SSH, firewall, failover and download sources."""

from __future__ import annotations

from ipaddress import ip_network
from typing import Annotated, Final

from msgspec import Meta, Struct

from veltrix.domain import limits

# No spaces or quotes, because the URLs are written into scripts and apt's sources.
_HttpsUrl = Annotated[str, Meta(pattern=r"^https://[\w.:/@%+~-]+$")]
_KAFKA_ARCHIVE_URL: Final = "https://archive.apache.org/dist/kafka"
_KAFKA_CURRENT_URL: Final = "https://dlcdn.apache.org/kafka"


class DeploymentSettings(Struct, frozen=True, forbid_unknown_fields=True):
    """docs/operators/cluster.md describes each setting."""

    ssh_user: str = "root"
    trusted_networks: tuple[str, ...] = ()
    # A new cluster's file gets the value true, so that existing clusters keep their choice.
    early_failover: bool = False
    early_failover_silence_s: Annotated[
        float, Meta(ge=limits.EARLY_FAILOVER_SILENCE_MIN_S, le=limits.EARLY_FAILOVER_SILENCE_MAX_S)
    ] = limits.EARLY_FAILOVER_SILENCE_S
    # The authority must not require an external account.
    acme_url: _HttpsUrl = "https://acme-v02.api.letsencrypt.org/directory"
    # Each download must have the hash that the package of Veltrix lists.
    python_index_url: _HttpsUrl = ""
    # A higher version is installed one host at a time; a lower one never is.
    kafka_version: Annotated[str, Meta(pattern=r"^\d+\.\d+\.\d+$")] = "4.3.1"
    # Has VERSION/kafka_2.13-VERSION.tgz, whose .asc must match a key at `kafka_keys_url`.
    kafka_url: _HttpsUrl = _KAFKA_ARCHIVE_URL
    kafka_keys_url: _HttpsUrl = "https://downloads.apache.org/kafka/KEYS"
    # An apt repository. If it fails, everything else is still installed.
    grafana_url: _HttpsUrl = "https://apt.grafana.com"
    grafana_fingerprint: Annotated[str, Meta(pattern=r"^[0-9A-Fa-f ]{40,}$")] = (
        "B53AE77BADB630A683046005963FA27710458545"
    )

    def __post_init__(self) -> None:
        for network in self.trusted_networks:
            ip_network(network)

    @property
    def kafka_urls(self) -> list[str]:
        """The URLs from which to download Kafka, in the order in which to try them.

        Apache's archive has every version but is slow, so the server for current releases comes first.
        """
        if self.kafka_url == _KAFKA_ARCHIVE_URL:
            return [_KAFKA_CURRENT_URL, self.kafka_url]
        return [self.kafka_url]
