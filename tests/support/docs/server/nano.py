#!/usr/bin/python3
"""Edits the files as a reader of docs/operators/index.md would."""

import sys
from pathlib import Path

file = Path(sys.argv[1])
if file.name == "smtp-password":
    file.write_text("s3cret\n")
else:
    text = file.read_text().replace('username = "tickets@example.org"', 'username = "me"')
    file.write_text(f'{text}port = 2525\nsecurity = "none"\n'.replace("mail.example.org", "127.0.0.1"))
