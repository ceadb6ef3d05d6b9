"""Builds the XML of small BPMN models."""


def definitions(process_id: str, content: str, extensions: str = "", after: str = "") -> str:
    """A process whose start event leads to the element `e`."""
    return f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" id="d" targetNamespace="t"
      xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"><process id="{process_id}" isExecutable="true">
      <extensionElements>{extensions}</extensionElements><startEvent id="s"/>
      <sequenceFlow id="f" sourceRef="s" targetRef="e"/>{content}</process>{after}</definitions>"""


def node(kind: str, extensions: str, inside: str = "", id_: str = "e") -> str:
    return f'<{kind} id="{id_}"><extensionElements>{extensions}</extensionElements>{inside}</{kind}>'
