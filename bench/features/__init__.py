"""The costs of single features. `python -m bench.features` measures all of them."""
