"""Parses the structure of a page."""

from __future__ import annotations

from html.parser import HTMLParser


class Outline(HTMLParser):
    """What a page refers to, and whether each field has a label."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.addresses: list[str] = []
        self.labels: set[str] = set()
        self.fields: list[str] = []
        self.ids: list[str] = []
        self.hidden: dict[str, str] = {}
        self.inline: list[str] = []
        self.feed(text)

    def handle_starttag(self, tag, attrs):
        given = dict(attrs)
        if given.get("rel") in ("canonical", "alternate") or given.get("type") == "application/ld+json":
            return  # for search engines: browsers neither load nor run it
        self.addresses += [given[name] for name in ("href", "src", "action") if given.get(name)]
        if given.get("id"):
            self.ids.append(given["id"])
        if tag == "label":
            self.labels.add(given["for"])
        if tag in ("input", "select", "textarea"):
            if given.get("type") == "hidden":
                self.hidden[given["name"]] = given["value"]
            else:
                self.fields.append(given["id"])
        if tag == "style" or "style" in given or (tag == "script" and "src" not in given):
            self.inline.append(tag)
        self.inline += [name for name in given if name.startswith("on")]
