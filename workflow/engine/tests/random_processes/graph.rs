//! The flow graph of a test case.

use std::fmt;

use super::case::{Block, Event, Hooks, Items, Listeners, Path, Shape, Split, Throw, Trigger};

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Kind {
    #[default]
    Process,
    SubProcess,
    EventSubProcess,
    Call {
        process: usize,
    },
    AdHoc {
        has_worker: bool,
        has_condition: bool,
    },
    Service {
        priority: u64,
    },
    User(Listeners),
    Manual,
    Script,
    Start,
    Catch,
    Boundary,
    Throw(Throw),
    End(Option<Throw>),
    Fork(Split),
    Join(Split),
    EventGateway,
    /// A script task that counts the rounds of a loop.
    Counter,
    /// An exclusive gateway that takes its first flow while the counter is below `rounds`.
    Repeat {
        counter: usize,
        rounds: u64,
    },
}

#[derive(Debug, Default)]
pub struct Node {
    pub kind: Kind,
    pub scope: Option<usize>,
    /// The targets of its flows. Flow number `n` of a fork is taken if `x = n` (exclusive) or `x > n` (inclusive), and the
    /// last one by default.
    pub next: Vec<usize>,
    pub trigger: Option<Trigger>,
    pub interrupts: bool,
    /// All but the compensation boundary event, which has no node.
    pub boundary_events: Vec<usize>,
    /// The start event of a scope, or the first elements of the inner flows of an ad-hoc sub-process.
    pub starts: Vec<usize>,
    /// The start events of the event sub-processes of a scope.
    pub handlers: Vec<usize>,
    pub items: Option<Items>,
    pub compensation_handler: Option<usize>,
    pub is_for_compensation: bool,
    /// The activity that a compensation throw event names.
    pub compensates: Option<usize>,
    pub hooks: Hooks,
}

/// The root process is the first node.
#[derive(Debug, Default)]
pub struct Graph(pub Vec<Node>);

/// One line for each node.
impl fmt::Display for Graph {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, node) in self.0.iter().enumerate() {
            let lists = [("to", &node.next), ("with boundary events", &node.boundary_events)];
            let details = [
                node.scope.map(|scope| format!("in n{scope}")),
                node.trigger.map(|trigger| format!("{trigger:?}")),
                (!node.interrupts).then(|| "non-interrupting".to_owned()),
                node.items.map(|items| format!("{items:?}")),
                node.compensation_handler.map(|handler| format!("compensated by n{handler}")),
                (node.hooks != Hooks::default()).then(|| format!("{:?}", node.hooks)),
            ];
            let lists = lists
                .into_iter()
                .filter(|(_, list)| !list.is_empty())
                .map(|(name, list)| format!("{name} {list:?}"));
            writeln!(
                out,
                "n{at} {:?} {}",
                node.kind,
                details.into_iter().flatten().chain(lists).collect::<Vec<_>>().join(" ")
            )?;
        }
        Ok(())
    }
}

impl Graph {
    pub fn new(process: &Path) -> Self {
        let mut graph = Self::default();
        let root = graph.add(Kind::Process, None);
        graph.fill(root, process);
        graph.separate_message_names();
        graph
    }

    /// The process that contains a node.
    pub fn process_of(&self, index: usize) -> usize {
        self.0[index].scope.map_or(index, |scope| self.process_of(scope))
    }

    /// An element can wait for each name only once.
    fn separate_message_names(&mut self) {
        for owner in 0..self.0.len() {
            let Node { kind, next, boundary_events, handlers, .. } = &self.0[owner];
            let events = if *kind == Kind::EventGateway {
                next.clone()
            } else {
                [&boundary_events[..], handlers].concat()
            };
            for (at, event) in events.iter().enumerate() {
                let trigger = self.0[*event].trigger;
                if matches!(trigger, Some(Trigger::Message(_)))
                    && events[..at].iter().any(|other| self.0[*other].trigger == trigger)
                {
                    self.0[*event].trigger = Some(Trigger::Message(None));
                }
            }
        }
    }

    fn add(&mut self, kind: Kind, scope: Option<usize>) -> usize {
        let compensates = match kind {
            Kind::Throw(throw) | Kind::End(Some(throw))
                if throw == (Throw::Compensation { is_targeted: true }) =>
            {
                self.0.iter().rposition(|other| other.scope == scope && other.compensation_handler.is_some())
            }
            _ => None,
        };
        self.0.push(Node { kind, scope, interrupts: true, compensates, ..Node::default() });
        self.0.len() - 1
    }

    fn append(&mut self, last: usize, kind: Kind) -> usize {
        self.append_with(last, kind, Hooks::default())
    }

    fn append_with(&mut self, last: usize, kind: Kind, hooks: Hooks) -> usize {
        let new = self.add(kind, self.0[last].scope);
        self.0[last].next.push(new);
        self.0[new].hooks = hooks;
        new
    }

    /// Adds the content of a scope and returns its start event.
    fn fill(&mut self, scope: usize, path: &Path) -> usize {
        let start = self.add(Kind::Start, Some(scope));
        self.0[scope].starts.push(start);
        self.0[start].hooks = path.hooks[1];
        if self.0[scope].kind != Kind::SubProcess {
            self.0[scope].hooks = path.hooks[0];
        }
        self.append_with_end(start, path);
        for event in &path.handlers {
            let handler = self.add(Kind::EventSubProcess, Some(scope));
            let start = self.fill(handler, &event.path);
            (self.0[start].trigger, self.0[start].interrupts) = (Some(event.trigger), event.interrupts);
            self.0[scope].handlers.push(start);
        }
        start
    }

    fn append_path(&mut self, last: usize, path: &Path) -> usize {
        path.blocks.iter().fold(last, |last, block| self.append_block(last, block))
    }

    /// An ad-hoc sub-process must not have end events.
    fn may_end_after(&self, last: usize) -> bool {
        !matches!(self.0[self.0[last].scope.unwrap()].kind, Kind::AdHoc { .. })
    }

    fn append_with_end(&mut self, last: usize, path: &Path) {
        let last = self.append_path(last, path);
        if self.may_end_after(last) {
            self.append_with(last, Kind::End(path.ending), path.hooks[2]);
        }
    }

    fn join(&mut self, split: Split, ends: &[usize]) -> usize {
        let join = self.add(Kind::Join(split), self.0[ends[0]].scope);
        ends.iter().for_each(|end| self.0[*end].next.push(join));
        join
    }

    fn append_catch(&mut self, last: usize, trigger: Trigger, hooks: Hooks) -> usize {
        let catch = self.append_with(last, Kind::Catch, hooks);
        self.0[catch].trigger = Some(trigger);
        catch
    }

    /// Returns the node from which the flow continues. The next flow of a gateway becomes its default.
    fn append_block(&mut self, last: usize, block: &Block) -> usize {
        match block.shape {
            Shape::Catch(trigger) => self.append_catch(last, trigger, block.hooks),
            Shape::Throw(throw) => self.append_with(last, Kind::Throw(throw), block.hooks),
            Shape::Exit(_) if !self.may_end_after(last) => last,
            Shape::Exit(throw) => {
                let fork = self.append(last, Kind::Fork(Split::Exclusive));
                self.append_with(fork, Kind::End(Some(throw)), block.hooks);
                fork
            }
            Shape::Gateway(split) => {
                let fork = self.append_with(last, Kind::Fork(split), block.hooks);
                let ends: Vec<usize> = block.paths.iter().map(|path| self.append_path(fork, path)).collect();
                let join = self.join(split, &ends);
                self.0[join].hooks.start = block.hooks.end;
                join
            }
            Shape::EventGateway => {
                let gateway = self.append_with(last, Kind::EventGateway, block.hooks);
                let mut branch = |event: &Event| {
                    let catch = self.append_catch(gateway, event.trigger, event.path.hooks[1]);
                    self.append_path(catch, &event.path)
                };
                let ends: Vec<usize> = block.events.iter().map(&mut branch).collect();
                self.join(Split::Exclusive, &ends)
            }
            Shape::Loop(rounds) => {
                let first = self.join(Split::Exclusive, &[last]);
                let last = self.append_path(first, &block.paths[0]);
                let counter = self.append(last, Kind::Counter);
                let repeat = self.append(counter, Kind::Repeat { counter, rounds });
                self.0[repeat].next.push(first);
                // No end event may follow, but the gateway needs a flow that leaves the loop.
                if self.may_end_after(repeat) { repeat } else { self.append(repeat, Kind::Manual) }
            }
            _ => {
                let activity = self.add_activity(self.0[last].scope, block);
                self.0[last].next.push(activity);
                self.attach_events(activity, block)
            }
        }
    }

    fn add_activity(&mut self, scope: Option<usize>, block: &Block) -> usize {
        let kind = match block.shape {
            Shape::Service { priority } => Kind::Service { priority },
            Shape::User(listeners) => Kind::User(listeners),
            Shape::Manual => Kind::Manual,
            Shape::Script => Kind::Script,
            Shape::SubProcess => Kind::SubProcess,
            Shape::Call => Kind::Call { process: self.add(Kind::Process, None) },
            Shape::AdHoc { has_worker, has_condition } => {
                Kind::AdHoc { has_worker, has_condition: has_condition && !has_worker }
            }
            other => unreachable!("{other:?} is no activity"),
        };
        let activity = self.add(kind, scope);
        (self.0[activity].items, self.0[activity].hooks) = (block.items, block.hooks);
        for path in &block.paths {
            if matches!(kind, Kind::AdHoc { .. }) {
                let first = self.add(Kind::Service { priority: 0 }, Some(activity));
                self.0[activity].starts.push(first);
                self.append_path(first, path);
            } else {
                self.fill(if let Kind::Call { process } = kind { process } else { activity }, path);
            }
        }
        activity
    }

    fn attach_events(&mut self, activity: usize, block: &Block) -> usize {
        let scope = self.0[activity].scope;
        for handler in &block.compensation {
            let handler = self.add_activity(scope, handler);
            self.0[handler].is_for_compensation = true;
            self.0[activity].compensation_handler = Some(handler);
        }
        let mut ends = vec![activity];
        for event in &block.events {
            let boundary = self.add(Kind::Boundary, scope);
            (self.0[boundary].trigger, self.0[boundary].interrupts) = (Some(event.trigger), event.interrupts);
            self.0[boundary].hooks = event.path.hooks[1];
            self.0[activity].boundary_events.push(boundary);
            let first = self.append(boundary, Kind::Manual);
            if event.interrupts && event.rejoins {
                ends.push(self.append_path(first, &event.path));
            } else {
                self.append_with_end(first, &event.path);
            }
        }
        if ends.len() > 1 { self.join(Split::Exclusive, &ends) } else { activity }
    }
}
