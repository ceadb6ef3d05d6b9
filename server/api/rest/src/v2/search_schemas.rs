//! The schemas of search responses. That of an item is derived from the fields of its entity.

use tidemill_api::operations::RecordTrail;
use tidemill_search::entity::{AUDIT_LOGS, INCIDENTS, VARIABLES};
use tidemill_search::responses::*;
use tidemill_search::{Endpoint, Entity, Field, Kind, PageInfo};
use utoipa::ToSchema;
use utoipa::openapi::schema::SchemaType;
use utoipa::openapi::{ArrayBuilder, ObjectBuilder, RefOr, Schema, Type};

use super::decisions::{EvaluatedInput, MatchedRule};
use crate::Route;
use crate::openapi::{Description, JSON, plain};

/// Documents the response of a search route. Statistics that are not listed remain plain objects.
pub(super) fn describe(route: &mut Route, endpoint: &Endpoint) {
    let suffix = endpoint.path.rsplit_once("}/").map_or(&*endpoint.path, |(_, suffix)| suffix);
    match (endpoint.entity, suffix) {
        (Some(entity), _) if endpoint.method == "GET" => route.returns_item(entity),
        (Some(entity), _) => route.returns_items(entity),
        (_, "incidents/search") => route.returns_items(&INCIDENTS),
        (_, "variables/search" | "effective-variables/search") => route.returns_items(&VARIABLES),
        (_, "audit-logs/search") => route.returns_items(&AUDIT_LOGS),
        (_, "variable-names/search") => route.returns_page::<VariableName>(),
        (_, "process-definitions/statistics/process-instances") => route.returns_page::<ProcessCount>(),
        (_, "process-definitions/statistics/process-instances-by-version") => {
            route.returns_page::<VersionCount>()
        }
        (_, "process-definitions/statistics/analytics") => route.returns_covered::<ProcessReport>(),
        (_, "statistics/durations") => route.returns_covered::<ExecutionStatistics>(),
        (_, "statistics/element-instances") => route.returns_covered::<ElementCounts>(),
        (_, "form" | "forms/{formKey}") => route.returns_optional::<Form>(),
        (_, "call-hierarchy") => route.returns::<Vec<CallingInstance>>(),
        (_, "sequence-flows") => route.returns::<SequenceFlows>(),
        (_, "records") => route.returns::<RecordTrail>().query(&["after", "limit"]),
        (_, "submission") => route.returns_optional::<serde_json::Value>(),
        (_, "xml") => route.returns_text("text/xml"),
        _ => route,
    };
}

impl Route {
    pub(crate) fn returns_text(&mut self, media_type: &str) -> &mut Self {
        self.description().response(200, Some((media_type, plain(Type::String))));
        self
    }

    pub(super) fn returns_optional<T: ToSchema>(&mut self) -> &mut Self {
        self.description().response(204, None);
        self.returns::<T>()
    }

    pub(super) fn returns_item(&mut self, entity: &Entity) -> &mut Self {
        let item = item(self.description(), entity, entity.detailed);
        self.returns_schema(item)
    }

    pub(super) fn returns_items(&mut self, entity: &Entity) -> &mut Self {
        let item = item(self.description(), entity, None);
        self.returns_page_of(item)
    }

    pub(super) fn returns_page<T: ToSchema>(&mut self) -> &mut Self {
        let item = self.description().schema::<T>();
        self.returns_page_of(item)
    }

    /// A page of items that have further fields, and a count of the items that were examined.
    pub(super) fn returns_extended_items<T: ToSchema>(&mut self, entity: &Entity) -> &mut Self {
        let parts = [item(self.description(), entity, None), self.description().schema::<T>()];
        let page = self
            .page_of(all_of(parts))
            .property("checkedCount", plain(Type::Integer))
            .required("checkedCount");
        self.returns_schema(page.into())
    }

    /// A statistic, to which the coverage is added.
    fn returns_covered<T: ToSchema>(&mut self) -> &mut Self {
        let coverage =
            ObjectBuilder::new().property("page", self.description().schema::<tidemill_search::Coverage>());
        let schema = all_of([self.description().schema::<T>(), coverage.into()]);
        self.returns_schema(schema)
    }

    fn page_of(&mut self, item: RefOr<Schema>) -> ObjectBuilder {
        let items = ObjectBuilder::new().property("items", ArrayBuilder::new().items(item)).required("items");
        items.property("page", self.description().schema::<PageInfo>()).required("page")
    }

    fn returns_page_of(&mut self, item: RefOr<Schema>) -> &mut Self {
        let page = self.page_of(item);
        self.returns_schema(page.into())
    }

    fn returns_schema(&mut self, schema: RefOr<Schema>) -> &mut Self {
        self.description().response(200, Some((JSON, schema)));
        self
    }
}

fn all_of([first, second]: [RefOr<Schema>; 2]) -> RefOr<Schema> {
    Schema::AllOf(utoipa::openapi::AllOfBuilder::new().item(first).item(second).build()).into()
}

/// The schema of an entity's items, named like `ProcessInstanceItem`. The entities of lists in memory have no names.
fn item(description: &mut Description, entity: &Entity, detailed: Option<&Entity>) -> RefOr<Schema> {
    let mut object = ObjectBuilder::new();
    for field in detailed.unwrap_or(entity).fields.iter().filter(|field| field.is_returned) {
        object = object.property(field.name, schema_of(description, field)).required(field.name);
    }
    if entity.name == "jobs" {
        let help = "The part of a job policy that holds the job.";
        object = object
            .property("waitsFor", ObjectBuilder::new().schema_type(Type::String).description(Some(help)));
    }
    let words = entity.singular();
    let name = String::from_iter(words.split_whitespace().map(|word| word[..1].to_uppercase() + &word[1..]));
    let suffix = if detailed.is_some() { "Details" } else { "Item" };
    if name.is_empty() { object.into() } else { description.named(&(name + suffix), object.into()) }
}

fn schema_of(description: &mut Description, field: &Field) -> RefOr<Schema> {
    let is_nullable = field.kind.null().is_some() && !matches!(field.kind, Kind::Text(false));
    let is_nullable = is_nullable && !field.is_required && !field.has_placeholder;
    let of = |kind: Type, is_nullable: bool| {
        ObjectBuilder::new().schema_type(if is_nullable {
            SchemaType::from_iter([kind, Type::Null])
        } else {
            kind.into()
        })
    };
    let list = |item| ArrayBuilder::new().items(item).into();
    match field.kind {
        Kind::Json(_) if field.name == "evaluatedInputs" => list(description.schema::<EvaluatedInput>()),
        Kind::Json(_) if field.name == "matchedRules" => list(description.schema::<MatchedRule>()),
        Kind::Json("[]") => list(plain(Type::String)),
        Kind::Json("{}") | Kind::Constant("{}") => {
            of(Type::Object, false).additional_properties(Some(plain(Type::String))).into()
        }
        Kind::Json(_) | Kind::Constant(_) | Kind::Variables(_) => {
            ObjectBuilder::new().schema_type(SchemaType::AnyValue).into()
        }
        Kind::Key | Kind::Text(_) | Kind::Date | Kind::Choice(_) => of(Type::String, is_nullable).into(),
        Kind::Integer => plain(Type::Integer),
        Kind::Flag => plain(Type::Boolean),
    }
}
