"""What only the demo needs: a stand-in for a model, the kills, and the checks."""
