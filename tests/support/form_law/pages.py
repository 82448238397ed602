"""Reads the forms of a page, and submits them as a browser without scripts does."""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import cached_property
from urllib.parse import urljoin

import httpx
from lxml import html

Values = dict[str, str]


@dataclass
class Field:
    """A control that a person can change. The radio buttons of one name are one field."""

    name: str
    kind: str
    """The type of an input, "select" or "textarea"."""
    value: str
    choices: list[str]
    attributes: dict[str, str]
    is_marked: bool
    """Whether the field or its group shows an error."""
    revealed_by: Values
    """The choices without which the field is not visible."""

    @property
    def is_secret(self) -> bool:
        return self.kind in ("password", "file")

    @property
    def is_numeric(self) -> bool:
        return self.kind == "number" or self.attributes.get("inputmode") in ("numeric", "decimal")


class Form:
    def __init__(self, element: html.FormElement, page_path: str) -> None:
        self.target = urljoin(page_path, element.get("action", "")).partition("#")[0]
        self.is_multipart = element.get("enctype") == "multipart/form-data"
        self.hidden: Values = {}
        self.fields: dict[str, Field] = {}
        for control in element.xpath("(.//input | .//select | .//textarea)[@name]"):
            if not control.xpath("ancestor-or-self::*[@disabled or self::template]"):
                self._add(control)
        buttons = element.xpath(".//button[not(@type='button' or @formaction)]")
        self.default_button = next(
            (_sent_by(button) for button in buttons if "formnovalidate" not in button.attrib), {}
        )
        self.option_buttons = [_sent_by(button) for button in buttons if button.get("name") == "do"]
        """The buttons that show the form again with more fields."""

    def _add(self, control: html.HtmlElement) -> None:
        name, value, choices = control.get("name"), control.get("value", ""), []
        kind = control.get("type", "text") if control.tag == "input" else control.tag
        if kind == "textarea":
            value = (control.text or "").replace("\r\n", "\n").removeprefix("\n")
        elif kind == "select":
            value, choices = control.value or "", control.value_options
        elif kind in ("checkbox", "radio"):
            choices = [value, ""] if kind == "checkbox" else [value]
            value = value if "checked" in control.attrib else ""
        if kind == "hidden" or {"hidden", "readonly"} & {*control.attrib}:
            self.hidden[name] = value
        elif kind == "radio" and name in self.fields:
            self.fields[name].choices += choices
            self.fields[name].value = value or self.fields[name].value
        else:
            switches = control.xpath("ancestor::*[contains(@class, 'revealed')]/../label/input")
            revealed_by = {switch.get("name"): switch.get("value") for switch in switches}
            is_marked = bool(control.xpath("ancestor-or-self::*[@aria-invalid]"))
            self.fields[name] = Field(name, kind, value, choices, {**control.attrib}, is_marked, revealed_by)

    @property
    def values(self) -> Values:
        return {name: field.value for name, field in self.fields.items() if not field.is_secret}

    @property
    def action(self) -> str:
        """What tells the form from others with the same target."""
        sent = self.hidden | self.default_button
        return sent.get("sure") or sent.get("action", "")

    def full_name(self, name: str) -> str:
        """Add the prefix of the form's row to a name, as in "t0.price"."""
        return next((full for full in self.fields if re.sub(r"^[a-z]\d+\.", "", full) == name), name)

    def shows(self, name: str, earlier: Form) -> bool:
        """Whether the choices are made that revealed a field of an earlier version of this form."""
        return earlier.fields[name].revealed_by.items() <= self.values.items()

    async def submit(self, client: httpx.AsyncClient, typed: Values) -> Page:
        """Submit the form. `typed` may name a button other than the default."""
        entered = {name: field.value for name, field in self.fields.items()} | typed
        kinds = {name: field.kind for name, field in self.fields.items()}
        sent = self.hidden | self.default_button
        for name, value in entered.items():
            is_unchosen = kinds.get(name) == "radio" and value not in self.fields[name].choices
            if not is_unchosen and (value or kinds.get(name) != "checkbox"):
                sent[name] = value
        sent = {name: value.replace("\n", "\r\n") for name, value in sent.items()}
        files = {
            name: ("upload" if sent[name] else "", sent.pop(name).encode())
            for name, kind in kinds.items()
            if kind == "file"
        }
        return Page(await client.post(self.target, data=sent, files=files))


def _sent_by(button: html.HtmlElement) -> Values:
    return {button.get("name"): button.get("value", "")} if button.get("name") else {}


class Page:
    def __init__(self, response: httpx.Response) -> None:
        self.response = response
        self.path = response.url.raw_path.decode()
        is_html = response.content and response.headers.get("content-type", "").startswith("text/html")
        self._root = html.fromstring(response.text if is_html else "<html></html>")

    @cached_property
    def forms(self) -> list[Form]:
        return [Form(element, self.path) for element in self._root.xpath("//form[@method='post']")]

    @property
    def question(self) -> Form | None:
        """The form of a confirmation, which passes on what was submitted."""
        forms = self._root.xpath("//form[textarea[@hidden] or input[@name='sure']]")
        return Form(forms[0], self.path) if forms and self.response.is_success else None

    @property
    def confirmation(self) -> str:
        """The key of the text with which the next page reports success."""
        return httpx.URL(self.response.headers.get("location", "")).params.get("done", "")

    @property
    def has_alert(self) -> bool:
        return bool(self._root.xpath("//*[@role='alert' and not(@hidden)]"))

    @property
    def errors(self) -> str:
        messages = self._root.xpath("//*[@role='alert' or @class='error']") or self._root.xpath("//main")
        return re.sub(r"\s+", " ", " ".join(message.text_content() for message in messages)).strip()[:400]

    def form_like(self, form: Form) -> Form | None:
        """Return the form that shares the most fields with `form`."""
        similar = [other for other in self.forms if other.fields.keys() & form.fields.keys()]
        return max(
            similar,
            key=lambda other: (len(other.fields.keys() & form.fields.keys()), other.action == form.action),
            default=None,
        )
