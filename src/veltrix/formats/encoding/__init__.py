"""How data is stored and published: the wire format, encryption of personal data, and public facts."""
