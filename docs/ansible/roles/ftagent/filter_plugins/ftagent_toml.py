"""The filter ftagent_toml, which turns settings into the text of ftagent.toml."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping

# The order of these lists has no meaning. They are written sorted, because any change to the file restarts the agent.
UNORDERED = {"cluster.join", "cluster.voters", "protect.ignore", "protect.no_clients", "page.names", "auto.windows", "verify.windows"}


def flatten(settings, prefix=()):
    """Yields each setting as its path and its value. Names may be dotted or nested."""
    for name, value in settings.items():
        path = prefix + tuple(str(name).split("."))
        if isinstance(value, Mapping):
            yield from flatten(value, path)
        else:
            yield path, value


def toml_key(name):
    return name if re.fullmatch(r"[A-Za-z0-9_-]+", name) else toml_value(name)


def toml_value(value):
    if isinstance(value, Mapping):
        return "{" + ", ".join(assignments(value)) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(toml_value(item) for item in value) + "]"
    return json.dumps(value, ensure_ascii=False, default=str)


def assignments(table):
    return [f"{toml_key(str(name))} = {toml_value(value)}" for name, value in table.items()]


def in_fixed_order(path: tuple[str, ...], value: object) -> object:
    """Sorts a list whose order has no meaning, and returns any other value unchanged."""
    is_unordered = ".".join(path) in UNORDERED or path[:2] == ("host", "labels")
    return sorted(value, key=str) if is_unordered and isinstance(value, list) else value


def ftagent_toml(*layers: Mapping | None) -> str:
    """Returns settings as TOML. Each layer overrides the earlier ones, and its value null removes a setting."""
    settings = {path: in_fixed_order(path, value) for layer in layers for path, value in flatten(layer or {})}
    tables = {(): {}}  # Settings without a table must come first.
    table_lists = {}
    for path, value in settings.items():
        if isinstance(value, list) and value and isinstance(value[0], Mapping):
            table_lists[path] = value
        elif value is not None:
            tables.setdefault(path[:-1], {})[path[-1]] = value
    lines = []
    for path, table in tables.items():
        if path:
            lines.append("[" + ".".join(map(toml_key, path)) + "]")
        lines += assignments(table)
    for path, entries in table_lists.items():
        for table in entries:
            lines += ["[[" + ".".join(map(toml_key, path)) + "]]"] + assignments(table)
    return "\n".join(lines)


class FilterModule:
    def filters(self):
        return {"ftagent_toml": ftagent_toml}
