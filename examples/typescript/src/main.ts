// Deploys the expense models and runs the job workers.

import { createCamundaClient } from "@camunda8/orchestration-cluster-api";

import { deployModels, startWorkers } from "./workers.ts";

const client = createCamundaClient();
await deployModels(client);
startWorkers(client);
console.log("Waiting for jobs");
