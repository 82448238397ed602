"""Pages for setting up an event: settings, questions, translations, copying and opening the sale."""
