//! Checks what crosses files: duplicate IDs, missing references, and errors that no caller catches.

use hashbrown::{HashMap, HashSet};
use tidemill_model::{Element, ElementType, EventType, Process};

use super::flow::{Graph, code_of, is_error_end};
use super::{Finding, Rule, label};
use crate::model::{Kind, Model, Name, fixed, references};

/// A file that defines an ID, with the version tag.
type Definer<'m> = (&'m Model, Option<&'m str>);

/// The files that are checked together.
pub(super) struct Project<'m> {
    /// The files that define each ID.
    definitions: HashMap<(Kind, &'m str), Vec<Definer<'m>>>,
    /// The call activities by the ID of their process. `None` stands for an expression.
    calls: HashMap<Option<&'m str>, Vec<(&'m Process, &'m Element)>>,
}

/// Whether an error that leaves an element is caught in the element's process.
fn is_caught(process: &Process, element: &Element, code: &str) -> bool {
    let mut is_interrupted = false;
    [element].into_iter().chain(process.scopes(element.index)).any(|scope| {
        // The event sub-processes of a scope catch nothing after one of them has interrupted it.
        let is_open = |event: &&Element| !is_interrupted || event.element_type != ElementType::StartEvent;
        let mut events = scope.catchers.iter().map(|event| process.element(*event)).filter(is_open);
        let is_caught = events
            .any(|event| event.event_type == EventType::Error && code_of(event).is_none_or(|it| it == code));
        is_interrupted = scope.element_type == ElementType::EventSubProcess
            && scope.start_event.is_some_and(|start| process.element(start).interrupting);
        is_caught
    })
}

impl<'m> Project<'m> {
    pub(super) fn new(models: &'m [Model]) -> Self {
        let mut project = Self { definitions: HashMap::new(), calls: HashMap::new() };
        for model in models {
            for Name { kind, id, version_tag } in model.names() {
                project.definitions.entry((kind, id)).or_default().push((model, version_tag));
            }
            for process in model.processes() {
                for element in &process.elements {
                    if let Some(called) = &element.called_element {
                        project.calls.entry(fixed(&called.process_id)).or_default().push((process, element));
                    }
                }
            }
        }
        project
    }

    pub(super) fn check_names(&self, model: &Model, found: &mut Vec<Finding>) {
        for Name { kind, id, .. } in model.names().into_iter().filter(|name| !name.id.is_empty()) {
            let (first, _) = self.definitions[&(kind, id)][0];
            if !std::ptr::eq(first, model) {
                let message = format!("The {} '{id}' is also defined in {}.", kind.name(), first.file.name);
                found.push(Finding::new(Rule::DuplicateId, id, id, message));
            }
        }
        for (process, element) in
            model.processes().flat_map(|it| it.elements.iter().map(move |element| (it, element)))
        {
            for Name { kind, id, version_tag } in references(element) {
                let version = match (self.definitions.get(&(kind, id)), version_tag) {
                    (None, _) => String::new(),
                    (Some(files), Some(tag)) if files.iter().all(|(_, own)| *own != version_tag) => {
                        format!(" with the version tag '{tag}'")
                    }
                    (Some(_), _) => continue,
                };
                let message = format!(
                    "{} uses the {} '{id}'{version}, which is not among the checked files.",
                    label(element),
                    kind.name()
                );
                found.extend(Finding::at(Rule::MissingReference, process, element, message, &[]));
            }
        }
    }

    pub(super) fn check_errors(&self, graph: &Graph<'_>, found: &mut Vec<Finding>) {
        let process = graph.process;
        for end in graph.reachable.iter().map(|index| graph.element(*index)).filter(|it| is_error_end(it)) {
            let Some(code) = code_of(end).filter(|code| !is_caught(process, end, code)) else { continue };
            let Some(root) = self.root_without_catcher(&process.id, code) else { continue };
            let caller = if root == &*process.id {
                String::new()
            } else {
                format!(" when '{root}' calls this process")
            };
            let message = format!(
                "Nothing catches the error '{code}' of {}{caller}, so it raises an incident.",
                label(end)
            );
            found.extend(Finding::at(Rule::UncaughtError, process, end, message, &graph.path_to(end.index)));
        }
    }

    /// A process that no other one calls, and that an error reaches uncaught after it has left this one.
    fn root_without_catcher<'a>(&'a self, process_id: &'a str, code: &str) -> Option<&'a str> {
        let (mut pending, mut seen) = (vec![process_id], HashSet::new());
        let mut computed = self.calls.get(&None).into_iter().flatten();
        let may_be_caught = computed.any(|(process, call)| is_caught(process, call, code));
        while let Some(id) = pending.pop() {
            match self.calls.get(&Some(id)) {
                None if !may_be_caught => return Some(id),
                None => {}
                Some(calls) => {
                    let open = calls.iter().filter(|(process, call)| !is_caught(process, call, code));
                    pending
                        .extend(open.map(|(process, _)| &*process.id).filter(|caller| seen.insert(*caller)));
                }
            }
        }
        None
    }
}
