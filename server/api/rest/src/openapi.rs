//! Derives the OpenAPI document from the routes and from the signatures of their handlers.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Path, State};
use http::{StatusCode, Uri};
use serde_json::{Value, json};
use tidemill_api::ProblemDetail;
use tidemill_record::{KEY_TEXT_SUFFIX, is_key_name};
use utoipa::openapi::path::{HttpMethod, Operation, OperationBuilder, ParameterBuilder, ParameterIn};
use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::{
    ComponentsBuilder, Content, InfoBuilder, LicenseBuilder, ObjectBuilder, OpenApiBuilder, Ref, RefOr,
    Required, ResponseBuilder, Schema, Type,
};
use utoipa::{PartialSchema, ToSchema};

use crate::Route;
use crate::extract::{Caller, Context};
use crate::json_body::{Body, Optional, SearchBody};
use crate::key::KeyOf;
use crate::problem::{PROBLEM_JSON, Problem};
use crate::v2::is_api_path;

pub(crate) const JSON: &str = "application/json";

/// The entry of one route in the document.
pub(crate) struct Description {
    operation: Operation,
    schemas: Vec<(String, RefOr<Schema>)>,
}

/// A schema that only has a type.
pub(crate) fn plain(kind: Type) -> RefOr<Schema> {
    ObjectBuilder::new().schema_type(kind).into()
}

impl Description {
    pub(crate) fn new(tag: &str, id: Option<&str>) -> Self {
        Self { operation: OperationBuilder::new().tag(tag).operation_id(id).build(), schemas: Vec::new() }
    }

    /// Registers a schema that has no Rust type, and returns a reference to it.
    pub(crate) fn named(&mut self, name: &str, schema: RefOr<Schema>) -> RefOr<Schema> {
        self.schemas.push((name.to_owned(), schema));
        Ref::from_schema_name(name).into()
    }

    pub(crate) fn json_response<T: ToSchema>(&mut self, status: u16) {
        let schema = self.schema::<T>();
        self.response(status, Some((JSON, schema)));
    }

    /// Registers the schema of `T`, and returns a reference to it.
    pub(crate) fn schema<T: ToSchema>(&mut self) -> RefOr<Schema> {
        if T::name() == "Value" {
            return plain(Type::Object);
        }
        T::schemas(&mut self.schemas);
        let is_anonymous = ["Vec", "BTreeMap", "bool"].contains(&&*T::name());
        if is_anonymous { T::schema() } else { self.named(&T::name(), T::schema()) }
    }

    pub(crate) fn request(&mut self, media_type: &str, schema: RefOr<Schema>, required: Required) {
        let body = RequestBodyBuilder::new()
            .content(media_type, Content::new(Some(schema)))
            .required(Some(required));
        self.operation.request_body = Some(body.build().into());
    }

    /// Adds an optional query parameter.
    pub(crate) fn query(&mut self, name: &str) {
        let parameter =
            ParameterBuilder::new().name(name).parameter_in(ParameterIn::Query).required(Required::False);
        let operation = OperationBuilder::from(std::mem::take(&mut self.operation));
        self.operation = operation.parameter(parameter.schema(Some(plain(Type::String)))).build();
    }

    pub(crate) fn no_request(&mut self) {
        self.operation.request_body = None;
    }

    /// Adds a response, with its media type and schema if it has a body.
    pub(crate) fn response(&mut self, status: u16, body: Option<(&str, RefOr<Schema>)>) {
        let add = |response: ResponseBuilder, (media_type, schema)| {
            response.content(media_type, Content::new(Some(schema)))
        };
        let reason = StatusCode::from_u16(status).ok().and_then(|status| status.canonical_reason());
        let response =
            body.into_iter().fold(ResponseBuilder::new().description(reason.unwrap_or_default()), add);
        self.operation.responses.responses.insert(status.to_string(), response.into());
    }
}

/// An extractor or a response that contributes to its route's entry.
pub(crate) trait Describe {
    fn describe(_: &mut Description) {}
}

impl<T> Describe for State<T> {}
impl<T> Describe for Path<T> {}
impl<T> Describe for Option<axum::Extension<T>> {}
impl Describe for Uri {}
impl Describe for crate::QueryParams {}
impl Describe for Caller {}
impl Describe for Context {}
impl Describe for KeyOf {}
impl Describe for Problem {}
impl Describe for crate::HttpResponse {}
impl Describe for axum::response::Response {}

impl<T: ToSchema> Describe for Body<T> {
    fn describe(description: &mut Description) {
        let schema = description.schema::<T>();
        description.request(JSON, schema, Required::True);
    }
}

impl<T: ToSchema> Describe for Optional<T> {
    fn describe(description: &mut Description) {
        let schema = description.schema::<T>();
        description.request(JSON, schema, Required::False);
    }
}

impl Describe for SearchBody {
    fn describe(description: &mut Description) {
        Optional::<Value>::describe(description);
    }
}

impl<T: ToSchema> Describe for Json<T> {
    fn describe(description: &mut Description) {
        description.json_response::<T>(200);
    }
}

impl<T: Describe, E> Describe for Result<T, E> {
    fn describe(description: &mut Description) {
        T::describe(description);
    }
}

/// A handler whose arguments `A` and whose result implement [`Describe`].
pub(crate) trait DescribedHandler<A> {
    fn description(tag: &str) -> Description;
}

macro_rules! described_handlers {
    ($(($($argument:ident)*))+) => {$(
        impl<H, F, $($argument: Describe),*> DescribedHandler<($($argument,)*)> for H
        where
            H: FnOnce($($argument),*) -> F,
            F: Future<Output: Describe>,
        {
            fn description(tag: &str) -> Description {
                let name = std::any::type_name::<H>().rsplit("::").next().filter(|name| !name.starts_with('{'));
                let mut description = Description::new(tag, name);
                $($argument::describe(&mut description);)*
                F::Output::describe(&mut description);
                description
            }
        }
    )+};
}
described_handlers!(() (A) (A B) (A B C) (A B C D));

/// The document of all documented routes.
pub(crate) fn document(routes: &[Route]) -> Value {
    let license = LicenseBuilder::new().name("Apache-2.0").identifier(Some("Apache-2.0")).build();
    let info = InfoBuilder::new()
        .title("Tidemill")
        .description(Some(
            "The subset of the Camunda 8 Orchestration Cluster API that Tidemill implements, \
            and its management API.",
        ))
        .version(env!("CARGO_PKG_VERSION"))
        .license(Some(license));
    let described = || routes.iter().filter_map(|route| Some((route, route.description.as_ref()?)));
    let mut schemas = BTreeMap::from([(ProblemDetail::name().into_owned(), ProblemDetail::schema())]);
    for (name, schema) in described().flat_map(|(_, description)| &description.schemas) {
        assert!(
            schemas.entry(name.clone()).or_insert_with(|| schema.clone()) == schema,
            "two schemas are named {name}"
        );
    }
    let components = ComponentsBuilder::new().schemas_from_iter(schemas).build();
    let mut document = OpenApiBuilder::new().info(info).components(Some(components)).build();
    let problem = Content::new(Some(Ref::from_schema_name(ProblemDetail::name())));
    let error = ResponseBuilder::new().description("An error").content(PROBLEM_JSON, problem).build();
    // The format of these errors depends on the route and on the header `Accept`.
    let any_error = ResponseBuilder::new()
        .description(format!("An error; ProblemDetail with `Accept: {PROBLEM_JSON}`"))
        .build();
    // An ID is the name of a handler. It must be unique, and a new management route must not take that of another.
    let id_of = |route: &Route| {
        route
            .description
            .as_ref()?
            .operation
            .operation_id
            .clone()
            .filter(|_| is_api_path(&route.operation.path))
    };
    let ids = Vec::from_iter(routes.iter().filter_map(id_of));
    for (route, description) in described() {
        let mut operation = OperationBuilder::from(description.operation.clone())
            .summary(Some(&route.summary))
            .operation_id(id_of(route).filter(|id| ids.iter().filter(|other| *other == id).count() == 1))
            .response(
                "default",
                if is_api_path(&route.operation.path) { &error } else { &any_error }.clone(),
            );
        for name in route.operation.path.split(['{', '}']).skip(1).step_by(2) {
            let parameter =
                ParameterBuilder::new().name(name).parameter_in(ParameterIn::Path).required(Required::True);
            operation = operation.parameter(parameter.schema(Some(plain(Type::String))));
        }
        let method = match route.operation.method.as_str() {
            "GET" => HttpMethod::Get,
            "PUT" => HttpMethod::Put,
            "PATCH" => HttpMethod::Patch,
            "DELETE" => HttpMethod::Delete,
            _ => HttpMethod::Post,
        };
        document.paths.add_path_operation(&route.operation.path, vec![method], operation.build());
    }
    let mut document = serde_json::to_value(document).expect("the document is JSON");
    refine(&mut document);
    document
}

/// Corrects what the derived schemas cannot know.
fn refine(schema: &mut Value) {
    match schema {
        Value::Array(items) => return items.iter_mut().for_each(refine),
        Value::Object(members) => {
            // Generators of clients fail on tuples, and the names of members are always strings.
            if let Some(Value::Array(items)) = members.remove("prefixItems") {
                members.insert("items".to_owned(), json!({"anyOf": items}));
            }
            members.retain(|name, value| name != "propertyNames" && !(name == "default" && value.is_null()));
            members.values_mut().for_each(refine);
        }
        _ => return,
    }
    let mut required = schema["required"].as_array().cloned().unwrap_or_default();
    let Some(Value::Object(properties)) = schema.get_mut("properties") else { return };
    for name in Vec::from_iter(properties.keys().cloned()) {
        let (is_required, property) = (required.iter().any(|it| *it == name), &mut properties[&name]);
        // Such a default only serves to parse the responses of earlier releases.
        if let (Value::Object(keywords), true) = (&mut *property, is_required) {
            keywords.remove("default");
        }
        // A key that is a number is repeated as a string.
        if is_key_name(&name) && property["format"] == "int64" {
            required.extend(is_required.then(|| format!("{name}{KEY_TEXT_SUFFIX}").into()));
            properties.insert(name + KEY_TEXT_SUFFIX, json!({"type": "string"}));
        }
    }
    if !required.is_empty() {
        schema["required"] = required.into();
    }
}
