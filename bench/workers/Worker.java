import io.camunda.zeebe.client.ZeebeClient;

/** A Java worker with the default settings. It prints a line for each job, which takes a second. */
void main() throws InterruptedException {
  var client = ZeebeClient.newClientBuilder().gatewayAddress(System.getenv("GATEWAY")).usePlaintext().build();
  var later = CompletableFuture.delayedExecutor(1, TimeUnit.SECONDS);
  client.newWorker().jobType("bench").handler((jobs, job) -> {
    IO.println("job");
    later.execute(() -> jobs.newCompleteCommand(job).send());
  }).open();
  Thread.currentThread().join();
}
