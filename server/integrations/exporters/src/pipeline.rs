//! Writes batches on a separate thread, so that an exporter can encode the next batch in the meantime.

use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::{self, JoinHandle};

use tidemill_core::ErrorContext;
use tidemill_sinks::Failure;

/// Writes one batch at a time, in order. After an error it must be dropped.
pub struct Pipeline<B> {
    /// `None` only while it is dropped.
    thread: Option<(SyncSender<B>, JoinHandle<()>)>,
    results: Receiver<Result<B, Failure>>,
    is_writing: bool,
}

impl<B: Default + Send + 'static> Pipeline<B> {
    /// Starts a thread that calls `write` for each batch.
    pub fn start(mut write: impl FnMut(&B) -> Result<(), Failure> + Send + 'static) -> Result<Self, Failure> {
        let ((batches, submitted), (done, results)) = (sync_channel(1), sync_channel(1));
        let run = move || {
            for batch in submitted {
                // This fails only if the exporter has been dropped.
                let _ = done.send(write(&batch).map(|()| batch));
            }
        };
        let thread = thread::Builder::new().name("sink-writer".to_owned()).spawn(run);
        let thread = thread.context("cannot start a thread")?;
        Ok(Self { thread: Some((batches, thread)), results, is_writing: false })
    }

    /// Waits for the previous batch, and then starts to write this one. Returns the previous batch for reuse.
    pub fn submit(&mut self, batch: B) -> Result<B, Failure> {
        let previous = self.wait()?;
        let (batches, _) = self.thread.as_ref().expect("the pipeline has not been dropped");
        batches.send(batch).map_err(|_| panicked())?;
        self.is_writing = true;
        Ok(previous)
    }

    /// Waits until the last batch has been written, and returns it. Returns an empty batch if none was being written.
    pub fn wait(&mut self) -> Result<B, Failure> {
        if !std::mem::take(&mut self.is_writing) {
            return Ok(B::default());
        }
        self.results.recv().map_err(|_| panicked())?
    }
}

fn panicked() -> Failure {
    Failure::from("the sink's writer thread has panicked")
}

impl<B> Drop for Pipeline<B> {
    /// Waits for the current write, so that it cannot arrive after the writes of the next exporter.
    fn drop(&mut self) {
        if let Some((batches, thread)) = self.thread.take() {
            drop(batches);
            // The panic hook has already reported a panic.
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    #[test]
    fn a_failed_batch_is_reported_before_the_next_one_is_written() {
        let (written, log) = channel();
        let mut pipeline = Pipeline::start(move |batch: &u32| {
            written.send(*batch).unwrap();
            if *batch == 2 { Err(Failure::from("refused")) } else { Ok(()) }
        })
        .unwrap();
        assert_eq!(pipeline.submit(1).unwrap(), 0);
        assert_eq!(pipeline.submit(2).unwrap(), 1);
        assert_eq!(pipeline.submit(3).unwrap_err().to_string(), "refused");
        drop(pipeline);
        assert_eq!(Vec::from_iter(log), [1, 2]);
    }

    #[test]
    fn submitting_does_not_wait_for_the_write_but_dropping_does() {
        let ((release, released), (written, log)) = (channel(), channel());
        let mut pipeline = Pipeline::start(move |batch: &u32| {
            released.recv().unwrap();
            written.send(*batch).map_err(Failure::of)
        })
        .unwrap();
        pipeline.submit(7).unwrap();
        assert!(log.try_recv().is_err());
        release.send(()).unwrap();
        drop(pipeline);
        assert_eq!(log.try_recv(), Ok(7));
    }

    #[test]
    fn a_panic_of_the_writer_is_a_failure() {
        let mut pipeline = Pipeline::start(|_: &u32| panic!("a bug in a writer")).unwrap();
        pipeline.submit(1).unwrap();
        assert_eq!(pipeline.wait().unwrap_err().to_string(), panicked().to_string());
    }
}
