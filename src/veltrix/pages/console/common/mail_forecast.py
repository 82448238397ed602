"""Tells organizers when their queued mails will have been sent, given the mail provider's rate limits."""

from __future__ import annotations

import msgspec

from veltrix.features.messaging.mail_account_schemas import SendingLimits
from veltrix.features.messaging.mail_forecast import MailForecast
from veltrix.pages.console.common.pages import Visitor


async def mail_forecast(visitor: Visitor, time_zone: str, mails: int = 0, *, bulk: bool = True) -> str:
    """Describe when the queued mails plus `mails` new ones will be sent; empty if no limit delays them."""
    forecast = await visitor.api.read(MailForecast, "/v1/mail-forecast", mails=mails, bulk=str(bulk).lower())
    if forecast.finishes_at is None:
        return ""
    return str(
        visitor.text["mail"]["forecast"].format(
            limits=describe_limits(visitor, forecast.sending_limits),
            day=visitor.fmt.day(forecast.finishes_at, time_zone),
            time=visitor.fmt.time(forecast.finishes_at, time_zone),
        )
    )


def describe_limits(visitor: Visitor, limits: SendingLimits) -> str:
    return ", ".join(
        visitor.text["mail"]["rates"][period].format(number=visitor.fmt.count(limit))
        for period, limit in msgspec.structs.asdict(limits).items()
        if limit
    )
