package tidemill.rest;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.camunda.client.CamundaClient;
import io.camunda.client.api.command.FinalCommandStep;
import io.camunda.client.api.command.ProblemException;
import io.camunda.client.api.response.ActivatedJob;
import io.camunda.client.api.search.enums.ListenerEventType;
import io.camunda.client.api.search.enums.UserTaskState;
import io.camunda.client.api.search.request.TypedFilterableRequest;
import io.camunda.client.api.search.response.SearchResponse;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.function.Supplier;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/**
 * Searches with Camunda's Java client. It sends every list of a filter, even an unused one, and it fails on a whole page if
 * it cannot parse one item.
 */
@Timeout(300)
final class SearchTest {
  private static final CamundaClient client = CamundaClient.newClientBuilder().build();
  private static final boolean HAS_LOGIN = System.getenv("CAMUNDA_BASIC_AUTH_USERNAME") != null;

  @BeforeAll
  static void deploy() {
    Path directory = Path.of(System.getenv("TIDEMILL_TEST_PROCESSES"));
    for (String name : List.of("discount.dmn", "review.bpmn", "one_task.bpmn", "message_wait.bpmn")) {
      client.newDeployResourceCommand().addResourceFile(directory.resolve(name).toString()).execute();
    }
  }

  @AfterAll
  static void close() {
    client.close();
  }

  private static long start(String process, Map<String, Object> variables) {
    return client.newCreateInstanceCommand().bpmnProcessId(process).latestVersion().variables(variables).execute()
        .getProcessInstanceKey();
  }

  /** Repeats a search until it finds something, because the history can lag on a loaded machine. */
  private static <T> List<T> found(FinalCommandStep<SearchResponse<T>> search) throws InterruptedException {
    List<T> items;
    while ((items = search.execute().items()).isEmpty()) {
      Thread.sleep(100);
    }
    return items;
  }

  private static ActivatedJob job(String type) {
    while (true) {
      var jobs = client.newActivateJobsCommand().jobType(type).maxJobsToActivate(1).execute().getJobs();
      if (!jobs.isEmpty()) {
        return jobs.get(0);
      }
    }
  }

  @Test
  void aUserTaskIsFoundChangedAndCompleted() throws InterruptedException {
    String type = UUID.randomUUID().toString();
    long instance = start("review", Map.of("total", 250, "type", type));
    start("review", Map.of("total", 1, "type", "unused"));
    var tasks = found(client.newUserTaskSearchRequest()
        .filter(task -> task.processInstanceKey(instance).state(UserTaskState.CREATED).candidateGroup("sales")));
    assertEquals(1, tasks.size());
    long key = tasks.get(0).getUserTaskKey();
    client.newAssignUserTaskCommand(key).assignee(type).execute();
    client.newUpdateUserTaskCommand(key).priority(80).execute();
    var task = found(client.newUserTaskSearchRequest()
        .filter(it -> it.assignee(type).priority(priority -> priority.gt(79)))).get(0);
    assertEquals(List.of("sales"), task.getCandidateGroups());
    var variables = found(client.newUserTaskVariableSearchRequest(key).filter(it -> it.name("discount")));
    assertEquals("10", variables.get(0).getValue());
    client.newCompleteUserTaskCommand(key).execute();
    assertEquals(ListenerEventType.END, job(type).getListenerEventType());
  }

  @Test
  void decisionsAreListedWithAndWithoutAProcess() throws InterruptedException {
    long instance = start("review", Map.of("total", 250, "type", "unused"));
    long evaluation = client.newEvaluateDecisionCommand().decisionId("discount").variable("total", 5).execute()
        .getDecisionEvaluationKey();
    var standalone = found(client.newDecisionInstanceSearchRequest().filter(it -> it.decisionInstanceKey(evaluation)));
    assertEquals(2, standalone.size());
    for (var item : standalone) {
      assertEquals(List.of(-1L, -1L, -1L),
          List.of(item.getProcessInstanceKey(), item.getProcessDefinitionKey(), item.getElementInstanceKey()));
    }
    var discount = client.newDecisionInstanceGetRequest(evaluation + "-2").execute();
    assertEquals("small", discount.getMatchedRules().get(0).getRuleId());
    assertEquals(2, found(client.newDecisionInstanceSearchRequest().filter(it -> it.processInstanceKey(instance))).size());
    var withoutProcess = client.newDecisionInstanceSearchRequest()
        .filter(it -> it.decisionInstanceKey(evaluation).processInstanceKey(-1L)).execute();
    assertEquals(2, withoutProcess.items().size());
  }

  @Test
  void theUnusedListsOfAFilterRestrictNothing() throws InterruptedException {
    String name = UUID.randomUUID().toString();
    start("review", Map.of("total", 250, "type", "unused"));
    start("message_wait", Map.of("order", name));
    client.newPublishMessageCommand().messageName("payment").correlationKey(name).timeToLive(Duration.ofMinutes(5)).execute();
    long instance = start("one_task", Map.of("type", name));
    client.newFailCommand(job(name)).retries(0).execute();
    found(client.newIncidentSearchRequest().filter(it -> it.processInstanceKey(instance)));
    client.newCreateBatchOperationCommand().processInstanceCancel().filter(it -> it.processInstanceKey(instance)).execute();

    List<Supplier<TypedFilterableRequest<?, ?>>> searches = new ArrayList<>(List.of(
        client::newProcessDefinitionSearchRequest, client::newProcessInstanceSearchRequest,
        client::newElementInstanceSearchRequest, client::newVariableSearchRequest, client::newIncidentSearchRequest,
        client::newJobSearchRequest, client::newUserTaskSearchRequest, client::newDecisionDefinitionSearchRequest,
        client::newDecisionRequirementsSearchRequest, client::newDecisionInstanceSearchRequest,
        client::newMessageSubscriptionSearchRequest, client::newCorrelatedMessageSubscriptionSearchRequest,
        client::newBatchOperationSearchRequest, client::newBatchOperationItemsSearchRequest));
    if (HAS_LOGIN) {
      searches.addAll(List.of(client::newAuthorizationSearchRequest, client::newUsersSearchRequest,
          client::newRolesSearchRequest, client::newTenantsSearchRequest, client::newAuditLogSearchRequest));
    }
    for (var search : searches) {
      found(asCommand(search.get()));
      var filtered = search.get();
      filtered.filter(unused -> {});
      assertFalse(asCommand(filtered).execute().items().isEmpty(), filtered.getClass().getSimpleName());
    }
  }

  @SuppressWarnings("unchecked")
  private static FinalCommandStep<SearchResponse<Object>> asCommand(Object search) {
    return (FinalCommandStep<SearchResponse<Object>>) search;
  }

  @Test
  void authorizationsAreFilteredByOwnerAndResource() {
    var ofAdmins = client.newAuthorizationSearchRequest().filter(it -> it.ownerId("admin"));
    if (!HAS_LOGIN) {
      assertEquals(403, assertThrows(ProblemException.class, ofAdmins::execute).code());
      return;
    }
    var items = ofAdmins.execute().items();
    assertFalse(items.isEmpty());
    assertTrue(items.stream().allMatch(it -> it.getOwnerId().equals("admin")));
    assertEquals(List.of(), client.newAuthorizationSearchRequest().filter(it -> it.resourceIds("unknown")).execute().items());
  }

  @Test
  void anUnsupportedSearchIsNotImplemented() {
    var roles = client.newRolesByTenantSearchRequest("acme");
    assertEquals(501, assertThrows(ProblemException.class, roles::execute).code());
  }
}
