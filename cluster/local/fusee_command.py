"""The `fusee` command, as a `Child` that ends with its parent."""

from __future__ import annotations

from cluster.local.children import end_with_parent
from fusee.cli.start import main

if __name__ == "__main__":
    end_with_parent()
    main()
