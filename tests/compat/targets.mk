# The targets that compare this tree with the releases. The root Makefile includes this file.
