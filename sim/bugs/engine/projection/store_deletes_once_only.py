DESCRIPTION = "The store reports corruption when a run that a mark has deleted is deleted again."
MODULE = "fusee.engine.projection.fold"
FRAGMENT = "                continue  # A mark or another deletion came first."
INSTEAD = '                raise RunStoreDamaged("nothing to delete")'
LEVEL = "store"
SCENARIO = "deletions_may_come_again"
