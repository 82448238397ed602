"""Parses the structure of a page."""

from __future__ import annotations

from html.parser import HTMLParser


class Outline(HTMLParser):
    """Collects a page's URLs, ids, labels, inline code, and the `values` that its forms would submit."""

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
        attributes = dict(attrs)
        if (
            attributes.get("rel") in ("canonical", "alternate")
            or attributes.get("type") == "application/ld+json"
        ):
            return  # for search engines: browsers neither load nor run it
        if attributes.get("rel") == "icon" and attributes["href"].startswith("data:"):
            return  # an inline icon causes no request
        self.addresses += [attributes[name] for name in ("href", "src", "action") if attributes.get(name)]
        if attributes.get("id"):
            self.ids.append(attributes["id"])
        if tag == "label":
            self._in_label = True
            self.labels.add(attributes.get("for", ""))
        if tag in ("input", "select", "textarea"):
            self._add_field(attributes)
        if tag == "style" or "style" in attributes or (tag == "script" and "src" not in attributes):
            self.inline.append(tag)
        self.inline += [name for name in attributes if name.startswith("on")]

    def handle_endtag(self, tag):
        self._in_label = self._in_label and tag != "label"

    def _add_field(self, attributes):
        if "name" in attributes and (
            attributes.get("type") not in ("checkbox", "radio") or "checked" in attributes
        ):
            self.values[attributes["name"]] = attributes.get("value") or ""
        if attributes.get("type") == "hidden":
            self.hidden[attributes["name"]] = attributes["value"]
            return
        self.fields.append(attributes.get("id") or attributes["name"])
        if self._in_label or attributes.get("aria-label"):
            self.labels.add(self.fields[-1])
