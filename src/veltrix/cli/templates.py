"""`veltrix template`: manages an organizer's mail templates on a running platform."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any

import typer

from veltrix.cli.common.api_client import URL_DEFAULT, Key, Url, request_json
from veltrix.cli.common.options import Json
from veltrix.cli.common.output import print_json, print_line, print_table, print_text, warn

app = typer.Typer(help="Manage mail templates.", no_args_is_help=True)

Kind = Annotated[str, typer.Argument(metavar="KIND", help="The kind of notice, such as reminder.")]
Locale = Annotated[str, typer.Argument(metavar="LOCALE", help="The language, such as en or de-CH.")]
Subject = Annotated[str | None, typer.Option(metavar="TEXT", help="The subject.", show_default=False)]
TextFile = Annotated[
    Path | None,
    typer.Option(metavar="FILE", help="File with the text.", exists=True, dir_okay=False, show_default=False),
]
HtmlFile = Annotated[
    Path | None,
    typer.Option(
        metavar="FILE",
        help="File with the HTML.  [default: made from the text]",
        exists=True,
        dir_okay=False,
        show_default=False,
    ),
]
EventOption = Annotated[
    str | None, typer.Option("--event", metavar="ID", help="Use this event instead of an example.")
]


@app.command("list")
def list_(url: Url = URL_DEFAULT, key: Key = "", as_json: Json = False) -> None:
    """List your templates. Other kinds use the built-in texts."""
    response = request_json("GET", "/v1/templates", url, key)

    if as_json:
        print_json(response)
        return
    if not response["items"]:
        kinds = ", ".join(response["kinds"])
        print_line(f"No templates. The kinds are {kinds}.")
        return
    from rich.table import Table
    from rich.text import Text as RichText

    table = Table(box=None, pad_edge=False, header_style="bold")
    for column in ("Kind", "Locale", "Version", "Changed", "Subject"):
        table.add_column(column, overflow="fold")
    for template in response["items"]:
        changed = template["changed_at"][:16].replace("T", " ")
        table.add_row(
            template["kind"],
            template["locale"],
            str(template["version"]),
            changed,
            RichText(template["subject"]),
        )
    print_table(table)


@app.command("variables")
def variables(url: Url = URL_DEFAULT, key: Key = "", as_json: Json = False) -> None:
    """List the variables of templates."""
    definitions = request_json("GET", "/v1/templates", url, key)["variables"]

    if as_json:
        print_json(definitions)
        return
    for variable in definitions:
        # A personal variable, such as the recipient's name, can be inserted but not used in a condition.
        restriction = " (placed only)" if variable["personal"] else ""
        print_text(f"{variable['name']:<16} {variable['meaning']}{restriction}")


@app.command("show")
def show(kind: Kind, locale: Locale, url: Url = URL_DEFAULT, key: Key = "", as_json: Json = False) -> None:
    """Print a template."""
    response = request_json("GET", _path(kind, locale), url, key)

    if as_json:
        print_json(response)
    else:
        print_text(f"Subject: {response['subject']}\n\n{response['text']}")
        if response["html"]:
            print_text(f"\n{response['html']}")


@app.command("save")
def save(
    kind: Kind,
    locale: Locale,
    subject: Annotated[str, typer.Option(metavar="TEXT", help="The subject.", show_default=False)],
    text: Annotated[
        Path,
        typer.Option(
            metavar="FILE", help="File with the text.", exists=True, dir_okay=False, show_default=False
        ),
    ],
    html: HtmlFile = None,
    url: Url = URL_DEFAULT,
    key: Key = "",
    as_json: Json = False,
) -> None:
    """Check and save a template. It is used for all further mails in this locale."""
    saved = request_json("PUT", _path(kind, locale), url, key, _body(subject, text, html, event=None))

    for warning in saved["warnings"]:
        warn(warning)
    if as_json:
        print_json(saved)
    else:
        print_text(f"Saved {saved['kind']} {saved['locale']}, version {saved['version']}.")


@app.command("remove")
def remove(kind: Kind, locale: Locale, url: Url = URL_DEFAULT, key: Key = "", as_json: Json = False) -> None:
    """Remove a template, so that the built-in text is used again."""
    request_json("DELETE", _path(kind, locale), url, key)

    if as_json:
        print_json({"kind": kind, "locale": locale, "removed": True})
    else:
        print_text(f"Removed {kind} {locale}.")


@app.command("preview")
def preview(
    kind: Kind,
    locale: Locale,
    subject: Subject = None,
    text: TextFile = None,
    html: HtmlFile = None,
    event: EventOption = None,
    as_html: Annotated[bool, typer.Option("--as-html", help="Print the HTML part.")] = False,
    url: Url = URL_DEFAULT,
    key: Key = "",
    as_json: Json = False,
) -> None:
    """Print an example mail with these files or the current text."""
    response = request_json(
        "POST", f"{_path(kind, locale)}/preview", url, key, _body(subject, text, html, event)
    )

    for warning in response["warnings"]:
        warn(warning)
    if as_json:
        print_json(response)
    elif as_html:
        print_text(response["html"])
    else:
        print_text(f"Subject: {response['subject']}\n\n{response['text']}")


@app.command("test")
def test(
    kind: Kind,
    locale: Locale,
    to: Annotated[str, typer.Option(metavar="ADDRESS", help="Your own address.", show_default=False)],
    subject: Subject = None,
    text: TextFile = None,
    html: HtmlFile = None,
    event: EventOption = None,
    url: Url = URL_DEFAULT,
    key: Key = "",
    as_json: Json = False,
) -> None:
    """Send an example mail to yourself."""
    body = {**_body(subject, text, html, event), "to": to}
    response = request_json("POST", f"{_path(kind, locale)}/test", url, key, body)

    if as_json:
        print_json(response)
    else:
        # `order` is the number of the admin action that asks the notification service to send the mail.
        print_text(f"Requested ({response['order']}); the mail is sent within seconds.")


def _path(kind: str, locale: str) -> str:
    from urllib.parse import quote

    return f"/v1/templates/{quote(kind, safe='')}/{quote(locale, safe='')}"


def _body(subject: str | None, text: Path | None, html: Path | None, event: str | None) -> dict[str, Any]:
    """Build the request body from the options that are set, reading the text and HTML files."""
    fields: dict[str, Any] = {"subject": subject, "event": event}
    for name, file in (("text", text), ("html", html)):
        fields[name] = None if file is None else _read(file)
    return {name: value for name, value in fields.items() if value is not None}


def _read(file: Path) -> str:
    from veltrix.cli.common.exit_codes import ExitCode
    from veltrix.cli.common.failures import Failure

    try:
        return file.read_text(encoding="utf-8")
    except (OSError, UnicodeDecodeError) as error:
        raise Failure(f"{file} cannot be read: {error}", "save it as UTF-8", ExitCode.USAGE) from None
