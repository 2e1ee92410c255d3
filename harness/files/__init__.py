"""File handling that several packages share: text decoding, atomic writes, journals and the user's cache."""
