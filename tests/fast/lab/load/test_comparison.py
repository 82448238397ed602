"""Tests for the checks by which `make compare` refuses to publish a result."""

import asyncio
import smtplib
import socket
from collections import Counter

import pytest

from benchmarks.compare import table
from benchmarks.compare.mailbox import receiving
from benchmarks.compare.results import Results
from benchmarks.compare.sale import discrepancies


@pytest.mark.parametrize(
    ("holders", "mails", "expected"),
    [
        (["ada"], ["ada"], []),
        ([], ["ada"], ["1 confirmed tickets are not in the database"]),
        (["ada", "ada"], ["ada", "ada"], ["1 people have several tickets"]),
        (["ada"], [], ["1 ticket holders have no mail"]),
        (["ada"], ["ada", "ada"], ["1 ticket holders have too many mails"]),
    ],
)
def test_a_confirmed_ticket_needs_one_row_and_one_mail(holders, mails, expected):
    assert discrepancies(["ada"], holders, Counter(mails)) == expected


def test_an_interrupted_run_is_reported_as_incomplete(tmp_path):
    Results({"Veltrix": "1.0"}, is_quick=False).write(tmp_path / "results.json")
    results = Results.read(tmp_path / "results.json")
    assert results.failures == ["the run is incomplete"]
    assert "Oversold tickets" in table.markdown(results)


async def test_the_mailbox_counts_each_mail_of_a_connection():
    def send(port):
        with smtplib.SMTP("127.0.0.1", port, local_hostname="localhost") as smtp:
            for recipient in ("ada@example.org", "bob@example.org", "ada@example.org"):
                smtp.sendmail(
                    "tickets@example.org", recipient, "Subject: Ticket\n\nRCPT TO:<eve@example.org>"
                )

    with socket.create_server(("127.0.0.1", 0)) as listener:
        async with receiving(listener) as mailbox:
            await asyncio.to_thread(send, listener.getsockname()[1])
    assert mailbox.mails == {"ada@example.org": 2, "bob@example.org": 1}
