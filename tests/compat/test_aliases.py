"""The aliases in the `_compat` modules lead to the present objects."""

import pkgutil
from dataclasses import replace
from importlib import import_module, resources

import pytest

from oceanway import _compat as oceanway
from oceanway.installation.schemas import owner_tree
from orbit import _compat as orbit
from seapost import _compat as seapost


def test_a_moved_module_is_the_same_object_under_both_names():
    """Patching or subclassing through the old path affects the module that the package uses."""
    moved = seapost.MODULES | orbit.MODULES | oceanway.MODULES
    assert [old for old, new in moved.items() if import_module(old) is not import_module(new)] == []


def test_a_renamed_object_is_the_same_object_under_both_names():
    """An `isinstance` check against the old name matches what the package returns."""
    for module, names in (seapost.NAMES | orbit.NAMES | oceanway.NAMES).items():
        for old, new in names.items():
            owner = old.rpartition(".")[0]
            present = new if ":" in new else f"{module}:{owner}.{new}" if owner else f"{module}:{new}"
            assert pkgutil.resolve_name(f"{module}:{old}") is pkgutil.resolve_name(present)


def test_a_service_keeps_the_names_of_its_schema_module(tmp_path):
    """They describe the tree that is installed, and the function still takes another root."""
    module, tree = import_module("oceanway.core.schema"), owner_tree("core")
    assert (tree.schema, tree.owner, tree) == (module.SCHEMA, module.OWNER, module.core_tree())
    assert module.core_tree(root=tmp_path) == replace(tree, root=tmp_path)


def test_a_module_with_old_names_is_an_ordinary_module():
    """Its files can be read, and an unknown name is still an error."""
    assert resources.files("seapost.database").joinpath("__init__.pyi").is_file()
    for module in ("seapost.database", "seapost.dispatcher.policy", "seapost.store.uuids"):
        with pytest.raises(AttributeError, match="missing"):
            import_module(module).missing  # noqa: B018
