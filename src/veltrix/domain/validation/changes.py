"""Validates a change of an event's settings against the settings that it replaces."""

from __future__ import annotations

from collections.abc import Collection

from veltrix.domain.events.event import Event, EventSpec, TicketType
from veltrix.domain.events.faults import Fault
from veltrix.domain.validation.event import check_spec
from veltrix.domain.values import fields_of


def newly_limited_types(event: Event, new: EventSpec) -> list[str]:
    """Return the keys of the ticket types that keep their pools and get additional, newly created ones.

    The list is empty once a draw has closed, because the draw's proof depends on the pools.
    """
    if event.draw is not None:
        return []
    old_pools = {pool.key for pool in event.spec.pools}
    return [
        old_type.key
        for old_type in event.spec.ticket_types
        if (new_type := new.ticket_type(old_type.key))
        and old_pools.intersection(new_type.pools) == set(old_type.pools)  # the same existing pools
        and set(new_type.pools) != set(old_type.pools)  # and at least one newly created pool
    ]


def check_change(
    old: EventSpec, new: EventSpec, *, published: bool, unordered: Collection[str] = ()
) -> list[Fault]:
    """Return the faults of changing `old` into `new`.

    Ticket types, pools and slots cannot be removed from a published event. A ticket type can get other pools
    only if it is in `unordered`, the types that nobody has ordered, because a pool counts a ticket at the
    time of the order.
    """
    faults = check_spec(new)
    if new.form.version < old.form.version:
        faults.append(Fault("form.version", "form_version_low", {"least": old.form.version}))
    if new.form.questions != old.form.questions and new.form.version == old.form.version:
        faults.append(Fault("form.version", "form_version_same", {"least": old.form.version + 1}))
    if new.slug != old.slug:
        faults.append(Fault("slug", "slug_fixed", {"given": old.slug}))
    if not published:
        return faults
    new_rows = {row.key: row for row in new.slot_rows}
    for row in old.slot_rows:
        new_row = new_rows.get(row.key)
        if new_row is None or new_row.count < row.count or new.is_addon_row(new_row) != old.is_addon_row(row):
            faults.append(Fault("programme", "slots_missing", {"given": row.key}))
    new_pool_keys = {pool.key for pool in new.pools}
    faults.extend(
        Fault("pools", "pool_missing", {"given": pool.key})
        for pool in old.pools
        if pool.key not in new_pool_keys
    )
    for old_type in old.ticket_types:
        new_type = new.ticket_type(old_type.key)
        if new_type is None:
            faults.append(Fault("categories", "category_missing", {"given": old_type.key}))
            continue
        if new_type.pools != old_type.pools and old_type.key not in unordered:
            faults.append(Fault(f"categories.{old_type.key}.pools", "pools_fixed"))
        if (new_type.addon_to is None) != (old_type.addon_to is None):
            faults.append(Fault(f"categories.{old_type.key}.addon_to", "published_fixed"))
        faults.extend(
            Fault(f"categories.{old_type.key}.{field.stored_name}", "published_fixed")
            for field in fields_of(TicketType)
            if field.name in ("currency", "pass_terms", "admits")
            and getattr(new_type, field.name) != getattr(old_type, field.name)
        )
    return faults
