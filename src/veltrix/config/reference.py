"""The reference of all settings, printed from their definitions."""

from __future__ import annotations

import inspect
import json
from collections.abc import Iterator

from veltrix.config.model import FILE_VARIABLE, SECTIONS, SETTINGS, SYSTEM_FILE, Setting

_INTRODUCTION = f"""\
# Configuration

Veltrix runs without any configuration. Settings come from these places; later ones win:

1. the defaults below
2. a TOML file: `--config FILE`, else `${FILE_VARIABLE}`, else `$XDG_CONFIG_HOME/veltrix/veltrix.toml`
   (`~/.config/veltrix/veltrix.toml`), else `{SYSTEM_FILE}`
3. environment variables: `http.port` is `VELTRIX_HTTP_PORT`; items of a list are separated by commas
4. options such as `--port`

```toml
[http]
host = "0.0.0.0"
public_url = "https://tickets.example.org"
trusted_proxies = ["10.0.0.0/8"]

[notification]
channel = "smtp"
sender = "Tickets <tickets@example.org>"

[smtp]
host = "mail.example.org"
username = "tickets"
password_file = "/run/secrets/smtp-password"
```

Durations and sizes have a unit, as in `"5 s"`: `ms`, `s`, `min`, `h`, `d`, `B`, `KiB`, `MiB` or `GiB`. Other
ranges are of whole numbers. A relative path starts at the directory of the file that names it, or at the
working directory. Secrets are never shown. To keep a password out of the configuration file, use its variable
or `password_file`, which is read at the start.

`veltrix config show` prints each value and where it comes from, `veltrix config check` what is wrong,
`veltrix config reference` this page.
"""


def reference() -> str:
    """The whole page, in Markdown."""
    return "\n".join([_INTRODUCTION, *(line for section in SECTIONS for line in _section(section))])


def _section(section: str) -> Iterator[str]:
    yield f"## [{section}]"
    yield ""
    yield inspect.cleandoc(SECTIONS[section].__doc__ or "")
    yield ""
    yield "| setting | value | default | meaning |"
    yield "|---|---|---|---|"
    for setting in SETTINGS.values():
        if setting.section == section:
            value = setting.kind.description.replace("<", "\\<")
            yield f"| `{setting.key}` | {value} | {_default(setting)} | {setting.meaning} |"
    yield ""


def _default(setting: Setting) -> str:
    if setting.default is None:
        return setting.derived
    return f"`{json.dumps(setting.kind.show(setting.default), ensure_ascii=False)}`"
