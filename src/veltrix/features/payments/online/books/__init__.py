"""Records a payment provider's chargebacks, fees and payouts in the accounting journal."""
