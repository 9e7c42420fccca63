//! Separates the fields of a proto2 message whose default JSON names are equal, such as `user_id`
//! and `userId`.
//!
//! `protoc` only warns about them, but `prost-reflect` rejects the file.

use std::collections::HashMap;

use prost_reflect::prost::Message as _;
use prost_reflect::prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorProto};
use prost_reflect::{DynamicMessage, ReflectMessage as _, Value};

use super::camel_case;

/// Makes the name of each such field its JSON name. Two equal `json_name` options remain an error,
/// as in `protoc`.
pub(super) fn make_distinct(descriptor: &mut FileDescriptorProto, encoded: Option<&mut Vec<u8>>) {
    let mut is_changed = false;
    let mut pending: Vec<&mut DescriptorProto> = descriptor.message_type.iter_mut().collect();
    while let Some(message) = pending.pop() {
        if rename_conflicts(&mut message.field) {
            is_changed = true;
        }
        pending.extend(&mut message.nested_type);
    }
    // Unlike the descriptor, a dynamic message keeps the custom options of the encoded file.
    if is_changed
        && let Some(encoded) = encoded
        && let Ok(mut file) = DynamicMessage::decode(descriptor.descriptor(), &encoded[..])
    {
        copy_json_names(&descriptor.message_type, children(&mut file, "message_type"));
        *encoded = file.encode_to_vec();
    }
}

/// Returns whether there were any.
fn rename_conflicts(fields: &mut [FieldDescriptorProto]) -> bool {
    let json_name = |field: &FieldDescriptorProto| {
        field.json_name.clone().unwrap_or_else(|| camel_case(field.name()))
    };
    let mut counts: HashMap<String, usize> = HashMap::new();
    for field in fields.iter() {
        *counts.entry(json_name(field)).or_default() += 1;
    }
    let mut is_changed = false;
    for field in fields {
        let name = json_name(field);
        if counts[&name] > 1 && name == camel_case(field.name()) {
            field.json_name = field.name.clone();
            is_changed = true;
        }
    }
    is_changed
}

fn copy_json_names(messages: &[DescriptorProto], targets: Vec<&mut DynamicMessage>) {
    for (message, target) in messages.iter().zip(targets) {
        for (field, target) in message.field.iter().zip(children(target, "field")) {
            if let Some(name) = &field.json_name {
                target.set_field_by_name("json_name", Value::String(name.clone()));
            }
        }
        copy_json_names(&message.nested_type, children(target, "nested_type"));
    }
}

/// Returns the messages in a repeated field.
fn children<'a>(parent: &'a mut DynamicMessage, field: &str) -> Vec<&'a mut DynamicMessage> {
    let list = parent.get_field_by_name_mut(field).and_then(Value::as_list_mut);
    list.into_iter().flatten().filter_map(Value::as_message_mut).collect()
}
