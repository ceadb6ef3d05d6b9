//! `/cluster/failover` and `/cluster/failback`.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidemill_api::cluster::{ClusterChange, FailbackRequest, FailoverPlan, FailoverProgress};
use tidemill_core::background::locked;
use tidemill_dispatch::auth::declare::*;
use tidemill_rest::{AdminRequest, HttpResponse, Routes};
use tidemill_shard::{ClusterRequest, FailoverHandle, FailoverPhase, FailoverRequest, FailoverStatus};

use super::ClusterRoutes;
use super::cluster::respond;
use super::routes::{add_change, bind};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The checks of a failover normally take 150 polls.
const POLL_COUNT_MAX: u32 = 1000;

/// The last failover that was started on this broker, except for dry runs.
type LastFailover = Mutex<Option<FailoverHandle>>;

fn progress(handle: &FailoverHandle) -> FailoverProgress {
    let FailoverStatus { request, phase, partitions, pending, reason } = handle.status();
    let FailoverRequest { lost_zone, skip_unsafe, dry_run } = request;
    FailoverProgress { lost_zone, skip_unsafe, dry_run, phase, partitions, pending, reason }
}

impl ClusterRoutes {
    /// Starts a failover, and responds with its plan once it has passed the checks.
    fn fail_over(&self, request: FailoverRequest, last: &LastFailover) -> Result<FailoverPlan, String> {
        let change =
            self.commit_planned(true, |placement| self.view().plan_failover(placement, &request.lost_zone))?;
        let (dry_run, handle) = (request.dry_run, FailoverHandle::new(request));
        self.send_request(ClusterRequest::Failover(handle.clone()))?;
        if !dry_run {
            *locked(last) = Some(handle.clone());
        }
        for _ in (0..POLL_COUNT_MAX).take_while(|_| handle.phase() == FailoverPhase::Checking) {
            std::thread::sleep(POLL_INTERVAL);
        }
        let status = progress(&handle);
        match status.phase {
            FailoverPhase::Checking => Err("the checks are still running; repeat the command".to_owned()),
            FailoverPhase::Failed => Err(status.reason.unwrap_or_default()),
            _ => Ok(FailoverPlan {
                progress: status,
                brokers: change.after.brokers().to_vec(),
                moves: self.moves_left(&change.after),
                warnings: self.view().change_warnings(&change.before, &change.after),
            }),
        }
    }

    fn fail_back(&self, FailbackRequest { zone, dry_run }: FailbackRequest) -> Result<ClusterChange, String> {
        let change = self.commit_planned(dry_run, |placement| self.view().plan_failback(placement, &zone))?;
        Ok(self.describe_change(&change, dry_run))
    }

    pub(super) fn declare_failover(self: &Arc<Self>, routes: &mut Routes) {
        let last = Arc::new(LastFailover::default());
        let (cluster, started) = (self.clone(), last.clone());
        let fail_over = move |request: &AdminRequest| respond(cluster.fail_over(request.json()?, &started));
        add_change(routes, "POST /cluster/failover", Update, fail_over, "Continue without a lost zone")
            .accepts::<FailoverRequest>();
        routes.add_blocking(
            "GET /cluster/failover",
            Full(SystemRead),
            move |_| match &*locked(&last) {
                Some(handle) => Ok(progress(handle)),
                None => Err(HttpResponse::error(404, "no failover was requested since this broker started")),
            },
            "Show the progress of the last failover on this broker",
        );
        let fail_back = bind(self, |cluster, request| respond(cluster.fail_back(request.json()?)));
        add_change(routes, "POST /cluster/failback", Update, fail_back, "Restore a zone after a failover")
            .accepts::<FailbackRequest>();
    }
}
