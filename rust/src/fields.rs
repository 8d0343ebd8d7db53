//! JSON objects on their way to the engine. Builders change them, and users' values stay text.

use crate::Timestamp;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

/// The engine refuses a time after the year 9999, so `Duration::MAX` counts as 1,000 years.
const DURATION_MAX: Duration = Duration::from_secs(1000 * 365 * 86_400);

/// The text of a JSON value. An absent value has an empty text.
#[derive(Clone, Default)]
pub(crate) struct Json(pub String);

impl Json {
    pub fn or_null(&self) -> &str {
        if self.0.is_empty() { "null" } else { &self.0 }
    }

    pub fn is_null(&self) -> bool {
        self.or_null() == "null"
    }

    /// Reads a field whose type depends on its message. Any other type gives 0.
    pub fn number(&self) -> u64 {
        self.0.parse().unwrap_or(0)
    }

    /// Reads a field whose type depends on its message. Any other type gives an empty text.
    pub fn text(&self) -> String {
        serde_json::from_str(&self.0).unwrap_or_default()
    }
}

impl<'de> Deserialize<'de> for Json {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self(<&RawValue>::deserialize(deserializer)?.get().to_owned()))
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Field {
    Absent,
    Json(String),
    List(Vec<Field>),
    Object(Fields),
}

impl Field {
    pub fn of(plain: &(impl Serialize + ?Sized)) -> Self {
        Self::Json(serde_json::to_string(plain).expect("texts and numbers are JSON"))
    }

    pub fn or_null(value: Option<impl Into<Self>>) -> Self {
        value.map_or_else(|| Self::of(&()), Into::into)
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::Absent => {}
            Self::Json(text) => out.extend_from_slice(text.as_bytes()),
            Self::Object(fields) => fields.write(out),
            Self::List(items) => {
                out.push(b'[');
                for item in items {
                    item.write(out);
                    out.push(b',');
                }
                close(out, b']');
            }
        }
    }
}

fn close(out: &mut Vec<u8>, bracket: u8) {
    out.pop_if(|last| *last == b',');
    out.push(bracket);
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Fields {
    /// The `type` of a message or a command.
    pub tag: &'static str,
    entries: Vec<(Cow<'static, str>, Field)>,
}

impl Fields {
    pub fn tagged(tag: &'static str) -> Self {
        Self { tag, entries: vec![("type".into(), tag.into())] }
    }

    pub fn one(name: &'static str, value: impl Into<Field>) -> Self {
        Self::default().with(name, value)
    }

    pub fn with(mut self, name: impl Into<Cow<'static, str>>, value: impl Into<Field>) -> Self {
        self.set(name.into(), value.into());
        self
    }

    /// Sets a field. A list adds to an earlier list, and an object to an earlier object.
    pub fn set(&mut self, name: Cow<'static, str>, value: Field) {
        match (self.entries.iter_mut().find(|entry| entry.0 == name), value) {
            (_, Field::Absent) => {}
            (None, value) => self.entries.push((name, value)),
            (Some((_, Field::List(old))), Field::List(new)) => old.extend(new),
            (Some((_, Field::Object(old))), Field::Object(new)) => old.extend(new),
            (Some((_, old)), new) => *old = new,
        }
    }

    pub fn extend(&mut self, other: Self) {
        for (name, value) in other.entries {
            self.set(name, value);
        }
    }

    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().map(|entry| &*entry.0)
    }

    pub fn get(&self, name: &str) -> Option<&Field> {
        self.entries.iter().find(|entry| entry.0 == name).map(|entry| &entry.1)
    }

    /// Returns a copy of a user's value, which may be absent.
    pub fn json_of(&self, name: &str) -> Json {
        let Some(Field::Json(text)) = self.get(name) else { return Json::default() };
        Json(text.clone())
    }

    /// Removes a field if it has a certain value, and reports that.
    pub fn remove_equal(&mut self, name: &str, json: &Json) -> bool {
        let count = self.entries.len();
        self.entries
            .retain(|(key, value)| !matches!(value, Field::Json(text) if key == name && *text == json.0));
        self.entries.len() < count
    }

    pub fn text_of(&self, name: &str) -> Option<String> {
        let Field::Json(json) = self.get(name)? else { return None };
        serde_json::from_str(json).ok()
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        out.push(b'{');
        for (name, value) in &self.entries {
            serde_json::to_writer(&mut *out, name).expect("a text is JSON");
            out.push(b':');
            value.write(out);
            out.push(b',');
        }
        close(out, b'}');
    }
}

macro_rules! fields_from {
    ($($($kind:ty),+ => |$value:ident| $field:expr;)+) => {$($(
        impl From<$kind> for Field {
            fn from($value: $kind) -> Self {
                $field
            }
        }
    )+)+};
}

fields_from! {
    bool, i32, i64, u32, u64, usize, &str, &String, String, Timestamp, serde_json::Value => |value| Self::of(&value);
    BTreeMap<String, String> => |map| if map.is_empty() { Self::Absent } else { Self::of(&map) };
    Duration => |duration| format!("{}us", duration.min(DURATION_MAX).as_nanos().div_ceil(1000)).into();
    Json => |json| if json.0.is_empty() { Self::Absent } else { Self::Json(json.0) };
    Fields => |fields| Self::Object(fields);
    // The engine refuses the bytes of a path that is not UTF-8, whereas a lossy text would name another.
    &std::path::Path => |path| path.to_str().map_or_else(|| Self::of(path.as_os_str().as_encoded_bytes()), Self::of);
    // serde_json would write NaN as null, which has a meaning. The engine refuses this object.
    f64 => |number| if number.is_finite() { Self::of(&number) } else { Fields::one("not a finite number", true).into() };
}

impl<T: Into<Self>> From<Option<T>> for Field {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Absent, Into::into)
    }
}

impl<T: Into<Self>> From<Vec<T>> for Field {
    fn from(items: Vec<T>) -> Self {
        Self::List(items.into_iter().map(Into::into).collect())
    }
}
