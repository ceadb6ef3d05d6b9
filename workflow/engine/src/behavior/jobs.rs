//! Creation and cancellation of the jobs of element instances.

use tidemill_model::input_branches;
use tidemill_record::message_pack::{put_map_header, put_text};
use tidemill_record::value::JobValue;
use tidemill_record::{Document, ErrorType, JobIntent, ValueType};

use super::{incidents, linked_resources, push};
use crate::applier;
use crate::context::Context;
use crate::definition::{JobOptions, JobProgram};
use crate::expression::{self, Property};
use crate::failure::Failure;
use crate::instance::Instance;
use crate::job_limits::{holders, keys};

/// The evaluated properties of a job.
#[derive(Debug)]
pub struct JobProperties {
    /// The job type; `None` if it is static.
    job_type: Option<String>,
    retries: i32,
    priority: i32,
    /// The value of the header for linked resources.
    links: Option<String>,
}

/// Evaluates the type, the retries and the priority of a job, and resolves its linked resources.
pub fn evaluate(
    context: &mut Context<'_, '_, '_>,
    program: &JobProgram,
    scope_key: i64,
) -> Result<JobProperties, Failure> {
    let job_type = match program.job_type.static_text() {
        Some(_) => None,
        None => Some(evaluate_type(context, &program.job_type, scope_key)?),
    };
    let retries = match program.static_retries {
        Some(retries) => retries,
        None => expression::retries(context, &program.retries, scope_key)?,
    };
    let (priority, links) = match &program.options {
        None => (0, None),
        Some(options) => evaluate_options(context, options, scope_key)?,
    };
    Ok(JobProperties { job_type, retries, priority, links })
}

fn evaluate_options(
    context: &mut Context<'_, '_, '_>,
    options: &JobOptions,
    scope_key: i64,
) -> Result<(i32, Option<String>), Failure> {
    let priority = match &options.priority {
        Some(priority) => expression::job_priority(context, priority, scope_key)?,
        None => options.static_priority,
    };
    let links = (!options.links.is_empty())
        .then(|| linked_resources::resolve(context.state, &options.links, scope_key));
    Ok((priority, links.transpose()?))
}

fn evaluate_type(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    scope_key: i64,
) -> Result<String, Failure> {
    let job_type = expression::string(context, property, scope_key)?;
    if !job_type.is_empty() {
        return Ok(job_type);
    }
    let message = format!(
        "Expected result of the expression '{}' to be a not-empty string, but was an empty string.",
        property.source()
    );
    Err(Failure::new(ErrorType::ExtractValueError, message))
}

/// Sets a header.
#[cold]
fn with_header(headers: Document<'_>, header: &str, text: &str) -> Vec<u8> {
    let others = || headers.entries().filter(|(name, _)| *name != header);
    let mut out = Vec::new();
    put_map_header(&mut out, others().count() + 1);
    for (name, value) in others() {
        put_text(&mut out, name);
        out.extend_from_slice(value);
    }
    put_text(&mut out, header);
    put_text(&mut out, text);
    out
}

/// Writes JOB CREATED and pushes the job to a stream if possible. `job` contains the job kind and the headers.
pub fn create(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    program: &JobProgram,
    properties: &JobProperties,
    job: JobValue<'_>,
) {
    let static_type = program.job_type.static_text();
    let job_type = properties.job_type.as_deref().or(static_type).expect("a type is static or evaluated");
    let with_links = |links| instance.element.task_headers.with(&[(linked_resources::HEADER, links)]);
    let mut headers = properties.links.as_ref().map(with_links);
    if let Some((_, branches)) = context.input_branches.take_if(|(key, _)| *key == instance.key) {
        let current = headers.as_deref().map_or(job.custom_headers, Document);
        headers = Some(with_header(current, input_branches::HEADER, &branches));
    }
    if job_type == input_branches::REST_JOB_TYPE {
        let (current, nonce) =
            (headers.as_deref().map_or(job.custom_headers, Document), context.config.nonce);
        headers = Some(with_header(current, input_branches::NONCE_HEADER, &format!("{nonce:016x}")));
    }
    let mut value = JobValue {
        job_type,
        priority: properties.priority,
        custom_headers: headers.as_deref().map_or(job.custom_headers, Document),
        retries: properties.retries,
        bpmn_process_id: &instance.definition.process.id,
        process_definition_version: instance.definition.version,
        process_definition_key: instance.definition.key,
        process_instance_key: instance.process_instance_key,
        element_id: &instance.element.id,
        element_instance_key: instance.key,
        ..job
    };
    keys::prepare(context, &mut value);
    let key = context.next_key();
    let written = context.log.event(key, ValueType::Job, JobIntent::Created, &value);
    if context.can_apply() {
        applier::add_job(context.state, key, &value, context.log.value(written));
    }
    push::publish(context, key, &value);
}

/// Cancels the job of an element instance that ends, if it has one.
pub fn cancel_of(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    let row = context.state.element(instance.key).expect("an ending instance exists");
    if row.job_key < 0 {
        return;
    }
    holders::linger(context, row.job_key);
    let Some(job) = context.state.job(row.job_key) else { return };
    let written = context.log.event(row.job_key, ValueType::Job, JobIntent::Canceled, &job.job);
    context.apply(written);
    incidents::resolve_of_job(context, row.job_key);
}
