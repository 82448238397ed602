"""Creates and fills membership lists through the API."""

from dataclasses import dataclass

import httpx

LISTS = "/v1/membership-lists"


def json_of(response: httpx.Response):
    assert response.is_success, response.text
    return response.json()


@dataclass
class Club:
    """A membership list, and an organizer's client."""

    client: httpx.AsyncClient
    id: str

    @classmethod
    async def create(cls, client: httpx.AsyncClient, name: str = "Club members", **fields):
        return cls(client, json_of(await client.post(LISTS, json={"name": name, **fields}))["id"])

    @property
    def path(self) -> str:
        return f"{LISTS}/{self.id}"

    async def add(self, email: str, name: str = "", **fields):
        body = {"email": email, "name": name, **fields}
        return json_of(await self.client.post(f"{self.path}/memberships", json=body))

    async def change(self, membership, **fields) -> httpx.Response:
        return await self.client.patch(f"{self.path}/memberships/{membership['id']}", json=fields)

    async def memberships(self, **query):
        return json_of(await self.client.get(f"{self.path}/memberships", params=query))["items"]

    async def current_names(self) -> list[str]:
        return [membership["name"] for membership in await self.memberships() if membership["current"]]

    async def upload(self, content: str | bytes) -> httpx.Response:
        headers = {"content-type": "application/octet-stream"}
        return await self.client.post(f"{self.path}/uploads", content=content, headers=headers)

    async def send_file(self, step: str, content: str | bytes, **options) -> httpx.Response:
        """Upload a file, and then `preview` or `import` it."""
        upload = json_of(await self.upload(content))
        return await self.client.post(f"{self.path}/uploads/{upload['id']}/{step}", json=options)

    async def import_file(self, content: str | bytes, **options):
        return json_of(await self.send_file("import", content, **options))
