"""Helpers for importing bank statements and resolving unmatched payments ("payment questions" in the API)."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import httpx

from tests.support.platform import order_body

CSV = {"content-type": "text/csv"}


@dataclass
class EventPaymentsClient:
    """Sends the organizer's payment requests for one event."""

    platform: Any
    event: str

    async def import_statement(self, *rows: str, query: str = "") -> dict[str, Any]:
        """Import a German bank statement whose rows are given as "purpose;amount", and return the report."""
        text = "Buchungstag;Verwendungszweck;Betrag;Währung\n" + "".join(
            f"04.01.2031;{row};EUR\n" for row in rows
        )
        path = f"/v1/bank-statements?event={self.event}{query}"
        response = await self.platform.organizer.post(path, content=text.encode(), headers=CSV)
        assert response.status_code == 200, response.text
        return response.json()

    async def create_held_order(self, name: str) -> dict[str, Any]:
        """Create a registration that is held until paid. Its e-mail address does not contain the name."""
        body = order_body("guest", payment="transfer")
        body["contact"] = {"name": name, "email": f"{len(name)}@example.org"}
        return (await self.platform.register(self.event, body)).json()["registration"]

    async def questions(self) -> list[dict[str, Any]]:
        """Return the unmatched payments."""
        response = await self.platform.organizer.get(f"/v1/payment-questions?event={self.event}")
        return response.json()["items"]

    async def answer(self, question: dict[str, Any], action: str = "record", **body: Any) -> Any:
        """Resolve an unmatched payment."""
        path = f"/v1/payment-questions/{question['id']}/{action}?event={self.event}"
        return await self.platform.organizer.post(path, json=body)

    async def balance(self, registration: dict[str, Any]) -> tuple[str, int, int]:
        """Return the status, the amount paid and the amount due."""
        current = (await self.platform.organizer.get(f"/v1/registrations/{registration['id']}")).json()[
            "registration"
        ]
        return current["status"], current["payment"]["paid_minor"], current["payment"]["due_minor"]


def statement(*rows: str) -> str:
    """Build a bank statement in euros with these rows of day, amount, name, account and text."""
    return "Date,Amount,Name,IBAN,Purpose,Currency\n" + "".join(f"{row},EUR\n" for row in rows)


@dataclass
class StatementImporter:
    """Imports bank statements for all events, or with `event` for one."""

    platform: Any
    event: str = ""

    async def import_statement(self, file: str | bytes, query: str = "") -> dict[str, Any]:
        path = self._url(f"/v1/bank-statements{query}")
        response = await self.platform.organizer.post(path, content=file, headers=CSV)
        assert response.status_code == 200, response.text
        return response.json()

    async def results(self, *rows: str) -> list[str]:
        """Import the rows. Return why each was left unmatched, or else its result."""
        payments = (await self.import_statement(statement(*rows)))["payments"]
        return [payment.get("reason", payment["result"]) for payment in payments]

    async def questions(self) -> list[dict[str, Any]]:
        return (await self.platform.organizer.get(self._url("/v1/payment-questions"))).json()["items"]

    async def answer(self, question: dict[str, Any], action: str = "record", **body: Any) -> Any:
        path = self._url(f"/v1/payment-questions/{question['id']}/{action}")
        return await self.platform.organizer.post(path, json=body)

    async def paid(self, *registrations: dict[str, Any]) -> list[int]:
        return [
            (await EventPaymentsClient(self.platform, "").balance(registration))[1]
            for registration in registrations
        ]

    def _url(self, path: str) -> httpx.URL:
        return httpx.URL(path).copy_merge_params({"event": self.event}) if self.event else httpx.URL(path)
