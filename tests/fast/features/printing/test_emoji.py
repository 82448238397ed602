"""PDFs leave out emoji."""

from __future__ import annotations

import pytest

from veltrix.features.printing.typesetting import without_emoji


@pytest.mark.parametrize(
    ("name", "printed"),
    [
        ("🌈 Ana 👩🏽\u200d🚀 🇪🇸 Ruiz ❤\ufe0f", "Ana Ruiz"),
        ("Ana⭐Ruiz ⏰, 1\ufe0f\u20e3", "Ana Ruiz, 1"),
        ("🏴\U000e0067\U000e0062\U000e007f", ""),
        ("ශ්\u200dරී ★ B♭ ©", "ශ්\u200dරී ★ B♭ ©"),
    ],
)
def test_emoji_are_removed_but_symbols_and_script_joiners_stay(name, printed):
    assert without_emoji(f'["{name}"]') == f'["{printed}"]'
