"""JSON Schema 2020-12 for every published contract and event payload."""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast, override

from pydantic.json_schema import GenerateJsonSchema

from seapost.contracts.contract import StrictModel
from seapost.contracts.contract_set import ContractSet, kernel_contracts

if TYPE_CHECKING:
    from pydantic_core.core_schema import ModelFieldsSchema


class _WithComputedFields(GenerateJsonSchema):
    """Lists computed fields as optional properties: they are serialized, but not required for decoding."""

    @override
    def model_fields_schema(self, schema: ModelFieldsSchema) -> dict[str, Any]:
        document = super().model_fields_schema(schema)
        for field in schema.get("computed_fields", ()):
            document["properties"][field.get("alias", field["property_name"])] = self.generate_inner(field)
        return document


def json_schemas(contracts: ContractSet | None = None) -> dict[str, dict[str, Any]]:
    """The schemas by title: `Name@version` for contracts, `<event type>/<schema version>` for payloads."""
    known = kernel_contracts() if contracts is None else contracts
    schemas = {entry.title: json_schema(entry.model, entry.title) for entry in known.contracts}
    for event in known.events:
        title = f"{event.event_type}/{event.event_schema_version}"
        schemas[title] = json_schema(event, title)
    return schemas


def json_schema(model: type[StrictModel], title: str) -> dict[str, Any]:
    """The schema of one class, as a document of its own."""
    schema = model.model_json_schema(by_alias=True, mode="validation", schema_generator=_WithComputedFields)
    _tidy(schema)
    return {"$schema": GenerateJsonSchema.schema_dialect, "$id": f"urn:seapost:contract:{title}", **schema}


def export_json_schema(directory: Path, contracts: ContractSet | None = None) -> list[Path]:
    """Write one `<title>.schema.json` for each contract and payload; returns the files written."""
    directory.mkdir(parents=True, exist_ok=True)
    written: list[Path] = []
    for title, schema in json_schemas(contracts).items():
        path = directory / f"{title.replace('/', '_')}.schema.json"
        path.write_text(json.dumps(schema, indent=2, ensure_ascii=False) + "\n", encoding="utf-8")
        written.append(path)
    return written


def _tidy(node: object) -> None:
    """Remove generated titles and null defaults, and mark constants as required, since they are always serialized."""
    if isinstance(node, list):
        for item in cast("list[object]", node):
            _tidy(item)
    if not isinstance(node, dict):
        return
    schema = cast("dict[str, Any]", node)
    fields: dict[str, dict[str, Any]] = schema.get("properties", {})
    for name, field in fields.items():
        field.pop("title", None)  # made from the field's name
        if "default" not in field:
            continue
        if "const" in field:
            schema["required"] = [*schema.get("required", ()), name]
            del field["default"]
        elif field["default"] is None:  # absent, not null
            del field["default"]
    for name, child in schema.items():
        if name not in {"const", "enum", "default", "examples"}:
            _tidy(child)
