// A zeebe-node client for one test, with a job type of its own so that tests do not take each other's jobs.
const { randomUUID } = require('node:crypto')
const { readFileSync } = require('node:fs')
const path = require('node:path')
const { ZBClient } = require('zeebe-node')

const GATEWAY = process.env.TIDEMILL_GATEWAY || '127.0.0.1:26500'
const PROCESSES = process.env.TIDEMILL_TEST_PROCESSES || path.resolve(__dirname, '../../processes')

const { TIDEMILL_CA: ca, TIDEMILL_USER: username, TIDEMILL_PASSWORD: password } = process.env
/** TLS and a basic login where the broker wants them. */
const login = ca
  ? { useTLS: true, customSSL: { rootCerts: readFileSync(ca) }, basicAuth: { username, password } }
  : {}

const sleep = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds))

class Session {
  constructor() {
    // With TLS, this client sends the host as the server name, for which Node.js refuses an IP address.
    const address = ca ? GATEWAY.replace('127.0.0.1', 'localhost') : GATEWAY
    this.client = new ZBClient(address, { retry: false, loglevel: 'NONE', longPoll: 2000, ...login })
    this.type = `node-${randomUUID()}`
    this.workers = []
  }

  file(name) {
    return path.join(PROCESSES, `${name}.bpmn`)
  }

  deploy(name) {
    return this.client.deployResource({ processFilename: this.file(name) })
  }

  start(bpmnProcessId, variables = {}) {
    return this.client.createProcessInstance({
      bpmnProcessId,
      variables: { type: this.type, ...variables },
    })
  }

  result(bpmnProcessId, variables = {}, options = {}) {
    return this.client.createProcessInstanceWithResult({
      bpmnProcessId,
      variables: { type: this.type, ...variables },
      requestTimeout: 120000,
      ...options,
    })
  }

  /** Polls until one job of this session's type came, or fails after two minutes. */
  async job(options = {}) {
    const until = Date.now() + 120000
    while (Date.now() < until) {
      const jobs = await this.jobs(options)
      if (jobs.length > 0) return jobs[0]
    }
    throw new Error(`no job of type ${this.type} came`)
  }

  /** One poll. The client's promise never settles when the poll ends without a job: then a timer answers. */
  jobs(options = {}) {
    const jobs = this.client.activateJobs({
      type: this.type,
      worker: 'node',
      timeout: 600000,
      maxJobsToActivate: 1,
      requestTimeout: 20000,
      ...options,
    })
    // Much later than the poll's end: a job that it brings then would be lost.
    return Promise.race([jobs, sleep(50000).then(() => [])])
  }

  worker(taskHandler, options = {}) {
    const worker = this.client.createWorker({
      taskType: this.type,
      taskHandler,
      loglevel: 'NONE',
      ...options,
    })
    this.workers.push(worker)
    return worker
  }

  async close() {
    await this.client.close()
  }
}

const RESOURCE_EXHAUSTED = 8

/**
 * Runs a test body with a session that is closed in the end; from the start when the broker asks for patience,
 * which it does after its disk stood still for a second.
 */
const withSession = (body) => async () => {
  // The client's own timers do not keep the process alive, so something here has to.
  const alive = setInterval(() => {}, 1000)
  try {
    for (let tries = 1; !(await isDone(body, tries === 6)); tries += 1) await sleep(1000)
  } finally {
    clearInterval(alive)
  }
}

async function isDone(body, isLast) {
  const session = new Session()
  try {
    await body(session)
    return true
  } catch (error) {
    if (isLast || error.code !== RESOURCE_EXHAUSTED) throw error
    return false
  } finally {
    await session.close()
  }
}

module.exports = { Session, sleep, withSession }
