import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BiConsumer;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.operaton.bpm.engine.ExternalTaskService;
import org.operaton.bpm.engine.HistoryService;
import org.operaton.bpm.engine.OptimisticLockingException;
import org.operaton.bpm.engine.ProcessEngine;
import org.operaton.bpm.engine.RuntimeService;
import org.operaton.bpm.engine.externaltask.LockedExternalTask;
import org.operaton.bpm.engine.impl.cfg.StandaloneProcessEngineConfiguration;
import org.operaton.bpm.engine.impl.persistence.StrongUuidGenerator;

/**
 * Operaton as a part of this program, with clients that await the end of their instances and a worker that completes
 * external tasks. Arguments: JDBC URL, history level, and for the order workload the orders, the DMN file, and the
 * times of a job and of the payment in milliseconds. If the payment takes time, a client also searches.
 */
final class OperatonLoad implements Measurement.Load {
    private static final String PROCESS = """
            <definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" targetNamespace="bench"
                xmlns:operaton="http://operaton.org/schema/1.0/bpmn">
              <process id="one_task" isExecutable="true">
                <startEvent id="start" />
                <sequenceFlow id="to-task" sourceRef="start" targetRef="task" />
                <serviceTask id="task" operaton:type="external" operaton:topic="bench" />
                <sequenceFlow id="to-end" sourceRef="task" targetRef="end" />
                <endEvent id="end" />
              </process>
            </definitions>
            """;
    private static final String WORKER = "worker";
    private static final String ID = "bench_id";
    private static final int CONNECTIONS = 20;
    private static final int COMPLETERS = 8;
    private static final int TASKS_AT_ONCE = 128;
    private static final long LOCK_MS = 300_000;
    private static final long INSTANCE_SECONDS_MAX = 300;
    private static final int ATTEMPTS_MAX = 10;
    private static final int SEARCHES_PER_SECOND = 10;

    /** Empty for the one-task workload. */
    private final List<Orders.Order> orders;
    private final RuntimeService runtime;
    private final ExternalTaskService tasks;
    private final ExecutorService completers = Executors.newFixedThreadPool(COMPLETERS);
    private final Map<String, CompletableFuture<Object>> awaited = new ConcurrentHashMap<>();
    private final Semaphore newTasks = new Semaphore(0);
    private final AtomicLong numbers = new AtomicLong();
    private final HistoryService history;
    private final Executor afterWork;
    private final long paymentMs;
    private volatile String lastCompletedTask;

    private OperatonLoad(ProcessEngine engine, List<Orders.Order> orders, long workMs, long paymentMs) {
        this.orders = orders;
        this.paymentMs = paymentMs;
        runtime = engine.getRuntimeService();
        tasks = engine.getExternalTaskService();
        history = engine.getHistoryService();
        afterWork = delayed(workMs);
    }

    private Executor delayed(long ms) {
        return ms == 0 ? completers : CompletableFuture.delayedExecutor(ms, TimeUnit.MILLISECONDS, completers);
    }

    public static void main(String[] arguments) throws Exception {
        boolean isOrder = arguments.length > 2;
        ProcessEngine engine = engine(pool(arguments[0]), arguments[1], isOrder);
        var deployment = engine.getRepositoryService().createDeployment().addString("one_task.bpmn", PROCESS);
        if (isOrder) {
            deployment.addClasspathResource("order.bpmn").addString("discount.dmn", Files.readString(Path.of(arguments[3])));
        }
        deployment.deploy();
        OperatonLoad load = isOrder
                ? new OperatonLoad(engine, Orders.read(Path.of(arguments[2])), Long.parseLong(arguments[4]), Long.parseLong(arguments[5]))
                : new OperatonLoad(engine, List.of(), 0, 0);
        Thread worker = new Thread(load::work);
        worker.setDaemon(true);
        worker.start();
        Measurement.serve(load);
    }

    private static HikariDataSource pool(String url) {
        HikariConfig config = new HikariConfig();
        config.setJdbcUrl(url);
        config.setMaximumPoolSize(CONNECTIONS);
        config.setAutoCommit(false);
        // Statements are prepared in the server from their first use on, and stay so.
        config.addDataSourceProperty("prepareThreshold", "1");
        config.addDataSourceProperty("preparedStatementCacheQueries", "1024");
        return new HikariDataSource(config);
    }

    /** As its manual advises for throughput: ids without a round trip, and no queries for what is not used. */
    private static ProcessEngine engine(HikariDataSource pool, String history, boolean hasDecisions) {
        StandaloneProcessEngineConfiguration config = new StandaloneProcessEngineConfiguration();
        config.setDataSource(pool);
        config.setDatabaseSchemaUpdate("true");
        config.setHistory(history);
        config.setIdGenerator(new StrongUuidGenerator());
        // No timer becomes due, and no step is asynchronous.
        config.setJobExecutorActivate(false);
        config.setCmmnEnabled(false);
        config.setDmnEnabled(hasDecisions);
        config.setJavaSerializationFormatEnabled(true);
        config.setStandaloneTasksEnabled(false);
        config.setTenantCheckEnabled(false);
        config.setHistoryCleanupEnabled(false);
        config.setEnforceHistoryTimeToLive(false);
        config.setMetricsEnabled(false);
        config.setTaskMetricsEnabled(false);
        return config.buildProcessEngine();
    }

    /** Fetches as soon as there are new tasks, one fetch at a time, so that fetches do not compete for rows. */
    private void work() {
        while (true) {
            newTasks.acquireUninterruptibly();
            newTasks.drainPermits();
            try {
                List<LockedExternalTask> fetched;
                do {
                    String topic = orders.isEmpty() ? "bench" : "bench-order";
                    fetched = tasks.fetchAndLock(TASKS_AT_ONCE, WORKER).topic(topic, LOCK_MS).execute();
                    // The parallel tasks of an instance would conflict if they were completed concurrently.
                    var byInstance = fetched.stream().collect(Collectors.groupingBy(
                            LockedExternalTask::getProcessInstanceId, LinkedHashMap::new, Collectors.toList()));
                    byInstance.values().forEach(group -> afterWork.execute(() -> group.forEach(this::handle)));
                } while (fetched.size() == TASKS_AT_ONCE);
            } catch (RuntimeException error) {
                // The next new task tries again.
                error.printStackTrace();
            }
        }
    }

    /** The end of an instance is committed together with its last task. */
    private void handle(LockedExternalTask task) {
        CompletableFuture<Object> end = awaited.getOrDefault(task.getVariables().get(ID), new CompletableFuture<>());
        try {
            Map<String, Object> output = orders.isEmpty() ? Map.of() : Orders.perform(task.getActivityId(), task.getVariables());
            complete(task, output);
            lastCompletedTask = task.getId();
            if (output.containsKey("amount")) {
                Executor payer = paymentMs == 0 ? Runnable::run : delayed(paymentMs);
                payer.execute(() -> pay(task.getProcessInstanceId(), output.get("amount"), end));
                return;
            }
            if (orders.isEmpty() || output.containsKey("receipt")) {
                end.complete(output.get("receipt"));
            } else {
                newTasks.release();
            }
        } catch (RuntimeException error) {
            end.completeExceptionally(error);
        }
    }

    private void pay(String instance, Object amount, CompletableFuture<Object> end) {
        try {
            runtime.createMessageCorrelation("bench-payment").processInstanceId(instance).setVariable("paid", amount).correlate();
            newTasks.release();
        } catch (RuntimeException error) {
            end.completeExceptionally(error);
        }
    }

    /** Alternates between the newest running instances and a task that was completed before the search. */
    private void search(Measurement measurement, long number, long began) {
        String task = lastCompletedTask;
        try {
            if (number % 2 == 0 || task == null) {
                history.createHistoricProcessInstanceQuery().unfinished().orderByProcessInstanceStartTime().desc().listPage(0, 20);
            } else if (history.createHistoricExternalTaskLogQuery().externalTaskId(task).successLog().list().isEmpty()) {
                throw new IllegalStateException("the history lacks the task " + task);
            }
            measurement.searched(began);
        } catch (RuntimeException error) {
            measurement.failed(error);
        }
    }

    /** Calls {@code start} with the number and the intended time of each operation, until the measurement is over. */
    private static void schedule(Measurement measurement, int perSecond, BiConsumer<Long, Long> start) {
        long first = System.nanoTime();
        for (long number = 0; !measurement.isOver(); number++) {
            long due = first + TimeUnit.SECONDS.toNanos(number) / perSecond;
            for (long left = due - System.nanoTime(); left > 0; left = due - System.nanoTime()) {
                LockSupport.parkNanos(left);
            }
            start.accept(number, due);
        }
    }

    private void complete(LockedExternalTask task, Map<String, Object> output) {
        for (int attempt = 1; ; attempt++) {
            try {
                tasks.complete(task.getId(), WORKER, output);
                return;
            } catch (OptimisticLockingException conflict) {
                if (attempt == ATTEMPTS_MAX) {
                    throw conflict;
                }
            }
        }
    }

    private void instance(Measurement measurement, long began) {
        long number = numbers.incrementAndGet();
        String id = began + "-" + number;
        Orders.Order order = orders.isEmpty() ? null : orders.get((int) (number % orders.size()));
        Map<String, Object> variables = new HashMap<>(order == null ? Map.of() : order.variables());
        variables.put(ID, id);
        CompletableFuture<Object> end = new CompletableFuture<>();
        awaited.put(id, end);
        try {
            runtime.startProcessInstanceByKey(order == null ? "one_task" : "load_order", variables);
            newTasks.release();
            Object receipt = end.get(INSTANCE_SECONDS_MAX, TimeUnit.SECONDS);
            if (order != null && !(id + order.receipt()).equals(receipt)) {
                throw new IllegalStateException("expected the receipt " + id + order.receipt() + ", but got " + receipt);
            }
            measurement.ended(began);
        } catch (Exception error) {
            measurement.failed(error);
        } finally {
            awaited.remove(id);
        }
    }

    @Override
    public void run(Measurement measurement, String mode, int amount) throws InterruptedException {
        ExecutorService clients = Executors.newCachedThreadPool();
        if (!orders.isEmpty()) {
            measurement.includeLateOperations();
        }
        measurement.begin();
        if (mode.equals("backlog")) {
            // Next to orders, no worker fetches their tasks.
            IntStream.range(0, amount).mapToObj(number -> CompletableFuture.runAsync(
                    () -> runtime.startProcessInstanceByKey("one_task", Map.of(ID, "waiting-" + number)), completers))
                    .toList().forEach(CompletableFuture::join);
        } else if (mode.equals("open")) {
            Thread searches = new Thread(() -> schedule(measurement, SEARCHES_PER_SECOND,
                    (number, due) -> clients.execute(() -> search(measurement, number, due))));
            if (paymentMs > 0) {
                searches.start();
            }
            schedule(measurement, amount, (number, due) -> clients.execute(() -> instance(measurement, due)));
            searches.join();
        } else {
            for (int client = 0; client < amount; client++) {
                clients.execute(() -> {
                    while (!measurement.isOver()) {
                        instance(measurement, System.nanoTime());
                    }
                });
            }
        }
        clients.shutdown();
        clients.awaitTermination(Long.MAX_VALUE, TimeUnit.NANOSECONDS);
    }
}
