//! Removes races from a process. BPMN does not order concurrent tokens: Operaton advances one token until it waits, whereas
//! Tidemill advances all of them in turns. The order only matters if one of them interrupts or compensates the others, so
//! such an event gets a service task in front of it wherever another token may still be moving.

use super::super::case::{Block, Event, Path, Shape, Split, Throw};

pub fn without_races(process: &Path) -> Path {
    let mut process = process.clone();
    let compensation_escalates =
        contains(&process, &|block| block.compensation.iter().any(|it| throws(it, &is_escalation)));
    Races { compensation_escalates }.remove_in_scope(&mut process, false);
    process
}

fn is_escalation(throw: Throw) -> bool {
    matches!(throw, Throw::Escalation(_))
}

fn inner_paths(block: &Block) -> impl Iterator<Item = &Path> {
    let of_handlers = block.compensation.iter().flat_map(|handler| &handler.paths);
    block.paths.iter().chain(block.events.iter().map(|event| &event.path)).chain(of_handlers)
}

fn contains(path: &Path, is_wanted: &dyn Fn(&Block) -> bool) -> bool {
    path.blocks
        .iter()
        .any(|block| is_wanted(block) || inner_paths(block).any(|path| contains(path, is_wanted)))
        || path.handlers.iter().any(|event| contains(&event.path, is_wanted))
}

fn throws(block: &Block, is_wanted: &dyn Fn(Throw) -> bool) -> bool {
    fn path_throws(path: &Path, is_wanted: &dyn Fn(Throw) -> bool) -> bool {
        path.ending.is_some_and(is_wanted)
            || path.blocks.iter().any(|block| throws(block, is_wanted))
            || path.handlers.iter().any(|event| path_throws(&event.path, is_wanted))
    }
    matches!(block.shape, Shape::Throw(throw) | Shape::Exit(throw) if is_wanted(throw))
        || inner_paths(block).any(|path| path_throws(path, is_wanted))
}

fn task() -> Block {
    Block::new(Shape::Service { priority: 0 })
}

fn waits(block: &Block) -> bool {
    matches!(block.shape, Shape::Service { .. })
        && block.items.is_none_or(|items| items.count > 0 && !items.is_variable)
}

/// In its methods, `is_racing` tells whether other tokens may be moving when a token enters the path or the block.
struct Races {
    compensation_escalates: bool,
}

impl Races {
    /// Whether other tokens may still be moving when the block has ended. Only an escalation starts one outside the block.
    fn leaks_tokens(&self, block: &Block) -> bool {
        throws(block, &|throw| {
            is_escalation(throw) || self.compensation_escalates && matches!(throw, Throw::Compensation { .. })
        })
    }

    fn remove_in_scope(&self, path: &mut Path, is_racing: bool) {
        self.remove_in_path(path, is_racing);
        self.remove_after_events(&mut path.handlers);
    }

    /// An interrupting event is not racing, because the event that threw to it was not.
    fn remove_after_events(&self, events: &mut [Event]) {
        events.iter_mut().for_each(|event| self.remove_in_scope(&mut event.path, !event.interrupts));
    }

    fn remove_in_path(&self, path: &mut Path, mut is_racing: bool) {
        for mut block in std::mem::take(&mut path.blocks) {
            if is_racing && matches!(block.shape, Shape::Throw(_) | Shape::Exit(_)) {
                path.blocks.push(task());
                is_racing = false;
            }
            self.remove_in_block(&mut block, is_racing);
            is_racing = is_racing && !waits(&block) || self.leaks_tokens(&block);
            path.blocks.push(block);
        }
        if is_racing && path.ending.is_some() {
            path.blocks.push(task());
        }
    }

    fn remove_in_block(&self, block: &mut Block, is_racing: bool) {
        let items = block.items.filter(|items| items.count > 1);
        let parallel_items = items.filter(|items| !items.is_sequential);
        let is_racing = is_racing
            || matches!(block.shape, Shape::Gateway(Split::Parallel | Split::Inclusive))
            || parallel_items.is_some()
            || (items.is_some() || matches!(block.shape, Shape::Loop(_))) && self.leaks_tokens(block);
        if let Some(items) =
            block.items.as_mut().filter(|items| block.shape == Shape::Script && !items.is_sequential)
        {
            // The first item that ends could interrupt the others, and a script task cannot be made to wait.
            items.enough = None;
        }
        for path in &mut block.paths {
            // These paths have no end event. Concurrent tokens share the counter at the end of a loop, so it counts as one.
            match block.shape {
                Shape::Gateway(_) => path.ending = None,
                Shape::Loop(_) => path.ending = Some(Throw::Terminate),
                _ => {}
            }
            // An item that fulfills the completion condition interrupts the others.
            if parallel_items.is_some_and(|items| items.enough.is_some())
                && !path.blocks.first().is_some_and(waits)
            {
                path.blocks.insert(0, task());
            }
            self.remove_in_scope(path, is_racing);
        }
        self.remove_after_events(&mut block.events);
        block.compensation.iter_mut().for_each(|handler| self.remove_in_block(handler, true));
    }
}
