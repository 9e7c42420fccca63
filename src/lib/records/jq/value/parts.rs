//! Looks into a value for the checks around an expression. Nothing here fails on binary data.

use super::{Array, Object, Text, Value};

impl<'a> Value<'a> {
    /// Returns a member of an object.
    pub fn member(&self, name: &str) -> Option<Value<'a>> {
        match self {
            Value::Object(Object::Parsed(node)) => node.member(name).map(|child| child.value()),
            Value::Object(Object::Lazy(object, _)) => object.member(name),
            Value::Object(Object::Assigned(record)) => record.member(name),
            Value::Object(Object::Built(members)) => members.get(name).cloned(),
            _ => None,
        }
    }

    /// Like [`Value::member`], with a name that lives as long as the value.
    pub fn entry(&self, name: &str) -> Option<(Text<'a>, Value<'a>)> {
        match self {
            Value::Object(Object::Parsed(node)) => {
                node.member(name).map(|it| (it.name(), it.value()))
            }
            Value::Object(Object::Lazy(object, _)) => {
                let name = object.names().iter().find(|known| **known == name)?;
                Some((Text::Borrowed(name), object.member(name)?))
            }
            _ => self.member(name).map(|value| (name.to_owned().into(), value)),
        }
    }

    /// Calls `each` with each item, or with the name and the value of each member.
    pub fn visit_children(&self, each: &mut dyn FnMut(Option<Text<'a>>, Value<'a>)) {
        match self {
            Value::Array(Array::Parsed(node)) => {
                for child in node.children() {
                    each(None, child.value());
                }
            }
            Value::Array(Array::Built(items)) => {
                for item in items.iter() {
                    each(None, item.clone());
                }
            }
            Value::Object(Object::Parsed(node)) => {
                for child in node.children() {
                    each(Some(child.name()), child.value());
                }
            }
            Value::Object(Object::Lazy(object, _)) => {
                for name in object.names() {
                    if let Some(value) = object.member(name) {
                        each(Some(Text::Borrowed(name)), value);
                    }
                }
            }
            Value::Object(object @ (Object::Assigned(_) | Object::Built(_))) => {
                for (name, value) in object.members().iter() {
                    each(Some(name.clone()), value.clone());
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }

    /// Returns whether `test` holds for the value or a nested one. It also gets the name of the
    /// innermost member around that. `name` is that of the value itself.
    pub fn any_part(
        &self,
        name: Option<&str>,
        test: &mut dyn FnMut(Option<&str>, &Value<'a>) -> bool,
    ) -> bool {
        let mut is_found = test(name, self);
        if !is_found && self.is_container() {
            self.visit_children(&mut |own_name, child| {
                is_found = is_found || child.any_part(own_name.as_deref().or(name), test);
            });
        }
        is_found
    }
}
