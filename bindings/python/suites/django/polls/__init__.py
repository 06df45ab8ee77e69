"""An app of the shape that Django's tutorial builds: questions, their choices, and votes."""
