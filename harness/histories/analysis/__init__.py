"""Views of a loaded history that checkers, explanations and reports share."""
