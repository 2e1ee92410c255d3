"""The user's Compose project, and the changes that keep a run apart from it."""
