import java.io.FileInputStream;
import java.lang.management.ManagementFactory;
import java.util.HashMap;
import java.util.Map;
import java.util.function.Supplier;
import org.camunda.dmn.DmnEngine;
import org.camunda.dmn.parser.ParsedDmn;
import org.camunda.feel.api.FeelEngineApi;
import org.camunda.feel.api.FeelEngineBuilder;
import org.camunda.feel.syntaxtree.ParsedExpression;

/**
 * The headline expression by feel-engine and the decision table by dmn-scala, the libraries of Zeebe, warmed up;
 * prints one JSON object. Variables are Java values already. Usage: Peers EXPRESSION MODEL
 */
public final class Peers {
  private static final int ROUNDS = 9;
  private static Object sink;

  /** Best of the rounds, in nanoseconds of processor time of this thread an iteration. */
  private static double measure(int warmUp, int count, Supplier<Object> work) {
    var threads = ManagementFactory.getThreadMXBean();
    for (int i = 0; i < warmUp; i++) {
      sink = work.get();
    }
    double best = Double.MAX_VALUE;
    for (int round = 0; round < ROUNDS; round++) {
      long start = threads.getCurrentThreadCpuTime();
      for (int i = 0; i < count; i++) {
        sink = work.get();
      }
      best = Math.min(best, (threads.getCurrentThreadCpuTime() - start) / (double) count);
    }
    return best;
  }

  public static void main(String[] arguments) throws Exception {
    FeelEngineApi feel = FeelEngineBuilder.forJava().build();
    ParsedExpression expression = feel.parseExpression(arguments[0]).parsedExpression();
    Map<String, Object> variables = new HashMap<>(Map.of("a", 5, "b", 7, "c", "x"));
    if (!Boolean.TRUE.equals(feel.evaluate(expression, variables).result())) {
      throw new IllegalStateException("feel-engine answers otherwise");
    }
    double expressionNs = measure(300_000, 100_000, () -> feel.evaluate(expression, variables));

    DmnEngine dmn = new DmnEngine.Builder().build();
    ParsedDmn model;
    try (var file = new FileInputStream(arguments[1])) {
      model = dmn.parse(file).toOption().get();
    }
    Map<String, Object> inputs =
        new HashMap<>(Map.of("amount", 777, "kind", "k7", "days", 3, "vip", true, "code", "c999"));
    var answer = dmn.eval(model, "d", inputs);
    if (!answer.isRight() || !String.valueOf(answer.toOption().get()).contains("999")) {
      throw new IllegalStateException("dmn-engine answers otherwise: " + answer);
    }
    double tableNs = measure(300, 30, () -> dmn.eval(model, "d", inputs));
    System.out.printf("{\"expression_ns\": %.1f, \"table_us\": %.2f}%n", expressionNs, tableNs / 1000);
  }
}
