"""Defines the options that several commands share, and loads the configuration that they select."""

from __future__ import annotations

import tomllib
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final

import typer

if TYPE_CHECKING:
    from veltrix.config import Config, LoadedConfig

ConfigFile = Annotated[
    Path | None,
    typer.Option("--config", "-c", metavar="FILE", help="Configuration file (TOML).", show_default=False),
]
DataDirectory = Annotated[
    str | None,
    typer.Option("--data", metavar="DIR", help="Data directory (data.directory).", show_default=False),
]
PasswordsFile = Annotated[
    Path | None,
    typer.Option(
        "--passwords",
        metavar="FILE",
        help='Passwords for PostgreSQL\'s roles: a TOML file (veltrix_owner = "…"), or a directory with a '
        "file for each role.",
        show_default=False,
    ),
]
Json = Annotated[bool, typer.Option("--json", help="Print JSON for programs.")]


def load_config(
    file: Path | None,
    *,
    data: str | None = None,
    host: str | None = None,
    port: str | None = None,
    isolate_trial: bool = True,
) -> LoadedConfig:
    """Load the configuration, overridden by these command-line options. Raises `ConfigError`.

    A trial copy is a data directory that was restored with `--trial`. Unless `isolate_trial` is false, its
    configuration is changed so that it contacts no external service.
    """
    from veltrix.cli.common.failures import ErrorOutput
    from veltrix.config import load
    from veltrix.config.trial import is_trial, isolated

    options = {
        "data.directory": ("--data", data),
        "http.host": ("--host", host),
        "http.port": ("--port", port),
    }
    overrides = {key: (option, text) for key, (option, text) in options.items() if text is not None}
    loaded = load(file, overrides)
    if not loaded.config.clustered:
        from veltrix.cli.common.file_ownership import transfer_ownership_at_exit

        # If root runs the command, the service's user must still be able to open the files that it creates.
        transfer_ownership_at_exit(loaded.config.data.directory)
    ErrorOutput.tracebacks = loaded.config.logging.tracebacks
    if isolate_trial and is_trial(loaded.config):
        remark = "this is a trial copy, which contacts no mail server, payment provider or other service"
        return replace(loaded, config=isolated(loaded.config), remarks=(remark,))
    return loaded


SERVED_FROM: Final = (Path("/var/lib/veltrix"), Path("/etc/systemd/system/veltrix.service"))
"""Paths that show that Veltrix is installed as a system service (docs/operators/index.md)."""


def platform_config(file: Path | None, data: str | None) -> Config:
    """Load the configuration for a command that may create the data directory.

    Fails if the default directory has no data although a system service is installed. Otherwise the command
    would create a second deployment, whose keys and links do not work on the real one.
    """
    from veltrix.cli.common.failures import no_data
    from veltrix.config import Source

    loaded = load_config(file, data=data)
    config = loaded.config
    is_explicit = loaded.origins["data.directory"].source is not Source.DEFAULT
    is_intended = config.clustered or is_explicit or (config.data.directory / "log.db").is_file()
    if not is_intended and any(path.exists() for path in SERVED_FROM):
        raise no_data(config.data.directory, "log.db")
    return config


def platform_urls(config: Config) -> tuple[str, str]:
    """Return the public and the local URL, preferring those that the server wrote to its lock file."""
    from veltrix.adapters.sqlite import published_urls

    published = None if config.clustered else published_urls(config.data.directory)
    return published or (config.http.url(config.http.port), config.http.local_url())


def read_passwords(path: Path) -> dict[str, str]:
    """Return the passwords by PostgreSQL role, from a TOML file or a directory with one file per role."""
    try:
        if path.is_dir():  # as Kubernetes and Docker mount secrets
            files = [file for file in path.iterdir() if file.is_file() and not file.name.startswith(".")]
            return {file.name: file.read_text(encoding="utf-8").strip() for file in files}
        if path.stat().st_mode & 0o077:
            raise typer.BadParameter(f"other users can read {path}; run: chmod 600 {path}")
        passwords = tomllib.loads(path.read_text(encoding="utf-8"))
    except (OSError, ValueError) as error:
        raise typer.BadParameter(f"{path} cannot be read ({error})") from None
    if not all(isinstance(value, str) for value in passwords.values()):
        raise typer.BadParameter(f"{path} must contain one password per role")
    return passwords


def with_owner_login(config: Config, passwords: Path | None) -> Config:
    """Return the configuration with the PostgreSQL owner's login, or unchanged if `passwords` is None."""
    from veltrix.config import Secret

    if passwords is None:
        return config
    if (password := read_passwords(passwords).get("veltrix_owner")) is None:
        raise typer.BadParameter(f"{passwords} has no password for veltrix_owner")
    return replace(config, postgres=replace(config.postgres, user="veltrix_owner", password=Secret(password)))


def require_data(config: Config, name: str) -> None:
    """Raise `Failure` if a single server's data directory lacks this database file."""
    from veltrix.cli.common.failures import no_data

    if not config.clustered and not (config.data.directory / name).is_file():
        raise no_data(config.data.directory, name)
