// Camunda's TypeScript client as it comes. It finds the API by CAMUNDA_REST_ADDRESS, and checks each answer against the
// API's description: a field that is missing or of another type fails the call.
process.env.CAMUNDA_SDK_VALIDATION = 'req:none,res:strict'

const assert = require('node:assert/strict')
const { randomUUID } = require('node:crypto')
const path = require('node:path')
const { after, test } = require('node:test')
const { setTimeout: sleep } = require('node:timers/promises')
const { createCamundaClient } = require('@camunda8/orchestration-cluster-api')

const client = createCamundaClient()
const workers = []
after(() => workers.forEach((worker) => worker.stop()))

const file = (name) => path.join(process.env.TIDEMILL_TEST_PROCESSES, `${name}.bpmn`)
const deploy = (name) => client.deployResourcesFromFiles([file(name)])

/** One job of a type, by as many polls as it takes. */
async function jobOf(type) {
  for (let polls = 0; polls < 20; polls++) {
    const { jobs } = await client.activateJobs({ type, timeout: 60000, maxJobsToActivate: 1, worker: 'node' })
    if (jobs.length > 0) return jobs[0]
  }
  throw new Error(`no job of type ${type} came`)
}

const refused = (status, title, call) =>
  assert.rejects(call, (error) => {
    assert.deepEqual([error.status, error.title], [status, title], String(error))
    return true
  })

/** The partition of the message hears of a subscription a moment after the instance has begun. */
async function correlated(message) {
  for (let tries = 0; ; tries++) {
    try {
      return await client.correlateMessage(message)
    } catch (error) {
      if (error.status !== 404 || tries === 100) throw error
      await sleep(100)
    }
  }
}

test('the cluster tells of itself', async () => {
  const topology = await client.getTopology()
  assert.equal(topology.brokers.length, topology.clusterSize)
  assert.equal((await client.getLicense()).validLicense, true)
})

test('a worker completes jobs and the result comes', async () => {
  const { processes } = await deploy('two_tasks')
  assert.equal(processes[0].processDefinitionId, 'two_tasks')
  const type = `rest-node-${randomUUID()}`
  const jobHandler = (job) => job.complete({ [job.elementId]: true })
  workers.push(client.createJobWorker({ jobType: type, maxParallelJobs: 5, jobTimeoutMs: 60000, jobHandler }))
  const ended = await client.createProcessInstance({
    processDefinitionKey: processes[0].processDefinitionKey,
    variables: { type, text: 'ä"' },
    awaitCompletion: true,
    requestTimeout: 120000,
  })
  assert.equal(Object.keys(ended.variables).length, 4, JSON.stringify(ended.variables))
  assert.equal(ended.variables.text, 'ä"')
})

test('a job fails, is given back and throws an error', async () => {
  await deploy('one_task')
  const type = `rest-node-${randomUUID()}`
  const instance = await client.createProcessInstance({ processDefinitionId: 'one_task', variables: { type } })
  const { jobKey, processInstanceKey, customHeaders } = await jobOf(type)
  assert.equal(processInstanceKey, instance.processInstanceKey)
  assert.deepEqual(customHeaders, { colour: 'red', size: '10' })
  await client.failJob({ jobKey, retries: 2, errorMessage: 'out of paper' })
  assert.equal((await jobOf(type)).retries, 2)
  await client.updateJob({ jobKey, changeset: { retries: 5, timeout: 90000 } })
  await client.throwJobError({ jobKey, errorCode: 'unknown' })
  await refused(409, 'INVALID_STATE', () => client.completeJob({ jobKey }))
  await client.cancelProcessInstance({ processInstanceKey })
  await refused(404, 'NOT_FOUND', () => client.cancelProcessInstance({ processInstanceKey }))
})

test('messages are published and correlated', async () => {
  await deploy('message_wait')
  const order = randomUUID()
  const message = { name: 'payment', correlationKey: order }
  await refused(404, 'NOT_FOUND', () => client.correlateMessage(message))
  const waiting = await client.createProcessInstance({ processDefinitionId: 'message_wait', variables: { order } })
  const { processInstanceKey } = await correlated(message)
  assert.equal(processInstanceKey, waiting.processInstanceKey)
  const { messageKey } = await client.publishMessage({ ...message, timeToLive: 60000, variables: { paid: 1 } })
  assert.match(messageKey, /^\d+$/)
  await client.broadcastSignal({ signalName: 'nobody' })
})

test('a decision is evaluated and the current user is returned', async () => {
  await client.deployResourcesFromFiles([path.join(process.env.TIDEMILL_TEST_PROCESSES, 'discount.dmn')])
  const result = await client.evaluateDecision({ decisionDefinitionId: 'discount', variables: { total: 5 } })
  assert.equal(result.output, '0')
  const instanceKey = result.evaluatedDecisions[1].decisionEvaluationInstanceKey
  assert.equal(instanceKey, `${result.decisionEvaluationKey}-2`)
  const consistency = { waitUpToMs: 120000 }
  const instance = await client.getDecisionInstance({ decisionEvaluationInstanceKey: instanceKey }, { consistency })
  assert.equal(instance.matchedRules[0].ruleId, 'small')
  assert.equal((await client.getAuthentication()).username, process.env.CAMUNDA_BASIC_AUTH_USERNAME ?? 'anonymous')
})

test('the health check that compose files use passes', async () => {
  const response = await fetch(`${process.env.CAMUNDA_REST_ADDRESS}/actuator/health/status`)
  assert.deepEqual([response.status, await response.json()], [200, { status: 'UP' }])
})

test('bad requests are named', async () => {
  const nobodys = { processDefinitionId: 'nothing' }
  await refused(404, 'NOT_FOUND', () => client.createProcessInstance(nobodys))
  await refused(400, 'INVALID_ARGUMENT', () => client.activateJobs({ type: 'a', timeout: 0, maxJobsToActivate: 1 }))
})
