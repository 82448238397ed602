"""Online payments and refunds through each organizer's payment provider."""
