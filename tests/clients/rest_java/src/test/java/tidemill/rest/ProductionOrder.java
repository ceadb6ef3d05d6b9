package tidemill.rest;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.camunda.client.CamundaClient;
import java.util.Map;
import org.junit.jupiter.api.Test;

/** Runs an order with only the variables of worker.env. tests/cluster/production.py selects it by name. */
class ProductionOrder {
  @Test
  void runsOverRestAndGrpc() {
    for (boolean prefersRest : new boolean[] {true, false}) {
      try (var client = CamundaClient.newClientBuilder().preferRestOverGrpc(prefersRest).build()) {
        var worker = client.newWorker().jobType("ship")
            .handler((jobs, job) -> jobs.newCompleteCommand(job).variable("status", "shipped " + job.getVariable("parcel")).send())
            .open();
        var result = client.newCreateInstanceCommand().bpmnProcessId("order").latestVersion()
            .variables(Map.of("orderId", "B-2", "total", 25)).withResult().send().join();
        worker.close();
        assertEquals("shipped B-2", result.getVariable("status"));
      }
    }
  }
}
