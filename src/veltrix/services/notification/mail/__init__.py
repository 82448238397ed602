"""Selects mail templates and renders mails.

`templates/` has Veltrix's texts by language, read by `built_in_texts.py`. `custom_texts.py` has the texts
that organizers wrote instead. `renderer.py` makes the finished mail.
"""
