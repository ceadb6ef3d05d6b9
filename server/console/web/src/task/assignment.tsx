// Shows the assignee of a task, and changes it and the due date as far as the broker permits.

import { Act, tell, tellFailure } from "../ui/parts";
import { Opener } from "../ui/request";
import { text } from "../text";
import { DueDate, Reassign } from "./change-dialogs";
import { type Change, changeTasks } from "./changes";
import { type Task, excludedUsers } from "./job-tasks";
import { me } from "./user";

/** `onPassedOn` is called when the task has been assigned to a colleague. */
export function Assignment({ task, actions, onPassedOn }: { task: Task; actions: string[]; onPassedOn: () => void }) {
  const { tasks } = text;
  const owner = task.assignee ?? "";
  const isMine = owner !== "" && owner === me();
  const apply = (change: Change, done: string) => async () => {
    const [failure] = await changeTasks([task], change);
    if (failure) tellFailure(failure.reason);
    else tell(done);
  };
  const handOver = owner ? tasks.handOver : tasks.assign;
  return (
    <div class="owner">
      <span>{isMine ? tasks.isMine : owner ? tasks.isOf(owner) : tasks.isFree}</span>
      {task.job && <span class="hint">{tasks.fixedAssignee}</span>}
      {!isMine && me() !== "" && !excludedUsers(task).includes(me()) && actions.includes(owner ? "assign" : "claim") && (
        <Act kind={owner ? undefined : "main"} do={apply({ assignee: me(), isClaim: !owner }, tasks.claimed)}>
          {owner ? tasks.takeOver : tasks.claim}
        </Act>
      )}
      {actions.includes("unassign") && <Act do={apply({ assignee: "" }, tasks.released(1))}>{tasks.release}</Act>}
      {actions.includes("assign") && <Opener name={handOver}>{(onClose) => <Reassign tasks={[task]} title={handOver} onChanged={onPassedOn} onClose={onClose} />}</Opener>}
      {actions.includes("update") && <Opener name={tasks.setDue}>{(onClose) => <DueDate tasks={[task]} title={tasks.setDue} onClose={onClose} />}</Opener>}
    </div>
  );
}
