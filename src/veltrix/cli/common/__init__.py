"""What all commands share: options, output, errors, and access to the API and the stores."""
