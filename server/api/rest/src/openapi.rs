//! Derives the OpenAPI document from the routes and from the signatures of their handlers.

use axum::Json;
use axum::extract::{Path, State};
use http::{StatusCode, Uri};
use utoipa::ToSchema;
use utoipa::openapi::path::{HttpMethod, Operation, OperationBuilder, ParameterBuilder, ParameterIn};
use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::{
    ComponentsBuilder, Content, InfoBuilder, LicenseBuilder, ObjectBuilder, OpenApi, OpenApiBuilder, Ref,
    RefOr, Required, ResponseBuilder, Schema, Type,
};

use crate::Route;
use crate::extract::{Caller, Context};
use crate::json_body::{Body, Optional, SearchBody};
use crate::key::KeyOf;
use crate::problem::Problem;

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
    /// Registers the schema of `T`, and returns a reference to it.
    pub(crate) fn schema<T: ToSchema>(&mut self) -> RefOr<Schema> {
        if T::name() == "Value" {
            return plain(Type::Object);
        }
        self.schemas.push((T::name().into_owned(), T::schema()));
        T::schemas(&mut self.schemas);
        Ref::from_schema_name(T::name()).into()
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
impl Describe for Uri {}
impl Describe for crate::QueryParams {}
impl Describe for Caller {}
impl Describe for Context {}
impl Describe for KeyOf {}
impl Describe for Problem {}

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
        Optional::<serde_json::Value>::describe(description);
    }
}

impl<T: ToSchema> Describe for Json<T> {
    fn describe(description: &mut Description) {
        let schema = description.schema::<T>();
        description.response(200, Some((JSON, schema)));
    }
}

impl<T: Describe> Describe for Result<T, Problem> {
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
                let operation = OperationBuilder::new().tag(tag).operation_id(name).build();
                let mut description = Description { operation, schemas: Vec::new() };
                $($argument::describe(&mut description);)*
                F::Output::describe(&mut description);
                description
            }
        }
    )+};
}
described_handlers!(() (A) (A B) (A B C) (A B C D));

/// The document of all documented routes.
pub(crate) fn document(routes: &[Route]) -> OpenApi {
    let license = LicenseBuilder::new().name("Apache-2.0").identifier(Some("Apache-2.0")).build();
    let info = InfoBuilder::new()
        .title("Tidemill")
        .description(Some("The subset of the Camunda 8 Orchestration Cluster API that Tidemill implements."))
        .version(env!("CARGO_PKG_VERSION"))
        .license(Some(license));
    let schemas = routes
        .iter()
        .flat_map(|route| &route.description)
        .flat_map(|description| description.schemas.clone());
    let components = ComponentsBuilder::new().schemas_from_iter(schemas).build();
    let mut document = OpenApiBuilder::new().info(info).components(Some(components)).build();
    for (route, description) in routes.iter().filter_map(|route| Some((route, route.description.as_ref()?))) {
        let mut operation =
            OperationBuilder::from(description.operation.clone()).summary(Some(&route.summary));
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
    document
}
