//! CPU load during the measurement: threads that compute on all cores, as clients, gateways and other shards do.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tidemill_core::platform::allowed_cpus;
use tidemill_core::shard::pin_current_thread;

/// Threads that compute until this is dropped or the time is over.
pub(super) struct CpuLoad {
    is_over: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl CpuLoad {
    /// Starts one thread for each core that this process may use, but no more than its CPU quota allows. More threads
    /// would exhaust the quota and suspend the measurement as well.
    pub(super) fn start(time_max: Duration) -> Self {
        let until = Instant::now() + time_max;
        let count_max = std::thread::available_parallelism().map_or(1, usize::from);
        let is_over = Arc::new(AtomicBool::new(false));
        let compute_on = |cpu: usize| {
            let is_over = Arc::clone(&is_over);
            let compute = move || {
                // Without pinning, the threads are distributed less evenly.
                let _ = pin_current_thread(cpu);
                let mut sum = 0u64;
                while !is_over.load(Ordering::Relaxed) && Instant::now() < until {
                    // Not `spin_loop`: a hypervisor may deschedule a core that only spins.
                    (0..1000).for_each(|number| sum = std::hint::black_box(sum.wrapping_add(number)));
                }
            };
            std::thread::Builder::new().name("tm-cpu_load".to_owned()).spawn(compute).ok()
        };
        let threads: Vec<_> =
            allowed_cpus().unwrap_or_default().into_iter().take(count_max).filter_map(compute_on).collect();
        Self { is_over, threads }
    }
}

impl Drop for CpuLoad {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            // The thread cannot panic.
            let _ = thread.join();
        }
    }
}
