"""The Jinja environment of all mails: those of notices, and the direct mails that features send."""

from __future__ import annotations

from jinja2 import ChoiceLoader, PackageLoader, StrictUndefined, pass_context
from jinja2.sandbox import ImmutableSandboxedEnvironment

from veltrix.texts.plurals import plural


def mail_environment(layout_package: str, *, autoescape: bool) -> ImmutableSandboxedEnvironment:
    """Finds a mail as `LANGUAGE/mails/NAME.j2` in `texts`, and layouts in the package's `templates`."""
    environment = ImmutableSandboxedEnvironment(
        loader=ChoiceLoader([PackageLoader(layout_package), PackageLoader("veltrix.texts", "")]),
        autoescape=autoescape,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
        auto_reload=False,  # they only change with the code
    )
    environment.globals["plural"] = pass_context(plural)
    return environment
