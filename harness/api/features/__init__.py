"""The types with which a system declares its optional features. `system_features.py` has the members."""
