"""The formats of known bugs: catalogues, hazards, the flaws of releases, and published bugs."""
