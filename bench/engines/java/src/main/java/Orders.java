import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.ToLongFunction;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.ObjectMapper;

/** The data and the tasks of the order workload, equivalent to tools/load/src/order. */
final class Orders {
    /** {@code receipt} is the expected result, after the ID of the instance. */
    record Order(Map<String, Object> variables, String receipt) {}

    record Item(String warehouse, long quantity, long cents, long grams) {}

    record Customer(String tier, long risk) {}

    private static final ObjectMapper JSON = new ObjectMapper();
    private static final List<String> DOCUMENTS = List.of("customer", "items", "delivery", "notes");

    private Orders() {}

    /** Reads the output of `tidemill bench order-data`. Documents become byte arrays, which the engine never parses. */
    static List<Order> read(Path file) throws IOException {
        List<Order> orders = new ArrayList<>();
        for (String line : Files.readAllLines(file)) {
            JsonNode order = JSON.readTree(line);
            JsonNode given = JSON.readTree(order.get("variables").asString());
            Map<String, Object> variables = new HashMap<>();
            for (String name : DOCUMENTS) {
                variables.put(name, JSON.writeValueAsBytes(given.get(name)));
            }
            variables.put("warehouses", JSON.treeToValue(given.get("warehouses"), ArrayList.class));
            orders.add(new Order(variables, order.get("receipt").asString()));
        }
        return orders;
    }

    /** Returns the variables that complete a task. */
    static Map<String, Object> perform(String task, Map<String, Object> in) {
        return switch (task) {
            case "validate" -> Map.of("total", sumOfItems(in, Item::cents), "tier", customer(in).tier());
            case "screen" -> Map.of("risk", customer(in).risk());
            case "charge" -> Map.of("amount", (Long) in.get("total") * (100 - (Long) in.get("discount")) / 100);
            case "pack" -> {
                String warehouse = (String) in.get("warehouse");
                yield Map.of(warehouse, sumOfItems(in, item -> item.warehouse().equals(warehouse) ? item.grams() : 0));
            }
            case "label" -> Map.of("label", in.get("north") + "-" + in.get("south") + "-" + in.get("west"));
            case "dispatch" -> Map.of("tracking", in.get("label") + "/" + checksum(in));
            case "invoice" -> Map.of("invoice", in.get("bench_id") + "/" + in.get("paid") + "/" + in.get("risk"));
            case "notify" -> Map.of("receipt", in.get("invoice") + "/" + in.get("tracking") + "/" + checksum(in));
            default -> throw new IllegalArgumentException("unknown task " + task);
        };
    }

    private static Customer customer(Map<String, Object> in) {
        return JSON.readValue((byte[]) in.get("customer"), Customer.class);
    }

    private static long sumOfItems(Map<String, Object> in, ToLongFunction<Item> perUnit) {
        Item[] items = JSON.readValue((byte[]) in.get("items"), Item[].class);
        return Arrays.stream(items).mapToLong(item -> item.quantity() * perUnit.applyAsLong(item)).sum();
    }

    private static long checksum(Map<String, Object> in) {
        long sum = 0;
        for (String name : DOCUMENTS) {
            for (byte one : (byte[]) in.get(name)) {
                sum += Byte.toUnsignedInt(one);
            }
        }
        return sum;
    }
}
