"""Makes the SQL of a release that follows a given one."""

import shutil
from dataclasses import replace

from seapost.database.installer.tree import read_tree


def next_tree(tree, folder, migration):
    """A copy of the tree in this folder, with a higher version and, unless it is None, one more migration."""
    shutil.copytree(str(tree.root), folder, dirs_exist_ok=True)
    if migration is not None:
        (folder / f"migrations/{read_tree(tree).number + 1:04}_later.pre.sql").write_text(migration)
    return replace(tree, root=folder, version=f"{int(tree.version.partition('.')[0]) + 1}.0")
