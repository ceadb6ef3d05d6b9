// Deploys files that are dropped anywhere on the page or chosen.

import { signal } from "@preact/signals";
import { useEffect, useRef } from "preact/hooks";

import { href } from "../shell/address";
import { deploy } from "../api";
import { tidemill } from "../api/command";
import { Act, CloseButton, CopyAs, Dialog, Paragraphs, tell } from "../ui/parts";
import { may } from "../api/session";
import { text } from "../text";
import { needsTopic } from "../api/topic";

const dropped = signal<File[]>([]);
const isOver = signal(false);
const warnings = signal<string[]>([]);

export function DeployButton() {
  const input = useRef<HTMLInputElement>(null);
  if (!may("process:deploy")) return null;
  const chosen = () => {
    dropped.value = [...(input.current?.files ?? [])];
    if (input.current) input.current.value = "";
  };
  return (
    <>
      <input ref={input} type="file" multiple accept=".bpmn,.dmn,.form,.xml" hidden onChange={chosen} />
      <button type="button" onClick={() => input.current?.click()}>
        {text.processes.deploy}
      </button>
    </>
  );
}

function Warnings() {
  const close = () => (warnings.value = []);
  return (
    <Dialog title={text.processes.deployedWithWarnings} onClose={close}>
      <Paragraphs kind="warning" of={warnings.value} />
      <p class="actions end">
        <CloseButton label={text.common.close} onClose={close} />
      </p>
    </Dialog>
  );
}

export function DropZone() {
  useEffect(() => {
    const hasFiles = (event: DragEvent) =>
      may("process:deploy") && (event.dataTransfer?.types.includes("Files") ?? false);
    const over = (event: DragEvent) => {
      if (!hasFiles(event)) return;
      event.preventDefault();
      isOver.value = true;
    };
    const leave = (event: DragEvent) => {
      if (!event.relatedTarget) isOver.value = false;
    };
    const drop = (event: DragEvent) => {
      if (!hasFiles(event)) return;
      event.preventDefault();
      isOver.value = false;
      dropped.value = [...(event.dataTransfer?.files ?? [])];
    };
    addEventListener("dragover", over);
    addEventListener("dragleave", leave);
    addEventListener("drop", drop);
    return () => {
      removeEventListener("dragover", over);
      removeEventListener("dragleave", leave);
      removeEventListener("drop", drop);
    };
  }, []);
  const files = dropped.value;
  const close = () => (dropped.value = []);
  const go = async () => {
    const { deployments, warnings: reported = [] } = await deploy(files);
    close();
    warnings.value = reported;
    const process = deployments.map((item) => item.processDefinition).find((process) => process) ?? undefined;
    const ids = deployments.map(
      ({ processDefinition, decisionDefinition, form }) =>
        processDefinition?.processDefinitionId ?? decisionDefinition?.decisionDefinitionId ?? form?.formId,
    );
    const link = process && {
      href: href(["processes", process.processDefinitionId]),
      text: `${process.processDefinitionId} v${process.processDefinitionVersion}`,
    };
    tell(link ? text.processes.deployed : `${text.processes.deployed} ${ids.filter(Boolean).join(", ")}`, link);
  };
  return (
    <>
      {isOver.value && <div class="drop">{text.processes.deployHint}</div>}
      {warnings.value.length > 0 && <Warnings />}
      {files.length > 0 && (
        <Dialog title={text.processes.deployTitle(files.length)} onClose={close}>
          <ul>
            {files.map((file) => (
              <li key={file.name}>{file.name}</li>
            ))}
          </ul>
          {needsTopic() && <p class="warning">{text.common.needsTopic}</p>}
          {files.length > 1 && <p class="hint">{text.processes.deployTogether}</p>}
          <p class="actions end">
            <CopyAs command={tidemill("deploy", ...files.map((file) => file.name))} />
            <CloseButton onClose={close} />
            <Act kind="main" do={go} disabled={needsTopic()}>
              {text.processes.deploy}
            </Act>
          </p>
        </Dialog>
      )}
    </>
  );
}
