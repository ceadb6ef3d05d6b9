//! The routes of searches. The REST API serves them, and peers use them to parse forwarded requests.

use std::sync::LazyLock;

use serde_json::Value as Json;
use tidemill_identity::Permission::{DecisionRead, ProcessRead, SystemRead, TaskRead};
use tidemill_identity::Requirement::{self, ById, Full};
use tidemill_identity::audit::EntityType;

use crate::analytics::Analytics;
use crate::entity::statistics::*;
use crate::entity::*;
use crate::parse::{check_members, read};
use crate::{
    Entity, JobStatistic, Lookup, Operator, Query, RecordsQuery, Request, Search, SearchError, Statistic,
    Test, TimeSpan, Usage, Value, parse_key,
};

type Parsed<T> = Result<T, SearchError>;
type Parser = Box<dyn Fn(&Input<'_>) -> Parsed<Search> + Send + Sync>;

/// The store that serves a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Store {
    /// The history.
    History,
    /// The audit log.
    Audit,
}

/// A search route.
pub struct Endpoint {
    /// `GET` or `POST`.
    pub method: &'static str,
    /// The path below `/v2/`. Only its second segment can be a parameter.
    pub path: String,
    /// The tag in the OpenAPI document.
    pub tag: &'static str,
    /// The summary in the OpenAPI document.
    pub summary: String,
    /// The authorization that a caller needs.
    pub requirement: Requirement,
    /// The store that serves it.
    pub store: Store,
    /// The entity of the items, if this is its own search or lookup.
    pub entity: Option<&'static Entity>,
    parse: Parser,
}

/// All search routes.
pub static ENDPOINTS: LazyLock<Vec<Endpoint>> = LazyLock::new(|| {
    let mut routes =
        Routes { all: Vec::new(), tag: "", requirement: ById(ProcessRead), store: Store::History };
    ENTITIES.iter().copied().flatten().for_each(|entity| routes.entity(entity, ById(entity.permission)));
    history_routes(&mut routes);
    routes.store = Store::Audit;
    routes.entity(&AUDIT_LOGS, Full(SystemRead));
    (routes.tag, routes.requirement) = ("User task", Full(ProcessRead));
    routes.add("POST user-tasks/{userTaskKey}/audit-logs/search", "Search a task's audit log", |it| {
        let query = it
            .query(&AUDIT_LOGS)?
            .and("entityKey", Test::Compare(Operator::Eq, Value::Text(it.key()?.to_string())));
        Ok(Search::All(
            query.and(
                "entityType",
                Test::Compare(Operator::Eq, Value::Integer(EntityType::UserTask.number())),
            ),
            None,
        ))
    });
    routes.all
});

#[rustfmt::skip]
fn history_routes(routes: &mut Routes) {
    use Lookup::*;
    let definition = "process-definitions/{processDefinitionKey}";
    (routes.tag, routes.requirement) = ("Process definition", ById(ProcessRead));
    routes.lookup(&format!("GET {definition}/xml"), "Get the BPMN XML of a process definition",
        |it| Ok(Resource(&PROCESS_DEFINITIONS, it.key()?)));
    routes.lookup(&format!("GET {definition}/form"), "Get the start form of a process definition", |it| Ok(StartForm(it.key()?)));
    routes.add(&format!("POST {definition}/statistics/element-instances"), "Count a definition's element instances", |it| {
        let (key, body) = (it.key()?, read(it.body)?);
        check_members(&body, "", &["filter"])?;
        Ok(Search::All(Query::with_filter(&PROCESS_INSTANCES, &body["filter"], "filter")?, Some(Statistic::Elements(key))))
    });
    routes.add(&format!("POST {definition}/statistics/durations"), "Get execution counts and durations", |it| {
        let (definition, query) = (it.key()?, Query::with_filter(&DURATIONS, &read(it.body)?, "")?);
        let since_ms = if let Some(Value::Integer(since_ms)) = query.parameter("since") { *since_ms } else { 0 };
        Ok(Search::All(query, Some(Statistic::Durations { definition, since_ms })))
    });
    routes.add("POST process-definitions/statistics/analytics", "Get the volume, durations and outcomes of a process", |it| {
        let query = Query::with_filter(&ANALYTICS, &read(it.body)?, "")?;
        let analytics = Analytics::of(&query)?.into();
        Ok(Search::All(query, Some(Statistic::Analytics(analytics))))
    });
    routes.statistic(&format!("POST {definition}/variable-names/search"), "Search the variable names of a process",
        &VARIABLE_NAMES, |it, _| it.key().map(Statistic::VariableNames));
    routes.statistic("POST process-definitions/statistics/process-instances", "Count running instances by process",
        &BY_PROCESS, |_, _| Ok(Statistic::ByProcess));
    routes.statistic("POST process-definitions/statistics/process-instances-by-version", "Count running instances by version",
        &BY_VERSION, |_, query| match query.parameter("processDefinitionId") {
            Some(Value::Text(process)) => Ok(Statistic::ByVersion(process.clone())),
            _ => Err(SearchError::Invalid("No filter.processDefinitionId provided.".into())),
        });
    routes.statistic("POST process-definitions/statistics/message-subscriptions", "Count message subscriptions by definition",
        &MESSAGE_SUBSCRIPTIONS, |_, _| Ok(Statistic::Subscriptions));

    // Resources and forms belong to no process.
    routes.entity(&RESOURCES, Full(ProcessRead));
    (routes.tag, routes.requirement) = ("Form", Full(ProcessRead));
    routes.lookup("GET forms/{formKey}", "Get a form", |it| Ok(Form(it.key()?)));

    let instance = "process-instances/{processInstanceKey}";
    (routes.tag, routes.requirement) = ("Process instance", ById(ProcessRead));
    routes.lookup(&format!("GET {instance}/call-hierarchy"), "Get the call hierarchy of a process instance",
        |it| Ok(CallHierarchy(it.key()?)));
    routes.lookup(&format!("GET {instance}/sequence-flows"), "Get the sequence flows that a process instance has taken",
        |it| Ok(SequenceFlows(it.key()?)));
    routes.lookup(&format!("GET {instance}/records"), "Get the log records of a process instance",
        |it| RecordsQuery::parse(it.key()?, it.query_string).map(Records));
    routes.lookup(&format!("GET {instance}/statistics/element-instances"), "Count the element instances of a process instance",
        |it| Ok(ElementCounts(it.key()?)));
    routes.lookup(&format!("POST {instance}/incidents/search"), "Search the incidents of a process instance and its children",
        |it| Ok(InstanceIncidents(it.key()?, it.query(&INCIDENTS)?)));

    (routes.tag, routes.requirement) = ("Element instance", ById(ProcessRead));
    routes.lookup("POST element-instances/{elementInstanceKey}/incidents/search", "Search the incidents of an element instance",
        |it| Ok(ElementIncidents(it.key()?, it.query(&INCIDENTS)?)));

    (routes.tag, routes.requirement) = ("Job", ById(ProcessRead));
    routes.add("GET jobs/statistics/global", "Count jobs", |it| {
        let pairs = form_urlencoded::parse(it.query_string.as_bytes());
        let filter = Json::from_iter(pairs.filter(|(name, _)| ["from", "to", "jobType"].contains(&&**name)));
        let query = Query::with_filter(&JOB_COUNTS, &filter, "")?;
        let span = TimeSpan::of(&query, JobStatistic::Global)?;
        Ok(Search::All(query, Some(Statistic::Jobs(JobStatistic::Global, span))))
    });
    for (name, summary, statistic) in [
        ("by-types", "Count jobs by type", JobStatistic::Types),
        ("by-workers", "Count jobs of a type by worker", JobStatistic::Workers),
        ("time-series", "Count jobs of a type over time", JobStatistic::Series),
        ("errors", "List the errors of a job type", JobStatistic::Errors),
    ] {
        routes.statistic(&format!("POST jobs/statistics/{name}"), summary, &JOB_COUNTS,
            move |_, query| Ok(Statistic::Jobs(statistic, TimeSpan::of(query, statistic)?)));
    }

    (routes.tag, routes.requirement) = ("System", Full(SystemRead));
    routes.add("GET system/usage-metrics", "Count instances, decisions and task assignees in a period", |it| {
        let parameters = Json::from_iter(form_urlencoded::parse(it.query_string.as_bytes()));
        let query = Query::with_filter(&USAGE, &parameters, "")?;
        let usage = Usage::of(&query)?;
        Ok(Search::All(query, Some(Statistic::Usage(usage))))
    });

    (routes.tag, routes.requirement) = ("Incident", ById(ProcessRead));
    routes.statistic("POST incidents/statistics/process-instances-by-error", "Count running instances by incident message",
        &BY_ERROR, |_, _| Ok(Statistic::ByError));
    routes.statistic("POST incidents/statistics/process-instances-by-definition", "Count instances with an error by definition",
        &BY_DEFINITION, |_, query| match query.parameter("errorHashCode") {
            Some(Value::Integer(hash)) => Ok(Statistic::ByDefinition(*hash)),
            _ => Err(SearchError::Invalid("No filter.errorHashCode provided.".into())),
        });

    (routes.tag, routes.requirement) = ("User task", ById(TaskRead));
    routes.lookup("GET user-tasks/{userTaskKey}/form", "Get the form of a user task", |it| Ok(TaskForm(it.key()?)));
    routes.lookup("GET user-tasks/{userTaskKey}/submission", "Get what was shown and submitted in a completed user task",
        |it| Ok(TaskSubmission(it.key()?)));
    routes.lookup("POST user-tasks/{userTaskKey}/variables/search", "Search the variables of a user task",
        |it| Ok(TaskVariables(it.key()?, it.query(&VARIABLES)?)));
    routes.lookup("POST user-tasks/{userTaskKey}/effective-variables/search", "Search the effective variables of a user task",
        |it| Ok(EffectiveTaskVariables(it.key()?, it.query(&VARIABLES)?)));

    for entity in [&DECISION_DEFINITIONS, &DECISION_REQUIREMENTS] {
        (routes.tag, routes.requirement) = (entity.tag, ById(DecisionRead));
        let route = format!("GET {}/{{{}}}/xml", entity.name, entity.key.name);
        routes.lookup(&route, &format!("Get the DMN XML of {}", entity.with_article()),
            move |it| Ok(Resource(entity, it.key()?)));
    }
}

/// Collects routes. The other fields apply to the routes that are added next.
struct Routes {
    all: Vec<Endpoint>,
    tag: &'static str,
    requirement: Requirement,
    store: Store,
}

impl Routes {
    fn add(
        &mut self,
        route: &str,
        summary: &str,
        parse: impl Fn(&Input<'_>) -> Parsed<Search> + Send + Sync + 'static,
    ) {
        let (method, path) = route.split_once(' ').expect("a route is a method and a path");
        let (method, Self { tag, requirement, store, .. }) =
            (if method == "GET" { "GET" } else { "POST" }, &*self);
        let (path, summary, parse) = (path.to_owned(), summary.to_owned(), Box::new(parse));
        self.all.push(Endpoint {
            method,
            path,
            tag,
            summary,
            requirement: *requirement,
            store: *store,
            entity: None,
            parse,
        });
    }

    fn lookup(
        &mut self,
        route: &str,
        summary: &str,
        parse: impl Fn(&Input<'_>) -> Parsed<Lookup> + Send + Sync + 'static,
    ) {
        self.add(route, summary, move |input| parse(input).map(Search::One));
    }

    fn statistic(
        &mut self,
        route: &str,
        summary: &str,
        entity: &'static Entity,
        parse: impl Fn(&Input<'_>, &Query) -> Parsed<Statistic> + Send + Sync + 'static,
    ) {
        self.add(route, summary, move |input| {
            let query = input.query(entity)?;
            let statistic = parse(input, &query)?;
            Ok(Search::All(query, Some(statistic)))
        });
    }

    /// Adds the search of an entity, and its lookup by id.
    fn entity(&mut self, entity: &'static Entity, requirement: Requirement) {
        (self.tag, self.requirement) = (entity.tag, requirement);
        let (name, plural) = (entity.name, entity.name.replace('-', " "));
        self.add(&format!("POST {name}/search"), &format!("Search {plural}"), move |it| {
            Ok(Search::All(it.query(entity)?, None))
        });
        self.all.last_mut().expect("it was just added").entity = Some(entity);
        if let Some(id) = entity.id {
            let is_key = entity.key.name == id;
            self.lookup(
                &format!("GET {name}/{{{id}}}"),
                &format!("Get {}", entity.with_article()),
                move |it| {
                    Ok(Lookup::Item(
                        entity.detailed.unwrap_or(entity),
                        if is_key {
                            Value::Integer(it.key()?)
                        } else {
                            Value::Text(it.numbered_key()?.to_owned())
                        },
                    ))
                },
            );
            self.all.last_mut().expect("it was just added").entity = Some(entity);
        }
    }
}

/// A request as text.
struct Input<'a> {
    /// The name and value of the path parameter; empty if there is none.
    parameter: (&'a str, &'a str),
    query_string: &'a str,
    body: &'a [u8],
}

impl Input<'_> {
    fn key(&self) -> Parsed<i64> {
        parse_key(self.parameter.0, self.parameter.1)
    }

    /// The key of a decision instance: that of its evaluation and a number.
    fn numbered_key(&self) -> Parsed<&str> {
        let (name, text) = self.parameter;
        let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        if text.split_once('-').is_some_and(|(key, number)| is_number(key) && is_number(number)) {
            return Ok(text);
        }
        Err(SearchError::Invalid(format!(
            "The value for {name} is '{text:.100}' but must be two numbers joined by '-'"
        )))
    }

    fn query(&self, entity: &'static Entity) -> Parsed<Query> {
        let mut pairs = form_urlencoded::parse(self.query_string.as_bytes());
        let wants_whole = entity.name == VARIABLES.name
            && pairs.any(|(name, value)| name == "truncateValues" && value == "false");
        Query::parse(entity.detailed.filter(|_| wants_whole).unwrap_or(entity), self.body)
    }
}

impl Endpoint {
    /// Parses a request to this route. `path` is the part below `/v2/`.
    ///
    /// # Errors
    /// [`SearchError::Unreadable`] or [`SearchError::Invalid`].
    pub fn request(&self, path: &str, query_string: &str, body: &[u8]) -> Parsed<Request> {
        let name = self.path.split(['{', '}']).nth(1);
        let parameter = name.zip(path.split('/').nth(1)).unwrap_or_default();
        let search = (self.parse)(&Input { parameter, query_string, body })?;
        // The id of a decision instance is a key with a suffix.
        let key = parameter.1.split('-').next().and_then(|key| key.parse().ok());
        Ok(Request {
            search,
            key,
            method: self.method,
            path: path.into(),
            query_string: query_string.into(),
            body: body.into(),
        })
    }
}

impl Request {
    /// Parses a request that did not come through the HTTP router. `path` is the part below `/v2/`.
    ///
    /// # Errors
    /// As for [`Endpoint::request`], or [`SearchError::NotFound`] for an unknown route.
    pub fn parse(method: &str, path: &str, query_string: &str, body: &[u8]) -> Parsed<Self> {
        static ROUTER: LazyLock<matchit::Router<&Endpoint>> = LazyLock::new(|| {
            let mut router = matchit::Router::new();
            for endpoint in ENDPOINTS.iter() {
                router
                    .insert(format!("/{}/{}", endpoint.method, endpoint.path), endpoint)
                    .expect("routes do not overlap");
            }
            router
        });
        let endpoint = ROUTER.at(&format!("/{method}/{path}")).map(|found| *found.value);
        endpoint
            .map_err(|_| SearchError::NotFound(format!("No endpoint {method} /v2/{path:.100}.")))?
            .request(path, query_string, body)
    }
}
