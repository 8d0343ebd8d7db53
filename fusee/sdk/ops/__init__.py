"""The workflow's side of continue-as-new, search attributes, and recorded time and randomness."""
