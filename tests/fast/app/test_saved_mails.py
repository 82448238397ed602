"""The console reads the spool only on a server that is tried locally."""

import pytest

from tests.support.filling.served import config_of
from veltrix.app.service_settings import saved_mail_reader

SMTP = '[notification]\nchannel = "smtp"\nsender = "a@example.org"\n[smtp]\nhost = "127.0.0.1"\n'


@pytest.mark.parametrize(
    ("url", "settings", "is_offered"),
    [
        ("http://localhost:8080", "", True),
        ("http://[::1]:8080", "", True),
        ("https://tickets.example.org", "", False),
        ("http://localhost:8080", SMTP, False),
    ],
)
def test_saved_mails_need_the_spool_and_a_loopback_address(tmp_path, url, settings, is_offered):
    assert (saved_mail_reader(config_of(tmp_path, settings, url), 8080) is not None) == is_offered
