"""Parses the structure of a page."""

from __future__ import annotations

from html.parser import HTMLParser


class Outline(HTMLParser):
    """What a page refers to, whether each field has a label, and the `values` that its forms would send."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.addresses: list[str] = []
        self.labels: set[str] = set()
        self.fields: list[str] = []
        self.ids: list[str] = []
        self.hidden: dict[str, str] = {}
        self.inline: list[str] = []
        self.values: dict[str, str] = {}
        self._in_label = False
        self.feed(text)

    def handle_starttag(self, tag, attrs):
        given = dict(attrs)
        if given.get("rel") in ("canonical", "alternate") or given.get("type") == "application/ld+json":
            return  # for search engines: browsers neither load nor run it
        if given.get("rel") == "icon" and given["href"].startswith("data:"):
            return  # it refers to nothing
        self.addresses += [given[name] for name in ("href", "src", "action") if given.get(name)]
        if given.get("id"):
            self.ids.append(given["id"])
        if tag == "label":
            self._in_label = True
            self.labels.add(given.get("for", ""))
        if tag in ("input", "select", "textarea"):
            self._add_field(given)
        if tag == "style" or "style" in given or (tag == "script" and "src" not in given):
            self.inline.append(tag)
        self.inline += [name for name in given if name.startswith("on")]

    def handle_endtag(self, tag):
        self._in_label = self._in_label and tag != "label"

    def _add_field(self, given):
        if "name" in given and (given.get("type") not in ("checkbox", "radio") or "checked" in given):
            self.values[given["name"]] = given.get("value") or ""
        if given.get("type") == "hidden":
            self.hidden[given["name"]] = given["value"]
            return
        self.fields.append(given.get("id") or given["name"])
        if self._in_label or given.get("aria-label"):
            self.labels.add(self.fields[-1])
