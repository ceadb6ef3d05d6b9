camunda:
  process-test:
    # Use a broker that is already running instead of starting a container.
    runtime-mode: remote
    remote:
      # Java resolves the default, 0.0.0.0, to the host's own address, where the broker may not listen.
      camunda-monitoring-api-address: http://localhost:9600
