"""One module for each SDK, which turns the model into files of its language."""
