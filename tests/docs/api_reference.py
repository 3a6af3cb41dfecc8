#!/usr/bin/env python3
"""Prints docs/reference/api-reference.md: each field of the kinds in crds/, as their schemas say it."""

import json
import pathlib
import re
import textwrap

CRDS = pathlib.Path(__file__).resolve().parents[2] / "crds"
KINDS = "trainingjobs", "communicationgraphs"
INTRODUCTION = """\
# API reference

All fields of Grapevine's kinds, made from [crds/](../../crds) by
[api_reference.py](../../tests/docs/api_reference.py).
`kubectl explain tj.spec.training` says the same on a cluster. A number is written as an integer or, with a fraction, in
quotes: `2`, `"0.025"`."""
MANY = "9007199254740991"  # what JSON can count to: no bound that anybody meets


def depth(line):
    return len(line) - len(line.lstrip())


def scalar(text):
    if text.startswith("["):
        return [scalar(each) for each in text[1:-1].split(", ") if each]
    if text.startswith('"'):
        return json.loads(text)
    return {} if text == "{}" else text


def read(lines):
    """What begins at the first line, of YAML as the files in crds/ are written. Takes the lines that it reads."""
    indent = depth(lines[0])
    if lines[0].lstrip().startswith("- "):
        items = []
        while lines and depth(lines[0]) == indent and lines[0].lstrip().startswith("- "):
            lines[0] = " " * (indent + 2) + lines[0][indent + 2:]
            items.append(read(lines))
        return items
    if lines[0].lstrip().startswith("{"):
        return lines.pop(0).strip()  # a printer column, which nobody asks for
    fields = {}
    while lines and depth(lines[0]) == indent:
        key, _, value = lines.pop(0).strip().partition(":")
        if value == " >-":
            folded = []
            while lines and depth(lines[0]) > indent:
                folded.append(lines.pop(0).strip())
            fields[key] = " ".join(folded)
        else:
            fields[key] = scalar(value.strip()) if value else read(lines)
    return fields


def load(path):
    lines = path.read_text().splitlines()
    return read([line for line in lines if line.strip() and not line.lstrip().startswith("#")])


def wrapped(text, first="", indent=""):
    return textwrap.fill(text, 120, initial_indent=first, subsequent_indent=indent, break_long_words=False,
                         break_on_hyphens=False)


def anchor(heading):
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


def type_of(schema, heading):
    if "x-kubernetes-int-or-string" in schema:
        return "number"
    if schema["type"] == "array":
        return f"list of {type_of(schema['items'], heading)}"
    if "additionalProperties" in schema:
        return f"map of {type_of(schema['additionalProperties'], heading)}"
    if "properties" in schema:
        return f"[object](#{anchor(heading)})"
    return "time" if schema.get("format") == "date-time" else schema["type"]


def allowed(schema):
    if "enum" in schema:
        yield ", ".join(f"`{each}`" for each in schema["enum"])
    if "minimum" in schema:
        least, most = schema["minimum"], schema["maximum"]
        yield f"at least {least}" if most == MANY else f"{least} to {most}"
    if "items" in schema:
        yield from allowed(schema["items"])
        yield ("" if "minItems" in schema else "at most ") + f"{schema['maxItems']} of them"
    if "maxProperties" in schema:
        yield f"at most {schema['maxProperties']} of them"
    if "properties" not in schema:  # those of an object are about its fields, and stand with them
        yield from (rule["message"] for rule in schema.get("x-kubernetes-validations", []))


def field(name, schema, required, heading):
    facts = [type_of(schema, heading), *allowed(schema)]
    if required:
        facts.append("**required**")
    if "default" in schema and schema["default"] != {}:
        quote = '"' if facts[0] == "number" else ""
        facts.append(f"default `{quote}{schema['default'] or '[]'}{quote}`")
    return wrapped(f"`{name}`: {'; '.join(facts)}", "- ", "  ") + "  \n" + wrapped(schema["description"], "  ", "  ")


def section(kind, path, schema):
    """The fields of an object, then those of the objects in it."""
    yield f"### {kind} {path}" if path else f"## {kind}\n\n{wrapped(schema['description'])}"
    fields, inner = [], []
    for name, value in schema["properties"].items():
        if not path and name in ("apiVersion", "kind", "metadata"):
            continue
        below = f"{path}.{name}".lstrip(".")
        fields.append(field(name, value, name in schema.get("required", []), f"{kind} {below}"))
        value = value.get("items", value)
        if "properties" in value:
            inner += section(kind, below, value)
    yield "\n".join(fields)
    rules = [(rule.get("fieldPath", "")[1:], rule["message"]) for rule in schema.get("x-kubernetes-validations", [])]
    if rules:
        yield "Validation rules:\n\n" + "\n".join(
            wrapped(f"`{at}` {text}" if at else text, "- ", "  ") for at, text in rules)
    yield from inner


def reference():
    parts = [INTRODUCTION]
    for name in KINDS:
        spec = load(CRDS / f"{name}.yaml")["spec"]
        parts += section(spec["names"]["kind"], "", spec["versions"][0]["schema"]["openAPIV3Schema"])
    return "\n\n".join(parts) + "\n"


if __name__ == "__main__":
    print(reference(), end="")
