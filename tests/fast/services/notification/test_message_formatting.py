"""Tests that organizers' messages to attendees support the same markup as event descriptions: bold text,
lists and links.

A message is rendered once into templates, whose placeholders are then filled for each recipient.
"""

from __future__ import annotations

from veltrix.domain.mail.kinds import NoticeKind
from veltrix.ports.notification.previews import Draft
from veltrix.services.notification.mail.custom_texts import samples
from veltrix.services.notification.mail.messages import compile_message


def test_markup_and_placeholders_render_in_text_and_html():
    """U+F0B7 is the bullet of a list pasted from Word.

    Each placeholder is filled with its name in capitals.
    """
    source = "**{{ name }}** <u>\r\n\uf0b7\tShoes\r\n\r\n\uf0b7\t[Tickets]({{ link }})\n\n{{ seats }}"
    mail = compile_message(Draft(NoticeKind.MESSAGE, "en", "Hi", source)).render(
        next(samples(NoticeKind.MESSAGE))
    )
    values = {name: name.upper() for name in ("name", "link", "seats", "unsubscribe")}
    text, html = mail.text.fill(values), mail.html.fill(values)
    assert text.startswith(
        "NAME <u>\n\n- Shoes\n- Tickets (LINK)\n\nSEATS\n\n--\nThis message is from the organizer"
    )
    for expected in ("<b>NAME</b> &lt;u&gt;", "<ul><li>Shoes</li><li><a ", 'href="LINK"', ">SEATS</table>"):
        assert expected in html
    assert 'href="UNSUBSCRIBE"' in html
