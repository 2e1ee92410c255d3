"""The settings that several packages read, and the presets and credentials that fill them in."""
