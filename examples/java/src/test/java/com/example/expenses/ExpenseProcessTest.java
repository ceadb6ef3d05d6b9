package com.example.expenses;

import static io.camunda.process.test.api.CamundaAssert.assertThatDecision;
import static io.camunda.process.test.api.CamundaAssert.assertThatProcessInstance;
import static io.camunda.process.test.api.CamundaAssert.assertThatUserTask;
import static io.camunda.process.test.api.assertions.DecisionSelectors.byId;
import static io.camunda.process.test.api.assertions.UserTaskSelectors.byElementId;
import static org.assertj.core.api.Assertions.assertThat;

import io.camunda.client.CamundaClient;
import io.camunda.client.api.response.ProcessInstanceEvent;
import io.camunda.client.api.search.response.Incident;
import io.camunda.process.test.api.CamundaAssert;
import io.camunda.process.test.api.CamundaProcessTestContext;
import io.camunda.process.test.api.CamundaSpringProcessTest;
import io.camunda.process.test.api.assertions.UserTaskSelector;
import io.tidemill.junit.ProcessTestSupport;
import java.time.Duration;
import java.time.Instant;
import java.util.Map;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.MethodOrderer;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestMethodOrder;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;

/** Runs the process with the real workers. The broker is purged after each test. */
@SpringBootTest
@CamundaSpringProcessTest
@TestMethodOrder(MethodOrderer.OrderAnnotation.class)
class ExpenseProcessTest {

  private static final String VALID_IBAN = "DE89370400440532013000";

  @Autowired private CamundaClient client;
  @Autowired private CamundaProcessTestContext context;

  @DynamicPropertySource
  static void useTidemill(DynamicPropertyRegistry registry) {
    ProcessTestSupport.addSpringProperties(registry::add);
  }

  @BeforeAll
  static void allowForSlowMachines() {
    CamundaAssert.setAssertionTimeout(Duration.ofMinutes(1));
  }

  @Test
  void smallExpenseIsPaidWithoutReview() {
    var instance = submit("meals", 35, VALID_IBAN);

    assertThatProcessInstance(instance)
        .isCompleted()
        .hasNotActivatedElements("review")
        .hasVariable("paymentId", "PAY-" + instance.getProcessInstanceKey());
    assertThatDecision(byId("expense-policy", instance.getProcessInstanceKey()))
        .hasMatchedRules(1)
        .hasOutput(false);
  }

  @Test
  void approvedExpenseIsPaid() {
    var instance = submit("travel", 900, VALID_IBAN);
    assertThatUserTask(reviewOf(instance)).isCreated().hasCandidateGroup("managers");

    context.completeUserTask(reviewOf(instance), Map.of("approved", true));

    assertThatProcessInstance(instance).isCompleted().hasCompletedElements("review", "reimburse");
  }

  @Test
  void rejectedExpenseIsNotPaid() {
    var instance = submit("travel", 900, VALID_IBAN);

    context.completeUserTask(reviewOf(instance), Map.of("approved", false));

    assertThatProcessInstance(instance)
        .isCompleted()
        .hasCompletedElements("send-rejection")
        .hasNotActivatedElements("reimburse");
  }

  @Test
  void managersAreRemindedAfterTwoDays() {
    var instance = submit("travel", 900, VALID_IBAN);
    assertThatProcessInstance(instance).hasActiveElements("review");

    context.increaseTime(Duration.ofDays(2));

    assertThatProcessInstance(instance).hasCompletedElements("reminded").hasActiveElements("review");
  }

  @Test
  void invalidIbanRaisesAnIncidentThatCanBeResolved() {
    var instance = submit("meals", 35, "DE89");
    long key = instance.getProcessInstanceKey();
    assertThatProcessInstance(instance).hasActiveIncidents();
    Incident incident =
        client.newIncidentSearchRequest().filter(f -> f.processInstanceKey(key)).execute().singleItem();
    assertThat(incident.getErrorMessage()).contains("Invalid IBAN: DE89");

    client.newSetVariablesCommand(key).variables(Map.of("iban", VALID_IBAN)).execute();
    client.newUpdateRetriesCommand(incident.getJobKey()).retries(1).execute();
    client.newResolveIncidentCommand(incident.getIncidentKey()).execute();

    assertThatProcessInstance(instance).isCompleted().hasCompletedElements("reimburse");
  }

  @ParameterizedTest
  @CsvSource({"meals, 50, false", "meals, 50.01, true", "travel, 500, false", "equipment, 1, true"})
  void policyDecidesWhetherApprovalIsNeeded(String category, double amount, boolean needsApproval) {
    var evaluation =
        client
            .newEvaluateDecisionCommand()
            .decisionId("expense-policy")
            .variables(Map.of("category", category, "amount", amount))
            .execute();

    assertThatDecision(evaluation).isEvaluated().hasOutput(needsApproval);
  }

  /** Each repetition leaves an open task and an advanced clock, which the next must not see. */
  @RepeatedTest(2)
  @Order(Integer.MAX_VALUE) // The broker is not purged before the first test, so run this one last.
  void testsAreIsolated() {
    assertThat(client.newProcessInstanceSearchRequest().execute().items()).isEmpty();
    assertThat(client.newUserTaskSearchRequest().execute().items()).isEmpty();
    assertThat(context.getCurrentTime()).isBefore(Instant.now().plus(Duration.ofDays(1)));

    var instance = submit("travel", 900, VALID_IBAN);
    assertThatProcessInstance(instance).hasActiveElements("review");
    context.increaseTime(Duration.ofDays(30));
  }

  private ProcessInstanceEvent submit(String category, int amount, String iban) {
    return client
        .newCreateInstanceCommand()
        .bpmnProcessId("expense")
        .latestVersion()
        .variables(Map.of("employee", "E-1042", "category", category, "amount", amount, "iban", iban))
        .execute();
  }

  private static UserTaskSelector reviewOf(ProcessInstanceEvent instance) {
    return byElementId("review", instance.getProcessInstanceKey());
  }
}
