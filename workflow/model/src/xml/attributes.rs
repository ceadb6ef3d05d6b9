//! Reads and checks the attributes of a start tag.

use std::collections::HashSet;

use quick_xml::XmlVersion;
use quick_xml::events::BytesStart;
use quick_xml::name::ResolveResult;
use quick_xml::reader::NsReader;

use super::error::LONE_AMPERSAND;
use super::{Attribute, is_xml_char};
use crate::limits::XML_ATTRIBUTES_MAX;

/// Reads the attributes. Adds the prefixes that they declare to `prefixes`.
pub(super) fn read(
    reader: &NsReader<&[u8]>,
    tag: &BytesStart<'_>,
    prefixes: &mut HashSet<Box<str>>,
) -> Result<Vec<Attribute>, String> {
    let mut found: Vec<Attribute> = Vec::new();
    let name = tag.name();
    let element: &str = name.as_ref();
    for attribute in tag.attributes().with_checks(false) {
        let attribute = attribute.map_err(|e| e.to_string())?;
        if found.len() >= XML_ATTRIBUTES_MAX {
            return Err(format!("More than {XML_ATTRIBUTES_MAX} attributes on one element"));
        }
        let written = attribute.key.as_ref();
        if attribute.key.as_namespace_binding().is_some() {
            prefixes.insert(written.strip_prefix("xmlns:").unwrap_or_default().into());
            continue;
        }
        if found.iter().any(|other| &*other.written == written) {
            return Err(format!("Attribute \"{written}\" was already specified for element \"{element}\"."));
        }
        check_value(&attribute.value, written, element)?;
        let value = attribute.normalized_value(XmlVersion::Implicit1_0).map_err(|e| e.to_string())?;
        if let Some(bad) = value.chars().find(|c| !is_xml_char(*c)) {
            return Err(format!(
                "An invalid XML character (Unicode: 0x{:x}) was found in the value of attribute \"{written}\" and \
                 element is \"{element}\".",
                bad as u32
            ));
        }
        let (resolved, local) = reader.resolver().resolve_attribute(attribute.key);
        if let ResolveResult::Unknown(prefix) = &resolved {
            return Err(format!(
                "The prefix \"{prefix}\" for attribute \"{written}\" associated with an element type \"{element}\" is \
                 not bound."
            ));
        }
        let name: Box<str> = local.as_ref().into();
        let namespace = super::parse::namespace(&resolved);
        found.push(Attribute {
            namespace,
            name,
            written: written.into(),
            value: value.into(),
            is_read: false.into(),
        });
    }
    Ok(found)
}

/// Checks a raw value: references must be valid, and it must not contain `<`.
fn check_value(value: &str, attribute: &str, element: &str) -> Result<(), String> {
    if value.contains('<') {
        return Err(format!(
            "The value of attribute \"{attribute}\" associated with an element type \"{element}\" must not contain \
             the '<' character."
        ));
    }
    for (at, _) in value.match_indices('&') {
        let rest = &value[at + 1..];
        if rest.starts_with('#') {
            continue;
        }
        let is_part = |c: char| c.is_alphanumeric() || matches!(c, '_' | '-' | '.' | ':');
        let name = &rest[..rest.find(|c| !is_part(c)).unwrap_or(rest.len())];
        if name.is_empty() {
            return Err(LONE_AMPERSAND.to_owned());
        }
        if !rest[name.len()..].starts_with(';') {
            return Err(format!("The reference to entity \"{name}\" must end with the ';' delimiter."));
        }
        if quick_xml::escape::resolve_predefined_entity(name).is_none() {
            return Err(format!("The entity \"{name}\" was referenced, but not declared."));
        }
    }
    Ok(())
}
