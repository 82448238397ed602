"""Constructs the services that receive, serve and delete files uploaded as answers to form questions."""

from __future__ import annotations

from veltrix.features.answer_files.blank_forms import BlankForms
from veltrix.features.answer_files.cleanup import AnswerFileCleanup
from veltrix.features.answer_files.downloads import AnswerDownloads
from veltrix.features.answer_files.uploads import AnswerUploads
from veltrix.services.registration.wiring.foundation import Foundation


class AnswerFiles:
    def __init__(self, base: Foundation) -> None:
        store = base.stores.answer_files
        self.uploads = AnswerUploads(
            base.settings, base.signer, base.event_cache, store, base.code_guess_limiter.address
        )
        self.downloads = AnswerDownloads(base.ports, store)
        self.cleanup = AnswerFileCleanup(base.ports, store, base.stores.retries)
        self.blank_forms = BlankForms(base.ports, base.signer)
