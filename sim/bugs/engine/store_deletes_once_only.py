DESCRIPTION = "The store takes the deletion of a run that a mark has deleted for damage."
MODULE = "fusee.engine.projection.fold"
FRAGMENT = "                continue  # A mark or another deletion came first."
INSTEAD = '                raise RunStoreDamaged("nothing to delete")'
LEVEL = "store"
SCENARIO = "deletions_may_come_again"
