"""Extracts from HTML the form fields that a browser would submit."""

from html.parser import HTMLParser


class _Form(HTMLParser):
    def __init__(self) -> None:
        super().__init__()
        self.fields: dict[str, str] = {}
        self._select = self._textarea = ""

    def handle_starttag(self, tag, attrs):
        attributes = dict(attrs)
        name = attributes.get("name") or ""
        value = attributes.get("value") or ""
        if (
            tag == "input"
            and name
            and (attributes.get("type") not in ("checkbox", "radio") or "checked" in attributes)
        ):
            self.fields[name] = value
        elif tag == "select":
            self._select = name
        elif (
            tag == "option" and self._select and ("selected" in attributes or self._select not in self.fields)
        ):
            self.fields[self._select] = value
        elif tag == "textarea":
            self._textarea, self.fields[name] = name, ""

    def handle_data(self, data):
        if self._textarea:
            self.fields[self._textarea] = data.removeprefix("\n")

    def handle_endtag(self, tag):
        if tag in ("select", "textarea"):
            self._select = self._textarea = ""


def form_of(page: str) -> dict[str, str]:
    """The values of all fields, without buttons."""
    form = _Form()
    form.feed(page)
    return form.fields
