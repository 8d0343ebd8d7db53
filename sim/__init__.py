"""Simulation campaigns, directed scenarios and deliberate bugs. Not part of the wheel."""
