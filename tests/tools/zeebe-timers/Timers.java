import io.camunda.zeebe.model.bpmn.util.time.Interval;
import io.camunda.zeebe.model.bpmn.util.time.RepeatingInterval;

/**
 * Parses one timer for each line of the input, and prints its due time and its repetitions, or "invalid". The arguments
 * are "duration" or "cycle", and the current time.
 */
void main(String[] arguments) {
  boolean isCycle = arguments[0].equals("cycle");
  long now = Long.parseLong(arguments[1]);
  for (String text = IO.readln(); text != null; text = IO.readln()) {
    IO.println(describe(text, isCycle, now));
  }
}

String describe(String text, boolean isCycle, long now) {
  try {
    RepeatingInterval timer = isCycle ? RepeatingInterval.parse(text) : new RepeatingInterval(1, Interval.parse(text));
    return timer.getDueDate(now) + " " + timer.getRepetitions();
  } catch (RuntimeException _) {
    return "invalid";
  }
}
