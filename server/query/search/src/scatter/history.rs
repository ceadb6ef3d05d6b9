//! Searches the histories of all brokers.
//!
//! Each partition is searched on its leader, whose history has everything that clients have seen acknowledged. If the
//! leader does not respond, another replica is used, and the response marks the partition as incomplete.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Mutex};
use std::thread::Builder;

use tidemill_core::background::locked;
use tidemill_core::ids::{BrokerId, Key, PartitionId};
use tidemill_core::limits::BATCH_BYTES_MAX;

use super::PeerClient;
use super::messages::{HistoryRequest, HistoryResponse, LookupRequest, numbers, partition_ids, peer_error};
use crate::limits::{SEARCH_COUNT_MAX, SEARCH_PAGE_BYTES_MAX, SEARCH_TIME_MAX};
use crate::part::first_beyond;
use crate::{
    Completeness, Coverage, Found, Lookup, Page, Part, Query, Request, Response, Scope, Search, SearchError,
    Searcher, Start, Statistic,
};

/// Each thread of a search reads at least this many partitions.
const PARTITIONS_PER_THREAD_MIN: usize = 2;

/// The history of this broker. Searches wait for it to catch up with the log, so that clients can read their own writes.
pub trait LocalHistory: Send + Sync + 'static {
    /// The partitions that it has.
    fn partitions(&self) -> Vec<PartitionId>;

    /// The partitions whose history is being copied. Searches prefer another replica for them.
    fn copying(&self) -> Vec<PartitionId>;

    /// See [`Searcher::is_exported`].
    fn is_exported(&self, _partition: PartitionId) -> bool {
        false
    }

    /// Returns the partial result for the scope, the partitions that lag or have a gap, and their completeness.
    ///
    /// # Errors
    /// The search timed out, or the store failed.
    fn part(
        &self,
        query: &Query,
        statistic: Option<&Statistic>,
        scope: &Scope,
    ) -> Result<(Part, Vec<PartitionId>, Completeness), SearchError>;

    /// Serves a lookup from the scope's partitions.
    ///
    /// # Errors
    /// As for [`Self::part`], or there is no such key.
    fn lookup(&self, lookup: &Lookup, scope: &Scope) -> Result<Response, SearchError>;
}

/// Searches the histories of all brokers.
pub struct HistorySearch<H> {
    local: H,
    peers: Arc<PeerClient>,
    /// The number of additional threads that searches may still start.
    spare_threads: Mutex<usize>,
}

/// Chooses the broker for each partition during one search.
struct Replicas<'a> {
    peers: &'a PeerClient,
    leaders: BTreeMap<PartitionId, (BrokerId, u64)>,
    local: Vec<PartitionId>,
    failed: Vec<(PartitionId, BrokerId)>,
}

impl Replicas<'_> {
    fn leader(&self, partition: PartitionId) -> Option<BrokerId> {
        self.leaders.get(&partition).map(|(leader, _)| *leader)
    }

    /// The leader, else this broker, else any other replica.
    fn choose(&self, partition: PartitionId) -> Option<BrokerId> {
        let own = self.peers.view.broker_id();
        let members = self.peers.view.map().members(partition);
        self.leader(partition).into_iter().chain([own]).chain(members).find(|broker| {
            let is_available = if *broker == own {
                self.local.contains(&partition)
            } else {
                self.peers.is_available(*broker)
            };
            is_available && !self.failed.contains(&(partition, *broker))
        })
    }

    /// The partitions that `broker` does not lead. Its replicas may be missing the latest writes.
    fn not_led_by(&self, broker: BrokerId, partitions: &[PartitionId]) -> Vec<PartitionId> {
        partitions.iter().copied().filter(|partition| self.leader(*partition) != Some(broker)).collect()
    }
}

impl<H: LocalHistory> HistorySearch<H> {
    /// Also starts to serve the requests of peers. `thread_count` is the number of searches that the host can run at once.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn start(local: H, peers: Arc<PeerClient>, thread_count: usize) -> std::io::Result<Arc<Self>> {
        let search = Arc::new(Self { local, peers, spare_threads: Mutex::new(thread_count - 1) });
        if let Some(rpc) = &search.peers.rpc {
            let (searches, lookups) = (search.clone(), search.clone());
            rpc.serve(thread_count.max(2), move |request| searches.serve_peer(request))?;
            rpc.serve(thread_count.max(2), move |LookupRequest(request)| lookups.serve_peer(request))?;
        }
        Ok(search)
    }

    fn replicas(&self) -> Replicas<'_> {
        let (mut local, copying) = (self.local.partitions(), self.local.copying());
        local.retain(|partition| {
            !copying.contains(partition) || self.peers.view.map().members(*partition).len() == 1
        });
        Replicas { peers: &self.peers, leaders: self.peers.view.live_leaders(), local, failed: Vec::new() }
    }

    fn serve_peer(&self, request: HistoryRequest) -> Option<HistoryResponse> {
        let ((request, mut scope), replicas) = (request.parse(), self.replicas());
        scope.partitions.retain(|partition| replicas.local.contains(partition));
        scope.partitions.first()?;
        let response = request.and_then(|request| match &request.search {
            Search::One(_) => Ok(HistoryResponse::of_result(self.lookup_for_peer(&request, &scope))),
            Search::All(query, statistic) => {
                let (mut part, mut incomplete, completeness) =
                    self.local.part(query, statistic.as_ref(), &scope)?;
                part.truncate_for_peer();
                // The requester may not know yet that the leader has changed.
                incomplete.extend(self.replicas().not_led_by(self.peers.view.broker_id(), &scope.partitions));
                let (searched, incomplete) = (numbers(&scope.partitions), numbers(&incomplete));
                Ok(HistoryResponse::Qualified(searched, part, incomplete, completeness))
            }
        });
        Some(response.unwrap_or_else(|error| HistoryResponse::of_result(Err(error))))
    }

    /// Ends a page early if it would not fit into a frame, in which its JSON is escaped once more.
    fn lookup_for_peer(&self, request: &Request, scope: &Scope) -> Result<Response, SearchError> {
        let Search::One(lookup) = &request.search else { unreachable!("it is a lookup") };
        let response = self.local.lookup(lookup, scope)?;
        let (Response::Page(page), Some(query)) = (&response, lookup.page_query()) else {
            return Ok(response);
        };
        let escaped_len =
            |json: &str| json.len() + json.bytes().filter(|it| matches!(it, b'"' | b'\\')).count();
        if page.items.len() < 2
            || page.items.iter().map(|it| escaped_len(it.get())).sum::<usize>() <= BATCH_BYTES_MAX
        {
            return Ok(response);
        }
        if query.page.offset() > 0 {
            return Err(SearchError::page_too_large(BATCH_BYTES_MAX));
        }
        let shorter = request.with_limit(page.items.len() / 2)?;
        drop(response);
        let mut response = self.lookup_for_peer(&shorter, scope)?;
        if let Response::Page(page) = &mut response {
            page.page.is_truncated = true;
        }
        Ok(response)
    }

    pub(super) fn lookup(
        &self,
        request: &Request,
        lookup: &Lookup,
        scope: &Scope,
    ) -> Result<Response, SearchError> {
        let (mut replicas, deadline_ns) = (self.replicas(), self.peers.deadline_ns());
        let partition = request.key.and_then(|key| Key::from_raw(key).partition());
        // Without the catalog, the key may belong to a topic that this broker has not heard of.
        let may_be_new = |it: &PartitionId| {
            it.get() > self.peers.view.map().last_partition()
                && replicas.leader(PartitionId::CATALOG).is_none()
        };
        let partition = partition.filter(|it| {
            scope.partitions.contains(it) && self.peers.view.map().contains(*it) || may_be_new(it)
        });
        while let Some((partition, broker)) = partition.and_then(|it| Some((it, replicas.choose(it)?))) {
            // Only the leader has everything that was acknowledged.
            let qualify = |result: Result<Response, SearchError>| match result {
                _ if replicas.leader(partition) == Some(broker) => result,
                Ok(Response::Page(mut page)) => {
                    page.page.coverage.incomplete_partitions = vec![partition];
                    Ok(Response::Page(page))
                }
                _ if is_unknown(lookup, &result) => Err(SearchError::Unavailable(format!(
                    "The leader of partition {partition} is not reachable, and a replica does not have this key"
                ))),
                _ => result,
            };
            let scope = Scope { partitions: vec![partition], ..scope.clone() }.split_by_groups().remove(0);
            if broker == self.peers.view.broker_id() {
                return qualify(self.local.lookup(lookup, &scope));
            }
            let message = HistoryRequest::new(request, &[partition], scope.visibility.as_ref());
            let response = if request.is_by_key() {
                self.peers.send(broker, &LookupRequest(message), deadline_ns)()
            } else {
                self.peers.send(broker, &message, deadline_ns)()
            };
            match response {
                Some(response) => return qualify(response.into_result(lookup)),
                None => replicas.failed.push((partition, broker)),
            }
        }
        // Every partition has the deployed resources.
        replicas.local.retain(|partition| scope.partitions.contains(partition));
        match (self.local.lookup(lookup, &Scope { partitions: replicas.local, ..scope.clone() }), partition) {
            (result, Some(partition)) if is_unknown(lookup, &result) => Err(SearchError::Unavailable(
                format!("No broker with the history of partition {partition} is reachable"),
            )),
            (result, _) => result,
        }
    }

    /// Divides partitions among this thread and the spare ones.
    fn in_parallel<T: Send>(
        &self,
        partitions: &[PartitionId],
        search: impl Fn(&[PartitionId]) -> T + Sync,
    ) -> Vec<T> {
        let mut spare = locked(&self.spare_threads);
        let extra_count = (partitions.len() / PARTITIONS_PER_THREAD_MIN).saturating_sub(1).min(*spare);
        *spare -= extra_count;
        drop(spare);
        let (mut groups, search) = (partitions.chunks(partitions.len().div_ceil(extra_count + 1)), &search);
        let results = catch_unwind(AssertUnwindSafe(|| {
            std::thread::scope(|scope| {
                let own = groups.next();
                let start =
                    |group| Builder::new().spawn_scoped(scope, move || search(group)).map_err(|_| group);
                let others: Vec<_> = groups.map(start).collect();
                let others = others.into_iter().map(|it| {
                    it.map_or_else(search, |thread| {
                        thread.join().unwrap_or_else(|panic| resume_unwind(panic))
                    })
                });
                own.map(search).into_iter().chain(others).collect()
            })
        }));
        *locked(&self.spare_threads) += extra_count;
        results.unwrap_or_else(|panic| resume_unwind(panic))
    }

    /// Collects the parts of all partitions.
    fn gather(
        &self,
        request: &Request,
        query: &Query,
        statistic: Option<&Statistic>,
        scope: &Scope,
    ) -> Result<(Vec<Part>, Coverage), SearchError> {
        let mut results = scope
            .split_by_groups()
            .into_iter()
            .map(|it| self.gather_in_rounds(request, query, statistic, &it));
        let (mut parts, mut coverage) = results.next().expect("there is at least one scope")?;
        for result in results {
            let (more, also) = result?;
            parts.extend(more);
            coverage.include(also);
        }
        Ok((parts, coverage))
    }

    /// A partition whose broker fails moves to its next replica in the next round.
    fn gather_in_rounds(
        &self,
        request: &Request,
        query: &Query,
        statistic: Option<&Statistic>,
        scope: &Scope,
    ) -> Result<(Vec<Part>, Coverage), SearchError> {
        let mut history = Completeness::default();
        let (mut replicas, deadline_ns, own) =
            (self.replicas(), self.peers.deadline_ns(), self.peers.view.broker_id());
        let (mut parts, mut missing, mut incomplete) = (Vec::new(), scope.partitions.clone(), Vec::new());
        loop {
            let mut round: BTreeMap<BrokerId, Vec<PartitionId>> = BTreeMap::new();
            for (partition, broker) in missing.iter().filter_map(|it| Some((*it, replicas.choose(*it)?))) {
                round.entry(broker).or_default().push(partition);
            }
            if round.is_empty() {
                break;
            }
            // Peers search while this broker does.
            let send = |(broker, partitions): (&BrokerId, &Vec<PartitionId>)| {
                let request = HistoryRequest::new(request, partitions, scope.visibility.as_ref());
                (*broker, self.peers.send(*broker, &request, deadline_ns))
            };
            let calls: Vec<_> = round.iter().filter(|(broker, _)| **broker != own).map(send).collect();
            let mut results = Vec::new();
            if let Some(partitions) = round.get(&own) {
                let search = |partitions: &[PartitionId]| {
                    let scope = Scope { partitions: partitions.to_vec(), ..scope.clone() };
                    self.local.part(query, statistic, &scope).map(|result| (scope.partitions, result))
                };
                for result in self.in_parallel(partitions, search) {
                    let (searched, (part, lagging, completeness)) = result?;
                    history = history.and(completeness);
                    results.push((own, searched, part, lagging));
                }
            }
            for (broker, wait) in calls {
                match wait() {
                    Some(HistoryResponse::Qualified(searched, part, lagging, completeness)) => {
                        history = history.and(completeness);
                        results.push((broker, partition_ids(searched), part, partition_ids(lagging)));
                    }
                    Some(HistoryResponse::Problem(status, title, detail)) => {
                        return Err(peer_error(status, &title, detail));
                    }
                    _ => {}
                }
                replicas.failed.extend(round[&broker].iter().map(|partition| (*partition, broker)));
            }
            for (broker, searched, part, lagging) in results {
                parts.push(part);
                incomplete.extend(lagging.into_iter().chain(replicas.not_led_by(broker, &searched)));
                missing.retain(|partition| !searched.contains(partition));
            }
        }
        incomplete.sort_unstable();
        incomplete.dedup();
        let coverage = Coverage {
            missing_partitions: missing,
            incomplete_partitions: incomplete,
            history: Some(history),
            ..Coverage::default()
        };
        Ok((parts, coverage))
    }

    /// Corrects the total of deployed resources. Parts can share some topics and differ in others, so neither the sum
    /// nor the maximum of their totals is right. One partition of each topic is counted instead.
    fn count_in_topics(
        &self,
        request: &Request,
        scope: &Scope,
        coverage: &Coverage,
        found: &mut Found,
    ) -> Result<(), SearchError> {
        let is_searched =
            |it: &PartitionId| scope.partitions.contains(it) && !coverage.missing_partitions.contains(it);
        let topics = self.peers.view.topic_directory().topics();
        let partitions =
            Vec::from_iter(topics.iter().filter_map(|topic| topic.partitions().find(is_searched)));
        if partitions.len() > 1 {
            let request = request.with_limit(1)?;
            let Search::All(query, None) = &request.search else { unreachable!("it is a list search") };
            let (parts, _) = self.gather(&request, query, None, &Scope { partitions, ..scope.clone() })?;
            found.total = found.total.max(found_in(parts).iter().map(|it| it.total).sum());
            found.has_more |= found.total > SEARCH_COUNT_MAX;
        }
        Ok(())
    }

    /// Gathers a page. While parts end early because of their size, it continues after the last item that is certain.
    pub(super) fn list(&self, request: &Request, query: &Query, scope: &Scope) -> Result<Page, SearchError> {
        let gather = |request: &Request| {
            let Search::All(query, None) = &request.search else { unreachable!("it is a list search") };
            let (parts, coverage) = self.gather(request, query, None, scope)?;
            let parts = found_in(parts);
            let has_unseen = parts.len() > 1 && parts.iter().any(|it| it.total > it.items.len() as u64);
            let mut found = Found::merge(query, parts);
            if query.entity.is_deployed && has_unseen {
                self.count_in_topics(request, scope, &coverage, &mut found)?;
            }
            found.is_truncated |= found.items.len() == query.page.offset() + query.page.limit;
            Ok::<_, SearchError>((found, coverage))
        };
        let ((mut found, mut coverage), mut offset) = (gather(request)?, query.page.offset());
        // The first round may have waited for the history or for a peer.
        let deadline_ns = self.peers.clock.monotonic_ns() + SEARCH_TIME_MAX.as_nanos() as u64;
        while let Some(last) =
            found.items.last().filter(|_| found.is_truncated).map(|item| item.sort_key.clone())
        {
            offset -= found.items.drain(..offset.min(found.items.len())).count();
            let missing = (offset + query.page.limit).saturating_sub(found.items.len());
            if missing == 0 || first_beyond(&found.items, SEARCH_PAGE_BYTES_MAX).is_some() {
                break;
            }
            if self.peers.clock.monotonic_ns() > deadline_ns {
                return Err(SearchError::TimedOut);
            }
            let (next, also) =
                gather(&request.continued(matches!(query.page.start, Start::Before(_)), &last, missing)?)?;
            found.items.extend(next.items);
            found.is_truncated = next.is_truncated;
            coverage.include(also);
        }
        let mut page = Page::of(query, found, offset)?;
        page.page.coverage = coverage;
        Ok(page)
    }
}

impl<H: LocalHistory> Searcher for HistorySearch<H> {
    fn is_exported(&self, partition: PartitionId) -> bool {
        self.local.is_exported(partition)
    }

    fn search(&self, request: &Request, scope: &Scope) -> Result<Response, SearchError> {
        match &request.search {
            Search::All(query, None) if query.entity.name == crate::entity::PROCESS_DEFINITIONS.name => {
                self.list_definitions(request, query, scope).map(Response::Page)
            }
            Search::All(query, None) => self.list(request, query, scope).map(Response::Page),
            Search::All(query, statistic) => {
                let (parts, coverage) = self.gather(request, query, statistic.as_ref(), scope)?;
                Response::merge(query, statistic.as_ref(), parts, coverage)
            }
            Search::One(lookup) => {
                let result = self.lookup(request, lookup, scope);
                let has_declared_type =
                    |it: &Response| matches!(it, Response::Page(_)) == lookup.page_query().is_some();
                assert!(result.iter().all(has_declared_type), "a peer's result would have another type");
                self.lookup_draining(request, lookup, &result, scope).map_or(result, Ok)
            }
        }
    }
}

fn found_in(parts: Vec<Part>) -> Vec<Found> {
    parts
        .into_iter()
        .filter_map(|part| if let Part::Found(found) = part { Some(found) } else { None })
        .collect()
}

/// Whether the result is that for a key which does not exist. Two lookups return an empty list then.
fn is_unknown(lookup: &Lookup, result: &Result<Response, SearchError>) -> bool {
    match (lookup, result) {
        (Lookup::SequenceFlows(_) | Lookup::ElementCounts(_), Ok(Response::Json(json))) => {
            json.get().contains(r#""items":[]"#)
        }
        _ => matches!(result, Err(SearchError::NotFound(_))),
    }
}
