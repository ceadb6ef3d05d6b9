import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.operaton.bpm.engine.ProcessEngine;
import org.operaton.bpm.engine.delegate.ExecutionListener;
import org.operaton.bpm.engine.impl.bpmn.parser.BpmnParseListener;
import org.operaton.bpm.engine.impl.cfg.StandaloneProcessEngineConfiguration;
import org.operaton.bpm.engine.impl.persistence.entity.ProcessDefinitionEntity;
import org.operaton.bpm.engine.impl.pvm.process.ActivityImpl;
import org.operaton.bpm.engine.impl.pvm.process.ScopeImpl;
import org.operaton.bpm.engine.impl.pvm.process.TransitionImpl;
import org.operaton.bpm.engine.impl.util.xml.Element;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.ObjectMapper;

/**
 * Runs one process instance at a time on Operaton, with an in-memory database. Requests and responses are lines of JSON:
 *
 * <pre>
 * {"start": PROCESS_ID, "files": [XML], "variables": {}}
 * {"complete": JOB, "variables": {}}
 * {"throw": JOB, "code": ERROR_CODE}
 * </pre>
 *
 * A response has the IDs of the elements and sequence flows that the request executed, the open jobs in the order of their
 * creation, the active processes, and the exception if the request failed and was rolled back.
 */
final class Oracle {
    private static final String DATABASE = "jdbc:h2:mem:oracle;QUERY_CACHE_SIZE=256";
    private static final String WORKER = "worker";
    private static final long LOCK_MS = 3_600_000;
    /** Ends a request that loops without a wait state. */
    private static final int STEPS_MAX = 2_000;

    private final List<String> steps = new ArrayList<>();
    private final Connection database = DriverManager.getConnection(DATABASE, "sa", "");
    private final StandaloneProcessEngineConfiguration config = new StandaloneProcessEngineConfiguration();
    private final ProcessEngine engine;

    Oracle() throws SQLException {
        config.setJdbcDriver("org.h2.Driver").setJdbcUrl(DATABASE).setJdbcUsername("sa").setJdbcPassword("");
        config.setDatabaseSchemaUpdate("true");
        config.setHistory("none");
        config.setDbHistoryUsed(false);
        config.setDbIdentityUsed(false);
        config.setIdBlockSize(1_000_000);
        config.setJobExecutorActivate(false);
        config.setCmmnEnabled(false);
        config.setDmnEnabled(false);
        config.setTenantCheckEnabled(false);
        config.setEnforceHistoryTimeToLive(false);
        config.setMetricsEnabled(false);
        config.setTaskMetricsEnabled(false);
        // By default, an uncaught error ends its path silently.
        config.setEnableExceptionsAfterUnhandledBpmnError(true);
        config.setCustomPostBPMNParseListeners(new ArrayList<>(List.of(new BpmnParseListener() {
            @Override
            public void parseProcess(Element element, ProcessDefinitionEntity process) {
                observe(process);
            }
        })));
        engine = config.buildProcessEngine();
    }

    void main() throws SQLException {
        ObjectMapper json = new ObjectMapper();
        for (String line = IO.readln(); line != null; line = IO.readln()) {
            IO.println(json.writeValueAsString(respond(json.readTree(line))));
        }
    }

    private void observe(ScopeImpl scope) {
        for (ActivityImpl activity : scope.getActivities()) {
            activity.addBuiltInListener(ExecutionListener.EVENTNAME_START, recorder(activity.getId()));
            for (var flow : activity.getOutgoingTransitions()) {
                ((TransitionImpl) flow).addBuiltInListener(ExecutionListener.EVENTNAME_TAKE, recorder(flow.getId()));
            }
            observe(activity);
        }
    }

    private ExecutionListener recorder(String id) {
        return execution -> {
            if (steps.size() == STEPS_MAX) {
                throw new IllegalStateException("the request does not end");
            }
            steps.add(id);
        };
    }

    private Map<String, Object> respond(JsonNode request) throws SQLException {
        Map<String, Object> response = new HashMap<>();
        steps.clear();
        try {
            execute(request);
        } catch (RuntimeException | StackOverflowError error) {
            Throwable cause = error;
            while (cause.getCause() != null) {
                cause = cause.getCause();
            }
            response.put("exception", cause + " at " + Arrays.stream(cause.getStackTrace()).limit(3).toList());
        }
        response.put("steps", steps);
        response.put("jobs", select("ID_, ACT_ID_ from ACT_RU_EXT_TASK order by cast(ID_ as bigint)"));
        response.put("processes", select("""
                execution.ID_, process.KEY_ from ACT_RU_EXECUTION execution
                join ACT_RE_PROCDEF process on process.ID_ = execution.PROC_DEF_ID_ where execution.PARENT_ID_ is null"""));
        return response;
    }

    private void execute(JsonNode request) throws SQLException {
        Map<String, Object> variables = new HashMap<>();
        request.path("variables").properties().forEach(entry -> variables.put(entry.getKey(), entry.getValue().asLong()));
        if (request.has("start")) {
            clear();
            var deployment = engine.getRepositoryService().createDeployment();
            for (int at = 0; at < request.get("files").size(); at++) {
                deployment.addString(at + ".bpmn", request.get("files").get(at).asString());
            }
            deployment.deploy();
            engine.getRuntimeService().startProcessInstanceByKey(request.get("start").asString(), variables);
            return;
        }
        String job = request.get(request.has("throw") ? "throw" : "complete").asString();
        var jobs = engine.getExternalTaskService();
        jobs.lock(job, WORKER, LOCK_MS);
        if (request.has("throw")) {
            jobs.handleBpmnError(job, WORKER, request.get("code").asString());
        } else {
            jobs.complete(job, WORKER, variables);
        }
    }

    /** Operaton's own queries and deletions would take most of the time of a run. */
    private List<List<String>> select(String query) throws SQLException {
        List<List<String>> rows = new ArrayList<>();
        try (var statement = database.prepareStatement("select " + query); var result = statement.executeQuery()) {
            while (result.next()) {
                rows.add(List.of(result.getString(1), result.getString(2)));
            }
        }
        return rows;
    }

    private void clear() throws SQLException {
        try (var statement = database.createStatement()) {
            statement.execute("update ACT_RU_EXECUTION set PARENT_ID_ = null, SUPER_EXEC_ = null, PROC_INST_ID_ = null");
            for (String table : List.of("RU_EXT_TASK", "RU_VARIABLE", "RU_EVENT_SUBSCR", "RU_EXECUTION", "RE_PROCDEF",
                    "GE_BYTEARRAY", "RE_DEPLOYMENT")) {
                statement.execute("delete from ACT_" + table);
            }
        }
        config.getDeploymentCache().discardProcessDefinitionCache();
    }
}
