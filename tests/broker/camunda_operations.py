"""The operations of Camunda's OpenAPI description and their request fields, read from the sources of its Python client."""

import ast
import functools
import re
from dataclasses import dataclass

from tests.harness import TARGET

SCHEMAS = TARGET / "tools" / "modeler-schema"
(CLIENT,) = (TARGET / "tools" / "client-rest_python").glob("lib/*/site-packages/camunda_orchestration_sdk")
# A key that nothing has, on a partition that exists.
UNKNOWN_KEY = str((1 << 51) + 10**12)
DATE = "2030-01-01T00:00:00Z"
SCALARS = {"int": 1, "float": 1, "bool": True, "datetime.datetime": DATE, "Any": 1}
# The client declares these fields as plain strings.
DISCRIMINATORS = {
    "JobResultUserTask": {"type": "userTask"},
    "JobResultAdHocSubProcess": {"type": "adHocSubProcess"},
    "ProcessInstanceCreationTerminateInstruction": {"type": "TERMINATE_PROCESS_INSTANCE"},
    "SourceElementIdInstruction": {"sourceType": "byId"},
    "SourceElementInstanceKeyInstruction": {"sourceType": "byKey"},
    "DirectAncestorKeyInstruction": {"ancestorScopeType": "direct"},
    "InferredAncestorKeyInstruction": {"ancestorScopeType": "inferred"},
    "UseSourceParentKeyInstruction": {"ancestorScopeType": "sourceParent"},
}
text_of = functools.cache(ast.unparse)


@dataclass(frozen=True)
class Operation:
    method: str
    # With placeholders, as in `/v2/jobs/{job_key}`.
    path: str
    parameters: tuple
    # The type of a JSON body.
    body: ast.expr | None

    def url(self):
        return re.sub(r"{\w+}", UNKNOWN_KEY, self.path)

    def __str__(self):
        return f"{self.method} {self.path}"


@functools.cache
def operations():
    found = []
    for file in sorted(CLIENT.glob("api/*/[a-z]*.py")):
        source = re.search(r"^def _get_kwargs.*?^    return _kwargs", file.read_text(), re.S | re.M)[0]
        method, path = (re.search(rf'"{name}":\s*\(?\s*"([^"]+)"', source)[1] for name in ("method", "url"))
        arguments = ast.parse(source).body[0].args.kwonlyargs
        body = next((it.annotation for it in arguments if it.arg == "body" and '_kwargs["json"]' in source), None)
        path = path if path.startswith("/cluster/v2/") else f"/v2{path}"
        found.append(Operation(method.upper(), path, tuple(re.findall(r'params\["(\w+)"\]', source)), body))
    return found


@functools.cache
def modules():
    imports = re.findall(r"from \.(\w+) import \(?\s*(\w+)", (CLIENT / "models" / "__init__.py").read_text())
    return {name: module for module, name in imports}


@functools.cache
def model(name):
    """The values of an enumeration as a list, or the fields of an object as a dictionary of their types."""
    source = (CLIENT / "models" / f"{modules()[name]}.py").read_text().split("    @classmethod")[0]
    (declaration,) = [it for it in ast.parse(source).body if isinstance(it, ast.ClassDef)]
    if declaration.bases:
        return [it.value.value for it in declaration.body if isinstance(it, ast.Assign)]
    pairs = re.findall(r'"([^"\s]+)"(?:\] =|:) \(?\s*(\w+)', source.partition("field_dict: ")[2])
    in_json = {attribute: field for field, attribute in pairs}
    attributes = [it for it in declaration.body if isinstance(it, ast.AnnAssign)]
    return {in_json[it.target.id]: it.annotation for it in attributes if it.target.id != "additional_properties"}


def alternatives(type_):
    if isinstance(type_, ast.BinOp):
        return alternatives(type_.left) + alternatives(type_.right)
    return [] if text_of(type_) in ("None", "Unset") else [type_]


def sample(type_, field):
    """A valid value with only the required fields. Of a filter's operators it has all."""
    type_ = alternatives(type_)[0]
    name = text_of(type_)
    if name.startswith("list["):
        item = text_of(type_.slice)
        values = model(item) if item in modules() else None
        return values if isinstance(values, list) else [sample(type_.slice, field)]
    if name.startswith("Literal["):
        return type_.slice.value
    if name not in modules():
        is_key = name.endswith("Key") or field.endswith("Key")
        return SCALARS.get(name, UNKNOWN_KEY if is_key else "<default>" if field.startswith("tenantId") else "x")
    fields = model(name)
    if isinstance(fields, list):
        return fields[0]
    if "$eq" in fields:
        return {operator: sample(it, field) for operator, it in fields.items()}
    required = {field: sample(it, field) for field, it in fields.items() if "Unset" not in text_of(it)}
    return required | DISCRIMINATORS.get(name, {})


def variants(type_, field, replace):
    """Yields field paths, each with a value of the type that sets this field. `replace` maps the field's valid values."""
    for alternative in alternatives(type_):
        name = text_of(alternative)
        fields = model(name) if name in modules() else None
        if name.startswith("list[") and field != "$or":
            for path, value in variants(alternative.slice, field, replace):
                yield path, [value]
        elif isinstance(fields, dict) and fields and "$eq" not in fields and field != "$or":
            required = sample(alternative, field)
            for inner in (it for it in fields if it not in DISCRIMINATORS.get(name, {})):
                for path, value in variants(fields[inner], inner, replace):
                    yield (inner, *path), required | {inner: value}
        else:
            # Where a filter has operators, one of them lists all values of the enumeration.
            has_all = isinstance(fields, list) and "Advanced" not in text_of(type_)
            for value in replace(fields if has_all else [sample(alternative, field)]):
                yield (), value
