//! An engine alone, driven as a partition does it: each command is an entry that is committed at once.

use crate::bench::cold_file::ColdFile;
use tidemill_engine::{Blocked, Command, Effect, Effects, Engine, EngineConfig, Processed};
use tidemill_record::frame::{AnswerFrame, FrameKind, PushFrame, StreamOpenFrame, encoded};
use tidemill_record::value::{
    DeploymentResource, DeploymentValue, JobValue, ProcessInstanceCreationValue, Value,
};
use tidemill_record::{
    DeploymentIntent, Document, Intent, JobIntent, ListBuffer, ProcessInstanceCreationIntent, RejectionType,
    SliceOut, ValueType,
};

/// The stream to which jobs are pushed.
const STREAM: i64 = 1;
/// The engine's time, epoch ms. It stands still.
const NOW_MS: i64 = 1_000;

/// An engine and what it needs to process commands.
pub struct LoneEngine {
    /// The engine.
    pub engine: Engine,
    /// The index of the last entry.
    pub entry_index: u64,
    out: Vec<u8>,
    entry_bytes: usize,
    effects: Effects,
    /// Where variables go that are not kept in memory.
    pub cold_file: Option<ColdFile>,
}

/// A process from a start event over `elements`, of which one has the id `wait`, to an end event.
pub fn process_around(id: &str, elements: &str) -> String {
    format!(
        r#"<?xml version="1.0" encoding="UTF-8"?>
<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"
    targetNamespace="http://tidemill/bench">
  <message id="m" name="m"><extensionElements><zeebe:subscription correlationKey="=key"/></extensionElements></message>
  <process id="{id}" isExecutable="true"><startEvent id="start"/>{elements}<endEvent id="end"/>
    <sequenceFlow id="a" sourceRef="start" targetRef="wait"/><sequenceFlow id="b" sourceRef="wait" targetRef="end"/>
  </process>
</definitions>"#
    )
}

/// A task with the id `wait` for workers of this type.
pub fn task(job_type: &str) -> String {
    format!(
        r#"<serviceTask id="wait"><extensionElements><zeebe:taskDefinition type="{job_type}"/></extensionElements>
            </serviceTask>"#
    )
}

/// The encoded command to create an instance of a process with these variables.
pub fn creation(process: &str, variables: &[u8]) -> Vec<u8> {
    encoded(&ProcessInstanceCreationValue {
        bpmn_process_id: process,
        variables: Document(variables),
        ..Default::default()
    })
}

/// The encoded command to complete a job with these variables.
pub fn completion(variables: &[u8]) -> Vec<u8> {
    encoded(&JobValue { variables: Document(variables), ..Default::default() })
}

impl LoneEngine {
    /// An engine with these processes, and a stream for jobs of one type.
    pub fn new(processes: &[(&str, String)], job_type: &str) -> Self {
        let engine = Engine::new(EngineConfig::single());
        let mut alone = Self {
            engine,
            out: vec![0; 4 << 20],
            entry_bytes: 0,
            effects: Effects::default(),
            entry_index: 0,
            cold_file: None,
        };
        for (id, elements) in processes {
            let (name, resource) = (format!("{id}.bpmn"), process_around(id, elements));
            let mut resources = ListBuffer::default();
            resources.push(&DeploymentResource { resource_name: &name, resource: resource.as_bytes() });
            let value = DeploymentValue { resources: resources.as_list(), ..Default::default() };
            alone.process(ValueType::Deployment, DeploymentIntent::Create, -1, &encoded(&value));
        }
        let stream = StreamOpenFrame {
            stream_id: STREAM,
            job_type,
            worker: "w",
            timeout: 60_000,
            ..Default::default()
        };
        assert!(alone.engine.open_stream(&stream), "one stream is not too many");
        alone
    }

    fn process(&mut self, value_type: ValueType, intent: impl Into<Intent>, key: i64, value: &[u8]) -> u32 {
        self.entry_index += 1;
        self.effects.clear();
        let command =
            Command { value_type, intent: intent.into(), key, operation_reference: -1, request_id: 1, value };
        let processed = loop {
            let mut out = SliceOut::new(&mut self.out);
            let effects = &mut self.effects;
            let processed = self.engine.process(self.entry_index, &command, NOW_MS, &mut out, effects);
            self.entry_bytes = out.bytes().len();
            match (&self.cold_file, processed) {
                (Some(file), Processed::Blocked(Blocked::Rows(missing))) => {
                    file.thaw(&mut self.engine, &missing)
                }
                (_, processed) => break processed,
            }
        };
        assert!(processed.record_count() > 0, "every command leaves a record");
        self.engine.release(self.entry_index);
        if let Some(file) = &mut self.cold_file {
            file.shrink(&mut self.engine);
        }
        processed.record_count()
    }

    /// Creates an instance from an encoded command. Gives the number of records.
    pub fn create(&mut self, creation: &[u8]) -> u32 {
        let intent = ProcessInstanceCreationIntent::Create;
        self.process(ValueType::ProcessInstanceCreation, intent, -1, creation)
    }

    /// Lets the next job go to the stream.
    pub fn add_credit(&mut self) {
        self.engine.add_credit(STREAM, 1);
    }

    /// The job that the last command has pushed.
    pub fn pushed_job(&self) -> i64 {
        let job = self.effects.iter().find_map(|effect| match effect {
            Effect::Frame(FrameKind::Push, bytes) => PushFrame::take(bytes).ok().map(|frame| frame.job_key),
            _ => None,
        });
        job.expect("a job is pushed")
    }

    /// Completes a job with an encoded command. Gives the number of records.
    pub fn complete(&mut self, job: i64, completion: &[u8]) -> u32 {
        self.process(ValueType::Job, JobIntent::Complete, job, completion)
    }

    /// Asserts that the last command was accepted.
    pub fn check_answer(&self) {
        for effect in self.effects.iter() {
            if let Effect::Frame(FrameKind::Answer, bytes) = effect {
                let answer = AnswerFrame::take(bytes).expect("an answer of this engine");
                assert_eq!(answer.rejection_type, RejectionType::NullVal, "{}", answer.message);
            }
        }
    }

    /// The records of the last entry.
    pub fn entry(&self) -> &[u8] {
        &self.out[..self.entry_bytes]
    }
}
