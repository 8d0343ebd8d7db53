"""The model level: generated programs, checked against a model of the semantics."""
