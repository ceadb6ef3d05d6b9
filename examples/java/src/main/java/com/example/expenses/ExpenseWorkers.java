package com.example.expenses;

import io.camunda.client.annotation.JobWorker;
import io.camunda.client.annotation.Variable;
import io.camunda.client.api.response.ActivatedJob;
import io.camunda.client.exception.CamundaError;
import java.math.BigDecimal;
import java.util.regex.Pattern;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.stereotype.Component;

/** Job workers for the service tasks of the expense process. */
@Component
public class ExpenseWorkers {

  private static final Logger LOG = LoggerFactory.getLogger(ExpenseWorkers.class);
  private static final Pattern IBAN = Pattern.compile("[A-Z]{2}[0-9]{2}[A-Z0-9]{11,30}");

  /** The variables that the reimburse job adds to the process instance. */
  public record Payment(String paymentId) {}

  @JobWorker(type = "reimburse")
  public Payment reimburse(ActivatedJob job, @Variable BigDecimal amount, @Variable String iban) {
    if (iban == null || !IBAN.matcher(iban).matches()) {
      // A retry would fail again. With no retries left, the broker raises an incident.
      throw CamundaError.jobError("Invalid IBAN: " + iban, null, 0);
    }
    // A job can be delivered more than once. A stable ID lets the bank detect duplicates.
    String paymentId = "PAY-" + job.getProcessInstanceKey();
    LOG.info("Paid {} EUR to {}", amount, iban);
    return new Payment(paymentId);
  }

  @JobWorker(type = "notify")
  public void sendNotification(@Variable String recipient, @Variable String message) {
    LOG.info("Message to {}: {}", recipient, message);
  }
}
