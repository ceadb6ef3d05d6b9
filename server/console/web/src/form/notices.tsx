// Shows the values that have changed under a form, and the answers that it would not submit.

import { useState } from "preact/hooks";

import type { Json } from "../api";
import type { LostAnswer } from "./answers";
import { type Change, described, entered, rebase } from "./changes";
import { parseExactly, valueAt } from "./data";
import { type Entry, type Input, hasInput, storedRow } from "./input";
import type { Field } from "./schema";
import { Choice, Fact, Message } from "../ui/parts";
import { text } from "../text";

function Value({ name, value }: { name: string; value: string }) {
  return (
    <Fact name={name}>
      <Message of={value} />
    </Fact>
  );
}

const contains = (list: Entry | undefined, input: Input): boolean =>
  list?.rows?.some((row) => row.input === input || Object.values(row.input).some((entry) => contains(entry, input))) ?? false;

/** `onEdit` is called after the input has been changed in place. */
export function Changes({ changes, lost = [], nowLabel, onEdit }: { changes: Change[]; lost?: LostAnswer[]; nowLabel: string; onEdit?: () => void }) {
  const words = text.formChanges;
  return (
    <ul class="changed-values">
      {changes.map(({ label, before, now, answer }, index) => {
        const entry = answer?.input[answer.field.name];
        const isLost = answer && lost.some(({ input, name }) => (input === answer.input && name === answer.field.name) || contains(input[name], answer.input));
        const take = ({ detail }: MouseEvent) => {
          // The button may have appeared under a double click on Complete.
          if (detail > 1) return;
          delete answer!.input[answer!.field.name];
          onEdit!();
        };
        return (
          <li key={index}>
            <strong>{label}</strong>
            <dl>
              <Value name={words.before} value={before} />
              <Value name={nowLabel} value={now} />
              {entry && <Value name={words.yours} value={described(entry.typed?.trim() ?? entry.value, answer.field)} />}
            </dl>
            {answer && !isLost && (
              <p class="actions">
                {entry ? words.kept : words.taken}
                {entry && (
                  <button type="button" onClick={take}>
                    {words.take}
                  </button>
                )}
              </p>
            )}
          </li>
        );
      })}
    </ul>
  );
}

export function LostAnswers({ answers, onDiscard }: { answers: LostAnswer[]; onDiscard: (answer: LostAnswer) => void }) {
  const words = text.formChanges;
  if (answers.length === 0) return null;
  return (
    <section class="warning form-lost" role="alert">
      <h3>{words.lost}</h3>
      <ul class="changed-values">
        {answers.map((lost, index) => (
          <li key={index}>
            <strong>{lost.label}</strong>
            <dl>
              <Value name={words.yours} value={lost.answer} />
            </dl>
            <p class="actions">
              {words.reasons[lost.reason]}
              <button type="button" onClick={({ detail }) => detail < 2 && onDiscard(lost)}>
                {words.discard}
              </button>
            </p>
          </li>
        ))}
      </ul>
    </section>
  );
}

function UnplacedRow({ list, entry, index, stored, onEdit }: { list: Field; entry: Entry; index: number; stored: Json; onEdit: () => void }) {
  const words = text.formChanges;
  const [fields, rows, { before, input, isRemoved }] = [list.row!, entry.rows!, entry.unplaced![index]!];
  const [target, setTarget] = useState("");
  const options = rows.map((_, at): [string, string] => [String(at), words.row(list.label, at + 1)]);
  if (list.component.allowAddRemove !== false && !isRemoved) options.push(["new", words.newRow]);
  const remove = () => {
    entry.unplaced!.splice(index, 1);
    setTarget("");
    onEdit();
  };
  const move = () => {
    if (isRemoved) {
      rows.splice(Number(target), 1);
      return remove();
    }
    if (target === "new") rows.push({ from: null, input: {} });
    const [row, old] = [target === "new" ? rows.at(-1)! : rows[Number(target)]!, parseExactly(before)];
    const edited = fields.filter((field) => hasInput([field], input, old));
    rebase(edited, input, old, storedRow(stored, row));
    for (const { name } of edited) row.input[name] = input[name]!;
    remove();
  };
  return (
    <div class="warning unplaced">
      <p>{(isRemoved ? words.unremoved : words.unplaced)(described(parseExactly(before), list))}</p>
      {!isRemoved && <Message of={entered(fields, input).join("\n")} />}
      <p class="actions">
        <Choice label={isRemoved ? words.removeWhich : words.moveTo} value={target} options={[["", text.common.none], ...options]} onValue={setTarget} />
        <button type="button" disabled={!options.some(([value]) => value === target)} onClick={move}>
          {isRemoved ? words.remove : words.move}
        </button>
        <button type="button" onClick={({ detail }) => detail < 2 && remove()}>
          {words.discard}
        </button>
      </p>
    </div>
  );
}

export function Unplaced({ fields, input, scope, onEdit }: { fields: Field[]; input: Input; scope: Json; onEdit: () => void }) {
  return fields.map((list) => {
    const [entry, stored] = [input[list.name], valueAt(scope, list.path)];
    return list.row && [
      entry?.unplaced?.map((_, index) => <UnplacedRow key={index} list={list} entry={entry} index={index} stored={stored} onEdit={onEdit} />),
      entry?.rows?.map((row, index) => <Unplaced key={index} fields={list.row!} input={row.input} scope={storedRow(stored, row)} onEdit={onEdit} />),
    ];
  });
}
