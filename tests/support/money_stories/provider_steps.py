"""Steps of the random payment scenarios that happen at the payment provider: an empty balance, dashboard
refunds, disputes, fees and payouts.

The `player` runs a scenario, and `player.world.provider` is a test double of Stripe or Mollie.
`world.card_payers` maps the provider's checkout sessions to the people who paid them. `choose` picks a random
option and records its `label` for replays. `skip_unless` skips a step that is impossible in the current
state. A step may return the violations that it finds.

Another step, `cancel_parking`, checks that a parking add-on is refunded to the person who paid for it
(`parking_payer`). A dashboard refund or a dispute invalidates that check, so these steps clear the field.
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
    session, payer = choose(world.card_payers.items(), label=lambda session_and_payer: session_and_payer[1])
    purchase = payer.purchase
    payment = world.provider.payments[session]
    skip_unless(world.refunded_for(purchase) == world.refunded_to_card(*purchase.people))
    skip_unless(not world.charged_back(payment))
    # The amount paid minus the amount refunded, both in cents.
    left_minor = world.provider.minor(payment) - world.provider.minor(payment, payment.refunded)
    amount_minor = left_minor // choose([1, 2, 4])
    skip_unless(amount_minor)
    player.narrate(f"The organizer refunds {euros(amount_minor)} to {payer} in the dashboard.")
    world.provider.refund_in_dashboard(session, amount_minor)
    purchase.parking_payer = None
    due_before_minor = sum(
        registration.payable for registration in player.snapshot.registrations_of(purchase)
    )
    snapshot_after = await player.refresh_snapshot()
    due_after_minor = sum(registration.payable for registration in snapshot_after.registrations_of(purchase))
    if due_after_minor > due_before_minor:
        return [Violation(Law.DECISIONS, "a refund in the dashboard is due again", str(payer))]
    return None


async def dispute(player: Player, choose: Chooser):
    """Open a dispute, which charges back the whole payment even if part of it was refunded."""
    world = player.world
    undisputed = [
        (session, payer) for session, payer in world.card_payers.items() if session not in world.disputes
    ]
    session, payer = choose(undisputed, label=lambda session_and_payer: session_and_payer[1])
    payment = world.provider.payments[session]
    player.narrate(f"{payer} disputes the payment of {euros(world.provider.minor(payment))}.")
    world.disputes[session] = len(payment.refunds)  # to tell earlier refunds from later ones
    world.provider.dispute(session)
    payer.purchase.parking_payer = None


async def end_dispute(player: Player, choose: Chooser):
    """Win or lose a dispute. A lost dispute can still be won later."""
    world = player.world
    payments = player.world.provider.payments
    session = choose(
        (key for key in world.disputes if world.charged_back(payments[key])), label=world.card_payers.get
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
    amount, fee = map(player.world.provider.units, (1200, 30))
    player.world.provider.record_transaction("charge", amount, fee)
