//! Random filters of process instances find what a naive evaluation of the unfiltered lists finds.

use std::collections::BTreeSet;

use serde_json::{Value as Json, json};
use tidemill_core::ids::PartitionId;
use tidemill_history::History;
use tidemill_sinks::OpenSink;

use crate::streams::{Folder, Log, history, search};

const FILTER_COUNT: usize = 600;
const FIELDS: [&str; 4] = ["processInstanceKey", "processDefinitionId", "processDefinitionVersion", "state"];
const ELEMENT_FIELDS: [(&str, &str); 3] = [
    ("elementId", "elementId"),
    ("elementInstanceState", "state"),
    ("hasElementInstanceIncident", "hasIncident"),
];

/// A linear congruential generator.
struct Rng(u64);

impl Rng {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) as usize % end
    }
}

/// A filter with its meaning. The meaning is built together with the JSON, not parsed from it.
struct Case {
    filter: Json,
    keys: BTreeSet<String>,
}

struct Model {
    instances: Vec<Json>,
    elements: Vec<Json>,
}

type Predicate = Box<dyn Fn(&Json) -> bool>;

fn items(history: &History, entity: &str, filter: &Json) -> Vec<Json> {
    let answer = search(history, entity, json!({"filter": filter, "page": {"limit": 1_000}}));
    let items = answer["items"].as_array().expect("items").clone();
    assert_eq!(answer["page"]["totalItems"], items.len(), "the count is that of the list: {filter}");
    items
}

fn keys<'a>(items: impl IntoIterator<Item = &'a Json>) -> BTreeSet<String> {
    items.into_iter().map(|item| item["processInstanceKey"].as_str().expect("a key").to_owned()).collect()
}

/// A test of one field, in one of the forms that clients send.
fn random_test(rng: &mut Rng, rows: &[Json], field: &str) -> (Json, Predicate) {
    let mut pick = || rows[rng.below(rows.len())][field].clone();
    let (one, other) = (pick(), pick());
    let has_not_in = !matches!(field, "state" | "processDefinitionVersion");
    match rng.below(9) {
        0 => (one.clone(), Box::new(move |value| *value == one)),
        1 => (json!({"$neq": one}), Box::new(move |value| *value != one)),
        2 => (json!({"$in": [one, other]}), Box::new(move |value| *value == one || *value == other)),
        3 => (json!({"$notIn": [one, other]}), Box::new(move |value| *value != one && *value != other)),
        4 => (json!({"$in": []}), Box::new(|_| false)),
        5 => (json!({"$in": [], "$notIn": []}), Box::new(|_| false)),
        6 if has_not_in => (json!({"$in": [], "$neq": one}), Box::new(|_| false)),
        // As the Java client sends them.
        7 if has_not_in => (json!({"$in": [], "$notIn": [one]}), Box::new(move |value| *value != one)),
        _ if has_not_in => {
            (json!({"$neq": one, "$in": [], "$notIn": []}), Box::new(move |value| *value != one))
        }
        _ => (json!({"$neq": one, "$in": []}), Box::new(move |value| *value != one)),
    }
}

impl Model {
    fn random_case(&self, rng: &mut Rng, depth: usize) -> Case {
        let mut case = Case { filter: json!({}), keys: keys(&self.instances) };
        for field in FIELDS {
            if rng.below(5) == 0 {
                let (test, holds) = random_test(rng, &self.instances, field);
                case.filter[field] = test;
                case.keys = &case.keys & &keys(self.instances.iter().filter(|item| holds(&item[field])));
            }
        }
        // All conditions on elements are about the same element instance.
        let (mut elements, mut has_element_test) = (Vec::from_iter(&self.elements), false);
        for (name, field) in ELEMENT_FIELDS {
            if rng.below(3) == 0 {
                let flag = rng.below(2) == 0;
                let (test, holds): (Json, Predicate) = match field {
                    "hasIncident" => (flag.into(), Box::new(move |value| *value == flag)),
                    _ => random_test(rng, &self.elements, field),
                };
                case.filter[name] = test;
                elements.retain(|element| holds(&element[field]));
                has_element_test = true;
            }
        }
        if has_element_test {
            case.keys = &case.keys & &keys(elements);
        }
        if depth < 2 && rng.below(3) == 0 {
            let [one, other] = [(); 2].map(|()| self.random_case(rng, depth + 1));
            case.filter["$or"] = json!([one.filter, other.filter]);
            case.keys = &case.keys & &(&one.keys | &other.keys);
        }
        case
    }
}

#[test]
fn filters_agree_with_a_naive_model() {
    let folder = Folder::new("filters");
    let mut log = Log::new(PartitionId::FIRST);
    for name in ["call", "job_fail_incident", "user_task_people", "error_uncaught", "job_fail_incident"] {
        log.append(name);
    }
    let history = history(&folder.0);
    log.feed(&mut history.open(PartitionId::FIRST).expect("an empty folder"));
    let all = |entity| items(&history, entity, &json!({}));
    let model = Model { instances: all("process-instances"), elements: all("element-instances") };
    assert!(model.elements.iter().any(|element| element["hasIncident"] == true));
    let (mut rng, mut partial_count) = (Rng(35), 0);
    for _ in 0..FILTER_COUNT {
        let case = model.random_case(&mut rng, 0);
        assert_eq!(keys(&items(&history, "process-instances", &case.filter)), case.keys, "{}", case.filter);
        partial_count += usize::from((1..model.instances.len()).contains(&case.keys.len()));
    }
    assert!(partial_count > FILTER_COUNT / 10, "only {partial_count} filters match some instances");

    let mut many: Vec<String> = (1..9_000).map(|key| key.to_string()).collect();
    many.extend(keys(&model.instances[..2]));
    let found = items(&history, "process-instances", &json!({"processInstanceKey": {"$in": many}}));
    assert_eq!(found, model.instances[..2]);
}
