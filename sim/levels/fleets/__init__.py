"""The fleets level: workflows that move among fleets."""
