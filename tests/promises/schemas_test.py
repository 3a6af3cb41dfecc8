#!/usr/bin/env python3
"""Tests that schemas.py finds every way in which a schema can take less than it did."""

import copy
import unittest

import schemas
import surface

OLD = {
    "type": "object",
    "required": ["name"],
    "properties": {
        "name": {"type": "string", "maxLength": 50},
        "policy": {"type": "string", "enum": ["Auto", "Ring"], "default": "Auto"},
        "degree": {"type": "integer", "minimum": "2", "maximum": "64"},
        "rate": {"x-kubernetes-int-or-string": "true", "pattern": "^[0-9]+$"},
        "pods": {"type": "array", "maxItems": 9, "items": {"type": "string"}},
        "labels": {"type": "object", "additionalProperties": {"type": "string"}},
        "template": {"type": "object", "x-kubernetes-preserve-unknown-fields": "true"},
        "status": {"type": "object", "required": ["epoch"], "properties": {"epoch": {"type": "integer"}}},
    },
    "x-kubernetes-validations": [{"rule": "self.a < 2", "message": "a is below 2"}],
}

STRICTER = [
    ("degree", None, "degree: is gone"),
    ("name.type", "integer", "name: was string, now integer"),
    ("rate", {"type": "string"}, "rate: was integer, now string"),
    ("name.maxLength", 49, "name: maxLength was 50, now 49"),
    ("name.minLength", 1, "name: minLength was none, now 1"),
    ("name.pattern", "^a", "name: pattern was none, now ^a"),
    ("rate.pattern", "^[1-9]$", "rate: pattern was ^[0-9]+$, now ^[1-9]$"),
    ("degree.minimum", "3", "degree: minimum was 2, now 3"),
    ("degree.maximum", "9", "degree: maximum was 64, now 9"),
    ("policy.enum", ["Auto"], "policy: no longer takes Ring"),
    ("name.enum", ["a"], "name: now only a"),
    ("policy.default", "Ring", "policy: its default was Auto, now Ring"),
    ("policy.default", None, "policy: its default was Auto, now none"),
    ("pods.items.type", "integer", "pods[]: was string, now integer"),
    ("pods.items.maxLength", 3, "pods[]: maxLength was none, now 3"),
    ("labels.additionalProperties", None, "labels: no longer takes fields of any name"),
    ("labels.additionalProperties.maxLength", 3, "labels.*: maxLength was none, now 3"),
    ("template.x-kubernetes-preserve-unknown-fields", None, "template: no longer takes fields of any name"),
    ("template.properties", {"spec": {"type": "object"}}, "template.spec: took any type, now object"),
    ("status.required", None, "status.epoch: may now be left out"),
]

WIDER = [
    ("name.maxLength", 51), ("name.maxLength", None), ("degree.minimum", "1"), ("degree.type", "number"),
    ("rate.pattern", None), ("policy.enum", ["Auto", "Ring", "Complete"]), ("policy.enum", None),
    ("name.description", "New words."), ("more", {"type": "string", "maxLength": 1}),
]

HELP = """\
Usage: grapevine-worker [OPTIONS] job

Positionals:
  job TEXT REQUIRED           its name

Options:
  -h,--help                   Print this help message and exit
  --threads INT:INT in [1 - 64]=4
                              jobs that are reconciled at once
  --set TEXT ...              another value for a field
  --metrics TEXT=0.0.0.0:8080 where they are
  --log-format TEXT:{text,json}
                              text or json
  --profile TEXT (Env:GRAPEVINE_PROFILE)
                              write what it does

-- COMMAND ARGS...  runs a training script as each worker:
  grapevine run --workers 4 -- python train.py
"""


def changed(path, value):
    """OLD with another value there; without any for None."""
    schema = copy.deepcopy(OLD)
    first, *more = path.split(".")
    inner, *keys = [schema["properties"], first, *more]
    for key in keys[:-1]:
        inner = inner[key]
    inner.pop(keys[-1], None)
    if value is not None:
        inner[keys[-1]] = value
    return schema


class SchemasTest(unittest.TestCase):
    def test_what_is_stricter_is_found(self):
        for path, value, says in STRICTER:
            with self.subTest(path=path, value=value):
                (found,) = schemas.changed_surface(OLD, changed(path, value))
                self.assertTrue(found.startswith(says), found)

    def test_what_is_wider_passes(self):
        self.assertEqual(schemas.changed_surface(OLD, OLD), [])
        for path, value in WIDER:
            with self.subTest(path=path, value=value):
                self.assertEqual(schemas.changed_surface(OLD, changed(path, value)), [])

    def test_new_rules_and_required_fields_are_found(self):
        new = {**OLD, "required": ["name", "degree", "policy"],  # the last has a default
               "x-kubernetes-validations": [{"rule": "self.a < 1", "message": "a is below 1"}]}
        self.assertEqual(schemas.changed_surface(OLD, new), ["degree: is now required", "all: new rule: a is below 1"])

    def test_fields_without_a_name_are_open_in_json_and_pruned_in_a_crd(self):
        old = {"type": "object", "properties": {"image": {"$ref": "#/definitions/image"}},
               "definitions": {"image": {"type": "object"}}}
        new = {"type": "object", "properties": {"image": {"type": "object", "additionalProperties": False}}}
        self.assertEqual(schemas.changed_schema(old, new), ["image: no longer takes fields of any name"])
        self.assertEqual(schemas.changed_surface(old, new), [])

    def test_a_crd_keeps_its_names_and_versions(self):
        def crd(**changes):
            version = {"name": "v1", "served": "true", "schema": {"openAPIV3Schema": {"type": "object"}}, **changes}
            names = {"kind": "Job", "shortNames": ["j"]}
            return {"spec": {"group": "a.dev", "scope": "Namespaced", "names": names, "versions": [version]}}

        self.assertEqual(schemas.changed_crd(crd(), crd()), [])
        self.assertEqual(schemas.changed_crd(crd(), crd(name="v2")), ["v1: is no longer served"])
        self.assertEqual(schemas.changed_crd(crd(), crd(served="false")), ["v1: is no longer served"])
        self.assertEqual(schemas.changed_crd(crd(subresources={"status": {}}), crd()), ["v1: has other subresources"])
        renamed = crd()
        renamed["spec"]["names"]["shortNames"] = ["jb"]
        self.assertEqual(schemas.changed_crd(crd(), renamed), ["names.shortNames: was ['j'], now ['jb']"])


class SurfaceTest(unittest.TestCase):
    def test_options_are_read_from_help(self):
        self.assertEqual(surface.options(HELP), {
            "type": "object", "required": ["job"], "properties": {
                "job": {"type": "TEXT"}, "--help": {},
                "--threads": {"type": "INT", "minimum": "1", "maximum": "64", "default": "4"},
                "--set": {"type": "array", "items": {"type": "TEXT"}},
                "--metrics": {"type": "TEXT", "default": "0.0.0.0:8080"},
                "--log-format": {"type": "TEXT", "enum": ["text", "json"]},
                "--profile": {"type": "TEXT", "variable": "GRAPEVINE_PROFILE"}}})

    def test_defaults_are_read_in_the_format_of_newer_cli11(self):
        newer = HELP.replace("=4", " [4] ").replace("=0.0.0.0:8080", " [0.0.0.0:8080]")
        self.assertEqual(surface.options(newer), surface.options(HELP))


if __name__ == "__main__":
    unittest.main()
