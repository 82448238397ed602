"""The capacity planner: predicts an on-sale from costs that were measured on this machine."""
