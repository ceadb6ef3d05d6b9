//! Random nested scopes and calls meet messages and timers that have all occurred already. A naive model says which events win.

use serde_json::json;
use tidemill_engine::{EngineConfig, WorkLimits};

use crate::common::bpmn::{Resource, boundary, flow, node};
use crate::common::cluster::Cluster;
use crate::common::paths::{element, file, for_each, message, path, scope, task, timer};
use crate::common::random_numbers::{Random, seeds};

/// The events occur in different seconds up to this one.
const LAST_SECOND: u64 = 60;

#[derive(Clone, Copy, Debug)]
struct Event {
    second: u64,
    is_timer: bool,
    receiver_count: u64,
}

#[derive(Debug)]
enum Step {
    Catch(Event),
    Gateway([Event; 2]),
    /// Parallel items that each wait for the event. With an even second, they are called instances.
    Items(Event),
    /// A sub-process or a called process with a deadline.
    Scope {
        deadline: Event,
        is_call: bool,
        inside: Vec<Step>,
    },
}

struct Generator {
    random: Random,
    events: Vec<Event>,
}

impl Generator {
    /// Deadlines tend to be late, so that the steps inside matter.
    fn event(&mut self, is_deadline: bool, receiver_count: u64) -> Event {
        loop {
            let draws = (0..if is_deadline { 4 } else { 1 }).map(|_| 1 + self.random.below(LAST_SECOND));
            let event =
                Event { second: draws.max().unwrap(), is_timer: self.random.below(3) == 0, receiver_count };
            if self.events.iter().all(|other| other.second != event.second) {
                self.events.push(event);
                return event;
            }
        }
    }

    fn steps(&mut self, depth: u64) -> Vec<Step> {
        let steps = (0..=self.random.below(2)).map(|_| match self.random.below(4 + 2 * depth * depth) {
            0 | 1 => Step::Catch(self.event(false, 1)),
            2 => Step::Gateway([self.event(false, 1), self.event(false, 1)]),
            3 => {
                let count = *self.random.pick(&[1, 4, 4, 70]).unwrap();
                Step::Items(self.event(false, count))
            }
            choice => Step::Scope {
                deadline: self.event(true, 1),
                is_call: choice % 2 == 0,
                inside: self.steps(depth - 1),
            },
        });
        steps.collect()
    }
}

/// The model. Adds the winners to the trace, and returns false if the deadline interrupts the steps.
fn follow(steps: &[Step], deadline: u64, trace: &mut Vec<u64>) -> bool {
    steps.iter().all(|step| {
        let second = match step {
            Step::Catch(event) | Step::Items(event) => event.second,
            Step::Gateway([one, other]) => one.second.min(other.second),
            Step::Scope { deadline: own, is_call, inside } => {
                let length = trace.len();
                if follow(inside, deadline.min(own.second), trace) {
                    return true;
                }
                if *is_call {
                    // An interrupted call returns no variables.
                    trace.truncate(length);
                }
                own.second
            }
        };
        trace.extend((second < deadline).then_some(second));
        second < deadline
    })
}

impl Event {
    fn definition(self) -> String {
        let second = self.second;
        match self.is_timer {
            true => {
                timer("Date", &format!(r#"=date and time("2023-11-14T22:13:20Z") + duration("PT{second}S")"#))
            }
            false => message(&format!("m{second}"), &format!("={second} + item")),
        }
    }

    fn catch(self) -> String {
        element("intermediateCatchEvent", &format!("catch{}", self.second), "", &self.definition())
    }

    /// The script `note…`, which adds the event to the trace and leads to `next`.
    fn note(self, next: &str) -> String {
        let id = format!("note{}", self.second);
        let script =
            format!(r#"<zeebe:script expression="=append(trace, {})" resultVariable="trace"/>"#, self.second);
        element("scriptTask", &id, &script, "") + &flow(&id, next, "")
    }
}

/// The elements from the existing element `from` to the existing element `to`.
fn render(steps: &[Step], from: &str, to: &str, called: &mut Vec<Resource>) -> String {
    let Some((step, rest)) = steps.split_first() else { return flow(from, to, "") };
    let (Step::Catch(event)
    | Step::Gateway([event, _])
    | Step::Items(event)
    | Step::Scope { deadline: event, .. }) = step;
    let n = event.second;
    let (id, next) = (format!("step{n}"), format!("after{n}"));
    let caught = |from: &str, it: &Event| {
        it.catch()
            + &path(&format!("catch{0} note{0}", it.second))
            + &flow(from, &format!("catch{}", it.second), "")
    };
    let own = match step {
        Step::Catch(_) => node("task", &id, "", "") + &caught(&id, event),
        Step::Gateway(events @ [_, other]) => {
            let outgoing =
                events.map(|it| format!("<bpmn:outgoing>{id}_catch{}</bpmn:outgoing>", it.second)).concat();
            node("eventBasedGateway", &id, "", &outgoing)
                + &caught(&id, event)
                + &caught(&id, other)
                + &other.note(&next)
        }
        Step::Items(_) => {
            let each = for_each(
                &format!("=for i in 1..{} return i - 1", event.receiver_count),
                r#"inputElement="item""#,
            );
            let inside = event.catch() + &path(&format!("start{n} catch{n}"));
            let activity = if n % 2 == 0 {
                called.push(file(&format!("called{n}"), &[inside]));
                let call = format!(
                    r#"<zeebe:calledElement processId="called{n}" propagateAllChildVariables="false"/>"#
                );
                element("callActivity", &id, &call, &each)
            } else {
                scope(&id, "", &[each, inside])
            };
            activity + &path(&format!("{id} note{n}"))
        }
        Step::Scope { is_call, inside, .. } => {
            let (start, end) = (format!("start{n}"), format!("end{n}"));
            let inside = [path(&start), path(&end), render(inside, &start, &end, called)];
            let activity = if *is_call {
                called.push(file(&format!("called{n}"), &inside));
                element("callActivity", &id, &format!(r#"<zeebe:calledElement processId="called{n}"/>"#), "")
            } else {
                scope(&id, "", &inside)
            };
            activity
                + &boundary(&format!("catch{n}"), &id, true, &event.definition(), &format!("note{n}"))
                + &flow(&id, &next, "")
        }
    };
    [
        own,
        flow(from, &id, ""),
        event.note(&next),
        node("task", &next, "", ""),
        render(rest, &next, to, called),
    ]
    .concat()
}

/// Why the instance meets the events late.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Delay {
    None,
    Job,
    Timer,
    /// All instances are suspended, and are resumed in a random order.
    Suspension,
}

fn check(seed: u64) -> Result<(), String> {
    let mut generator = Generator { random: Random::new(seed), events: Vec::new() };
    let steps = generator.steps(2 + seed % 2);
    let Generator { mut random, events } = generator;
    let delay =
        *random.pick(&[Delay::None, Delay::Job, Delay::Timer, Delay::Suspension, Delay::Suspension]).unwrap();
    let is_shrunk = random.below(2) == 0;
    let mut shrink =
        |default| if is_shrunk && random.below(2) == 0 { 1 + random.below(3) as usize } else { default };
    let (max_commands_in_batch, work) = (shrink(100), WorkLimits::DEFAULT.map(shrink));
    let partition_count = 1 + random.below(3) as u32;
    let mut cluster = Cluster::configured(partition_count, 1 + seed % 1_000, |config| EngineConfig {
        max_commands_in_batch,
        work,
        ..config
    });
    let slow = match delay {
        Delay::Job => task("slow", ""),
        Delay::Timer => element(
            "intermediateCatchEvent",
            "slow",
            "",
            &timer("Duration", &format!("PT{}S", LAST_SECOND + 2)),
        ),
        Delay::None | Delay::Suspension => node("task", "slow", "", ""),
    };
    let mut resources = Vec::new();
    let parts = [slow, task("done", ""), path("start slow"), render(&steps, "slow", "done", &mut resources)];
    resources.push(file("p", &parts));
    cluster.partitions[0].deploy_bytes(&resources);
    let root = cluster.partitions[0].create("p", json!({"trace": [], "item": 0}));
    cluster.deliver();
    let state = cluster.partitions[0].engine.state();
    let is_suspended =
        |key: &i64| delay == Delay::Suspension && state.element(*key).unwrap().flow_scope_key < 0;
    let mut suspended: Vec<i64> = state.subtree(root).filter(is_suspended).collect();
    suspended.iter().for_each(|key| _ = cluster.partitions[0].suspend(*key));
    for second in 1..=LAST_SECOND + 1 {
        cluster.wait(1);
        let message = events.iter().find(|event| event.second == second && !event.is_timer);
        for item in 0..message.map_or(0, |event| event.receiver_count) {
            let key = (second + item).to_string();
            cluster.of_correlation_key(&key).publish(&format!("m{second}"), &key, 100_000_000, json!({}));
            cluster.deliver();
        }
    }
    (cluster.lost_percent, cluster.doubled_percent) = *random.pick(&[(0, 0), (0, 0), (20, 20)]).unwrap();
    let mut case = format!(
        "{delay:?}, {partition_count} partitions, shrunk: {is_shrunk}, {} % lost",
        cluster.lost_percent
    );
    cluster.partitions[0].complete_jobs("slow");
    while !suspended.is_empty() {
        let (at, pause) = (random.below(suspended.len() as u64) as usize, random.below(2) * 10);
        case += &format!(", resumed {at} of {} for {pause} s", suspended.len());
        cluster.partitions[0].resume(suspended.remove(at));
        cluster.wait(pause as u32);
    }
    cluster.wait(1_000);
    cluster.check_replay();
    let (home, mut expected) = (&cluster.partitions[0], Vec::new());
    follow(&steps, u64::MAX, &mut expected);
    let (state, trace) = (home.engine.state(), home.variable(root, "trace").unwrap());
    let is_done =
        home.open_jobs() == ["done"] && state.deferrals.is_empty() && state.deferral_heads.is_empty();
    if is_done && trace == json!(expected) {
        return Ok(());
    }
    Err(format!("seed {seed}: {trace} instead of {expected:?}, done: {is_done}, {case}\n  {steps:?}"))
}

#[test]
fn the_earliest_event_wins_across_scopes_and_calls() {
    let failures: Vec<String> =
        [309, 604, 2400].into_iter().chain(seeds(150)).filter_map(|seed| check(seed).err()).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
