"""Loads and checks the configuration.

Sources in rising priority: defaults, a TOML file, `VELTRIX_…` variables, command-line options.
See docs/operators/configuration.md.
"""

from veltrix.config.kinds import Secret
from veltrix.config.loading import LoadedConfig, load, state_directory
from veltrix.config.model import (
    Config,
    Data,
    Etcd,
    Http,
    Imports,
    Kafka,
    Log,
    Logging,
    Notification,
    Operations,
    Postgres,
    Processing,
    Secrets,
    Smtp,
)
from veltrix.config.sources import ConfigError, Origin, Problem, Source

__all__ = [
    "Config",
    "ConfigError",
    "Data",
    "Etcd",
    "Http",
    "Imports",
    "Kafka",
    "LoadedConfig",
    "Log",
    "Logging",
    "Notification",
    "Operations",
    "Origin",
    "Postgres",
    "Problem",
    "Processing",
    "Secret",
    "Secrets",
    "Smtp",
    "Source",
    "load",
    "state_directory",
]
