//! VARIABLE_DOCUMENT UPDATE: sets variables of one scope, or in the scopes in which they exist.

use tidemill_record::value::VariableDocumentValue;
use tidemill_record::{RejectionType, ValueType, VariableDocumentIntent, VariableDocumentUpdateSemantic};

use super::decode;
use crate::behavior::variables::{self, Writer};
use crate::context::{Context, Outcome};
use crate::instance::Instance;

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: VariableDocumentValue<'_> = decode(context, body)?;
    let scope_key = value.scope_key;
    let Some(row) = context.state.element(scope_key) else {
        let reason = format!(
            "Expected to update variables for element with key '{scope_key}', but no such element was found"
        );
        return context.reject(RejectionType::NotFound, &reason, body);
    };
    if !value.variables.is_well_formed() {
        let reason = "Expected to update variables, but they are no document";
        return context.reject(RejectionType::InvalidArgument, reason, body);
    }
    let definition =
        context.definition(row.process_definition_key).expect("the definition of an instance exists");
    let instance = Instance::from_row(&definition, scope_key, &row);
    let (owner, document) = ((&instance).into(), value.variables.0);
    match value.update_semantics {
        VariableDocumentUpdateSemantic::Local => {
            variables::merge_local(context, &owner, scope_key, document);
        }
        VariableDocumentUpdateSemantic::Propagate => {
            variables::merge(context, &owner, Writer::Client, scope_key, document);
        }
    }
    let key = context.next_key();
    let written = context.event(key, ValueType::VariableDocument, VariableDocumentIntent::Updated, &value);
    context.respond(written);
    Ok(())
}
