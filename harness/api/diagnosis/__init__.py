"""The interpretation of the anomalies that checkers found: their blame, symptoms, units and times."""
