"""`veltrix plan`: predicts an on-sale."""
