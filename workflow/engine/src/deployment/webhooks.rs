//! Validates the webhooks of a deployment. The first partition of a topic processes all of its deployments, so two
//! concurrent deployments cannot both claim an address.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use tidemill_feel::budget;
use tidemill_model::limits::DEPLOYMENT_WARNINGS_MAX;
use tidemill_model::render;
use tidemill_model::webhook::{self, Declaration, Trigger};

use super::read::{Content, DeploymentError, ReadResource, warning_line};
use crate::context::Context;

/// The process that claims an address, and the element that does so.
struct Claim<'r> {
    resource_name: &'r str,
    process_id: Arc<str>,
    declaration: Declaration,
    is_open: bool,
}

/// The rule for an open webhook that publishes the message of a protected one.
const SHARED_MESSAGE: &str = "shared-message";

type Claims<'r> = BTreeMap<Arc<str>, Claim<'r>>;
/// The webhooks that publish each message.
type Publishers<'r> = BTreeMap<Arc<str>, Vec<Claim<'r>>>;

/// Checks the properties of all webhooks, and that no other process uses their addresses. Returns the warnings, and
/// adds to the faults of the resources.
pub fn check(
    context: &mut Context<'_, '_, '_>,
    resources: &[ReadResource<'_>],
    faults: &mut Vec<(String, String)>,
) -> Result<Vec<String>, DeploymentError> {
    let (mut deployed, mut publishers) = (HashSet::new(), Publishers::new());
    let checked = budget::limited(|| collect_claims(resources, &mut deployed, &mut publishers))
        .unwrap_or_else(|limit| {
            Err(format!("The webhooks are too complex to validate in one deployment: {limit}"))
        })
        .and_then(|claims| check_addresses(context, &claims, &deployed))
        .map(|()| shared_messages(context, &publishers, &deployed, faults));
    checked.map_err(|problem| DeploymentError::of(&problem))
}

/// Returns the addresses that the deployment claims, and adds the ids of all of its processes to `deployed`.
fn collect_claims<'r>(
    resources: &[ReadResource<'r>],
    deployed: &mut HashSet<Arc<str>>,
    publishers: &mut Publishers<'r>,
) -> Result<Claims<'r>, String> {
    let mut claims = Claims::new();
    for (resource, _, content) in resources {
        let Content::Processes(processes) = content else { continue };
        let (resource_name, mut violations) = (resource.resource_name, Vec::new());
        for process in processes.iter().map(|compiled| &*compiled.process) {
            deployed.insert(process.id.clone());
            let declarations = webhook::declarations(process);
            violations.extend(webhook::violations(&declarations));
            for declaration in declarations.into_iter().filter(|it| !it.context.is_empty()) {
                let is_open = declaration.is_open();
                if let Some(name) = declaration.message_name.clone() {
                    let claim = Claim {
                        is_open,
                        resource_name,
                        process_id: process.id.clone(),
                        declaration: declaration.clone(),
                    };
                    publishers.entry(name).or_default().push(claim);
                }
                match claims.get(&declaration.context) {
                    Some(other) if other.process_id != process.id => {
                        violations.push(declaration.violation(format!(
                            "The webhook address '{}' is also used by process '{}' in this deployment",
                            declaration.context, other.process_id
                        )))
                    }
                    Some(_) => {}
                    None => {
                        let process_id = process.id.clone();
                        claims.insert(
                            declaration.context.clone(),
                            Claim { resource_name, process_id, declaration, is_open },
                        );
                    }
                }
            }
        }
        if !violations.is_empty() {
            return Err(render(resource_name, &violations));
        }
    }
    Ok(claims)
}

/// Checks the claims against the deployed processes. The latest version of a process holds all of its addresses. An
/// older version holds those of its catching elements while it may have instances.
fn check_addresses(
    context: &mut Context<'_, '_, '_>,
    claims: &Claims<'_>,
    deployed: &HashSet<Arc<str>>,
) -> Result<(), String> {
    if claims.is_empty() {
        return Ok(());
    }
    let (state, mut unlimited) = (&*context.state, usize::MAX);
    let mut index = context.definitions.webhooks.borrow_mut();
    for candidate in index.candidates(state, &mut unlimited).expect("the work is not limited") {
        if candidate.declarations().is_some_and(|all| !all.iter().any(|it| claims.contains_key(&it.context)))
        {
            continue;
        }
        let stays_latest = candidate.is_latest(state) && !deployed.contains(&*candidate.process_id);
        // This partition does not know the instances of the others.
        let may_have_instances =
            context.config.partition_count > 1 || state.has_grown() || state.running.contains(&candidate.key);
        if !(stays_latest || may_have_instances) {
            continue;
        }
        let process_id = candidate.process_id.clone();
        let is_foreign = |claim: &&Claim<'_>| *claim.process_id != *process_id;
        candidate.parse(
            state,
            context.definitions,
            claims.values().filter(is_foreign).map(|claim| &*claim.declaration.context),
        );
        let held = candidate.declarations().unwrap_or_default().iter();
        for declaration in held.filter(|it| stays_latest || it.trigger == Trigger::Catch) {
            if let Some(claim) = claims.get(&declaration.context).filter(is_foreign) {
                let violation = claim.declaration.violation(format!(
                    "The webhook address '{}' is already used by element '{}' in version {} of process '{process_id}'. \
                     Choose another address, or delete that version (key {})",
                    declaration.context, declaration.element_id, candidate.version, candidate.key
                ));
                return Err(render(claim.resource_name, &[violation]));
            }
        }
    }
    Ok(())
}

/// Warns of each message that webhooks with different addresses publish. A copied element keeps the name that its template
/// has generated, and a request to either address then reaches both elements. That is a fault if only one of them is protected.
fn shared_messages(
    context: &Context<'_, '_, '_>,
    publishers: &Publishers<'_>,
    deployed: &HashSet<Arc<str>>,
    faults: &mut Vec<(String, String)>,
) -> Vec<String> {
    let mut warnings = BTreeMap::new();
    let mut compare = |process_id: &str, other: &Declaration| {
        let Some((name, claims)) =
            other.message_name.as_ref().and_then(|name| publishers.get_key_value(name))
        else {
            return;
        };
        let describe = |claim: &Claim<'_>| {
            claim.declaration.violation(format!(
                "The webhook '{}' of element '{}' in process '{process_id}' also publishes the message '{name}'. A request to \
                 one address can reach both elements, without the checks of the other",
                other.context, other.element_id
            ))
        };
        let is_open = other.is_open();
        let bypasses = |it: &&Claim<'_>| it.is_open != is_open && !it.declaration.accepts(SHARED_MESSAGE);
        if faults.len() < DEPLOYMENT_WARNINGS_MAX
            && !other.accepts(SHARED_MESSAGE)
            && let Some(claim) = claims.iter().find(bypasses)
        {
            let fault = describe(claim).into_fault("Give each its own message name", SHARED_MESSAGE);
            faults.push((claim.resource_name.to_owned(), render(claim.resource_name, &[fault])));
        }
        if warnings.len() < DEPLOYMENT_WARNINGS_MAX
            && !warnings.contains_key(name)
            && let Some(claim) = claims.iter().find(|it| it.declaration.context != other.context)
        {
            let mut warning = describe(claim);
            warning.message.push_str(". Give each its own message name");
            warnings.insert(name.clone(), warning_line(claim.resource_name, &warning));
        }
    };
    publishers.values().flatten().for_each(|claim| compare(&claim.process_id, &claim.declaration));
    if !publishers.is_empty() {
        // XML may escape other characters, so only the first word of a name is searched for.
        let is_separator = |it: char| !(it.is_ascii_alphanumeric() || it == '-');
        let words = || publishers.keys().map(|name| name.split(is_separator).next().unwrap_or_default());
        let (state, mut unlimited) = (&*context.state, usize::MAX);
        let mut index = context.definitions.webhooks.borrow_mut();
        for candidate in index.candidates(state, &mut unlimited).expect("the work is not limited") {
            if !deployed.contains(&*candidate.process_id) && candidate.is_latest(state) {
                candidate.parse(state, context.definitions, words());
                candidate
                    .declarations()
                    .unwrap_or_default()
                    .iter()
                    .for_each(|it| compare(&candidate.process_id, it));
            }
        }
    }
    warnings.into_values().collect()
}
