"""Predicts an on-sale from costs that were measured on this machine: `prediction.predict`."""
