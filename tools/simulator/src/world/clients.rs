//! The actions of clients and the answers they receive.

use super::*;

impl World {
    /// Time until a client's next call, ns.
    fn think_ns(&self) -> u64 {
        let think_ns = self.swarm.think_ns;
        let wanted = u128::from(self.swarm.pace) * u128::from(self.now_ns) / u128::from(self.swarm.faults_ns);
        let done = u128::from(self.history.counts.acknowledged);
        match () {
            () if self.swarm.pace == 0 => think_ns,
            // The client is ahead of its aim by a second.
            () if done > wanted + u128::from(self.swarm.pace / 60) => think_ns.max(100 * MS_NS) * 10,
            () if done < wanted => (think_ns / 10).max(2 * MS_NS),
            () => think_ns,
        }
    }

    pub(super) fn run_client(&mut self, number: usize) {
        let think_ns = self.think_ns();
        let client = &mut self.clients[number];
        let think_ns = if self.common.draining { 150 * MS_NS } else { think_ns };
        client.next_ns = self.now_ns + self.client_rng.around(think_ns);
        if client.call.is_none() && client.stream.is_none() && self.hosts.len() > 1 {
            // Any gateway can handle calls for any partition. Clients sometimes switch, and when their own is down.
            let host = &self.hosts[client.host];
            let is_up = host.process.is_some() && !host.site.is_foreign(self.cluster_id);
            if !is_up || self.client_rng.permille(50) {
                client.host = self.client_rng.below(self.hosts.len());
            }
        }
        let host = &mut self.hosts[client.host];
        let Some(process) = host.process.as_mut().filter(|_| !host.site.is_foreign(self.cluster_id)) else {
            return;
        };
        if let Some((call, request)) = client.call.take() {
            // The call has timed out.
            process.gateway.forget(call);
            self.history.note(&request, None, client.asked_ns, None);
            self.history.counts.unknown += 1;
            self.counts.dropped_calls += 1;
            let numbers = [number as i64, request.subject()];
            self.trace.event(self.now_ns, "dropped", &numbers, || request.name().to_owned());
            process.gateway_ns = process.gateway_ns.min(self.now_ns + 1_000);
            return;
        }
        if let Some(stream) = client.stream
            && (self.common.draining || self.client_rng.permille(30))
        {
            process.gateway.forget(stream);
            client.stream = None;
            process.wake_readers(self.now_ns, &mut self.rng);
        }
        let rng = &mut self.client_rng;
        let Some((ask, request)) = client.decide(&self.swarm, &mut self.common, &self.oracle, rng) else {
            return;
        };
        self.trace
            .event(self.now_ns, "ask", &[number as i64, request.subject()], || request.name().to_owned());
        let topic = self.oracle.catalog.topics[1..].iter().find(|topic| topic.first() == client.topic);
        let topic = topic.filter(|_| request.names_topic()).map(|topic| topic.name.clone());
        let is_stream = matches!(ask, ClientCall::Stream(_));
        match process.gateway.start_call_in(topic, ask, process.monotonic_ns()) {
            Ok(call) if is_stream => client.stream = Some(call),
            Ok(call) => {
                client.next_ns = self.now_ns + client.patience_ns(&self.swarm, &self.common, rng).max(1_000);
                client.call = Some((call, request));
                client.asked_ns = self.now_ns;
            }
            Err(error) => self.history.failed(&request, &error, &self.oracle.ledger),
        }
        let soon_ns = self.now_ns + self.rng.between(500, 50_000);
        process.gateway_ns = process.gateway_ns.min(soon_ns);
        process.wake_readers(self.now_ns, &mut self.rng);
    }

    /// Delivers a result to a client.
    pub(super) fn deliver_result(&mut self, host: usize, call: CallId, result: CallResult) {
        let mine = |client: &&mut Client| {
            client.host == host
                && (client.stream == Some(call)
                    || client.call.as_ref().is_some_and(|(other, _)| *other == call))
        };
        let think_ns = self.think_ns();
        let Some(client) = self.clients.iter_mut().find(mine) else {
            if let Some(others) = &mut self.other_results {
                others.push((host, call, result));
            }
            return;
        };
        let number = client.number as i64;
        if let CallResult::Jobs(jobs) = result {
            for job in jobs {
                self.trace.event(self.now_ns, "job", &[number, job.key], || job.job_type.clone());
                self.history.got_job(job.key, &self.oracle.ledger);
                client.jobs_held.push_back(job);
            }
            return;
        }
        if client.stream == Some(call) {
            client.stream = None;
            return;
        }
        let (_, request) = client.call.take().expect("the call was just found");
        client.next_ns = self.now_ns + self.client_rng.around(think_ns);
        if self.common.draining {
            // A client with jobs continues at once. One without jobs waits, because most instances are waiting for
            // timers.
            let think_ns = if client.jobs_held.is_empty() { 100 * MS_NS } else { 10 * MS_NS };
            client.next_ns = self.now_ns + self.client_rng.around(think_ns);
        }
        let asked_ns = client.asked_ns;
        match result {
            CallResult::Reply(reply) => {
                self.history.note(&request, Some(Ok(&reply)), asked_ns, Some(self.now_ns));
                self.trace
                    .event(self.now_ns, "done", &[number, request.subject()], || request.name().to_owned());
                if request == ClientRequest::Deploy {
                    self.common.is_deployed = true;
                    self.common.deployed_topics.insert(client.topic);
                }
                self.history.answered(&request, &reply, &self.oracle.ledger);
            }
            CallResult::Failed(error) => {
                self.history.note(&request, Some(Err(&error)), asked_ns, Some(self.now_ns));
                let numbers = [number, request.subject(), error.code as i64];
                self.trace.event(self.now_ns, "failed", &numbers, || {
                    format!("{} {}", request.name(), error.message)
                });
                if self.swarm.pace > 0 && error.code != tidemill_dispatch::ErrorCode::NotFound {
                    // After a refusal an immediate retry would only cause further ones.
                    client.next_ns = self.now_ns + self.client_rng.around(50 * MS_NS);
                }
                self.history.failed(&request, &error, &self.oracle.ledger);
            }
            CallResult::End | CallResult::Jobs(_) => {
                self.trace.event(self.now_ns, "end", &[number], || request.name().to_owned());
            }
        }
    }
}
