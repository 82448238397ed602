"""The public randomness beacon drand: fetching its rounds from relays, and verifying their signatures."""
