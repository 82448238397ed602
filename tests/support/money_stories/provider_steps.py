"""Steps of the random payment scenarios that happen at the payment provider: an empty balance, dashboard
refunds, disputes, fees and payouts.

`player.world.provider` is a test double of Stripe or Mollie. `choose` makes random choices, and `skip_unless`
skips a step that is impossible in the current state. Clearing `parking_payer` disables the step
`cancel_parking`, which needs a payment that is still intact.
"""

from tests.payment_doubles.stripe import StripeDouble
from tests.support.money_stories.laws import Law, Violation
from tests.support.money_stories.player import Player
from tests.support.money_stories.steps import Chooser, skip_unless
from tests.support.money_stories.world import euros


async def empty_balance(player: Player, _choose: Chooser):
    skip_unless(player.world.card_payers and player.world.provider.has_balance)
    player.narrate("The balance at the provider is paid out.")
    player.world.provider.has_balance = False


async def top_up(player: Player, _choose: Chooser):
    skip_unless(player.world.waiting_for_balance(*player.world.people))
    player.narrate("The organizer tops up the balance.")
    player.world.provider.top_up()


async def refund_in_dashboard(player: Player, choose: Chooser):
    """Refund in the provider's dashboard, unless money was already returned in another way.

    Queued Mollie refunds are excluded: they cause no webhook, so the platform would notice them days later.
    """
    world = player.world
    skip_unless(world.provider.has_balance or isinstance(world.provider, StripeDouble))
    session, payer = choose(world.card_payers.items(), lambda card: card[1])
    purchase = payer.purchase
    payment = world.provider.payments[session]
    skip_unless(world.refunded_for(purchase) == world.refunded_to_card(*purchase.people))
    skip_unless(not world.charged_back(payment))
    left_minor = world.provider.minor(payment) - world.provider.minor(payment, payment.refunded)
    amount_minor = left_minor // choose([1, 2, 4])
    skip_unless(amount_minor)
    player.narrate(f"The organizer refunds {euros(amount_minor)} to {payer} in the dashboard.")
    world.provider.refund_in_dashboard(session, amount_minor)
    purchase.parking_payer = None
    due_minor = sum(registration.payable for registration in player.snapshot.registrations_of(purchase))
    if (
        sum(
            registration.payable
            for registration in (await player.refresh_snapshot()).registrations_of(purchase)
        )
        > due_minor
    ):
        return [Violation(Law.DECISIONS, "a refund in the dashboard is due again", str(payer))]
    return None


async def dispute(player: Player, choose: Chooser):
    """Open a dispute, which charges back the whole payment even if part of it was refunded."""
    world = player.world
    undisputed = [card for card in world.card_payers.items() if card[0] not in world.disputes]
    session, payer = choose(undisputed, lambda card: card[1])
    payment = world.provider.payments[session]
    player.narrate(f"{payer} disputes the payment of {euros(world.provider.minor(payment))}.")
    world.disputes[session] = len(payment.refunds)
    world.provider.dispute(session)
    payer.purchase.parking_payer = None


async def end_dispute(player: Player, choose: Chooser):
    """Win or lose a dispute. A lost dispute can still be won later."""
    world = player.world
    payments = player.world.provider.payments
    session = choose(
        (key for key in world.disputes if world.charged_back(payments[key])), world.card_payers.get
    )
    is_lost = payments[session].dispute_status != "lost" and choose.one_in(2)
    player.narrate(f"The organizer {'loses' if is_lost else 'wins'} {world.card_payers[session]}'s dispute.")
    (world.provider.lose_dispute if is_lost else world.provider.win_dispute)(session)
    world.card_payers[session].purchase.parking_payer = None


async def pay_out(player: Player, _choose: Chooser):
    skip_unless(player.world.provider.balance > 0)
    player.narrate("The provider pays out the balance.")
    player.world.provider.pay_out("EUR")


async def charge_account_fee(player: Player, _choose: Chooser):
    player.narrate("The provider charges 2.50 for the account.")
    player.world.provider.record_transaction("fee", player.world.provider.units(-250))


async def sell_in_other_shop(player: Player, _choose: Chooser):
    player.narrate("Another shop takes 12.00 on the same account.")
    player.world.provider.record_transaction("charge", *map(player.world.provider.units, (1200, 30)))
