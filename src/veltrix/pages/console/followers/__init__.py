"""The page of an organization's followers."""
