"""The order of a filtered list of people does not depend on when the search index was loaded."""

from tests.support.bulk_actions import register_people
from tests.support.platform import running_platform
from veltrix.features.registrations.people_index import PeopleIndex
from veltrix.ports.people_search import PeopleQuery
from veltrix.ports.queries import Filter


async def test_application_that_joins_the_waitlist_is_listed_first_before_and_after_a_restart():
    async with running_platform() as platform:
        event = await platform.open_event(needs_approval=True, pools=[{"key": "main", "capacity": 1}])
        ids = await register_people(platform, event, "Ada", "Bob")
        query = PeopleQuery(Filter(event), limit=10)
        loaded = PeopleIndex(platform.ledger, platform.vault)
        await loaded.find(query)
        for name in ("Bob", "Ada"):
            response = await platform.organizer.post(f"/v1/registrations/{ids[name]}/approve", json={})
            assert response.is_success
        for index in (PeopleIndex(platform.ledger, platform.vault), loaded):
            assert (await index.find(query)).registrations == (ids["Ada"], ids["Bob"])
