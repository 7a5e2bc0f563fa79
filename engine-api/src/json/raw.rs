//! Pure: JSON with the keys in the order written, duplicates included.

use std::cell::Cell;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

use crate::error::ApiError;
use crate::limits::LIST_ELEMENTS_MAX;

/// JSON value as written.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Raw {
    /// Null, truth, number or text.
    Plain(Value),
    List(Vec<Self>),
    Object(Vec<(String, Self)>),
}

impl From<Raw> for Value {
    fn from(raw: Raw) -> Self {
        match raw {
            Raw::Plain(value) => value,
            Raw::List(list) => Self::Array(list.into_iter().map(Self::from).collect()),
            Raw::Object(members) => {
                Self::Object(members.into_iter().map(|(k, v)| (k, Self::from(v))).collect())
            }
        }
    }
}

/// Reads a single JSON value. The parser limits the nesting to 128 levels.
pub(super) fn parse(text: &[u8], members_max: usize) -> Result<Raw, ApiError> {
    let mut reader = serde_json::Deserializer::from_slice(text);
    let elements = Counter::new("list elements", LIST_ELEMENTS_MAX);
    let members = Counter::new("object members", members_max);
    let raw = RawVisitor { elements: &elements, members: &members }
        .deserialize(&mut reader)
        .map_err(|error| {
            ApiError::bad_request(if error.is_eof() {
                "invalid JSON: got EOF while reading request body".to_owned()
            } else {
                format!("invalid JSON: {error}")
            })
        })?;
    match reader.end() {
        Ok(()) => Ok(raw),
        Err(_) => Err(ApiError::bad_request("unexpected content after JSON")),
    }
}

/// Count of one kind of parts in the whole request.
struct Counter {
    name: &'static str,
    limit: usize,
    count: Cell<usize>,
}

impl Counter {
    fn new(name: &'static str, limit: usize) -> Self {
        Self { name, limit, count: Cell::new(0) }
    }

    fn add_one<E: Error>(&self) -> Result<(), E> {
        if self.count.get() == self.limit {
            return Err(E::custom(format!("a request has at most {} {}", self.limit, self.name)));
        }
        self.count.set(self.count.get() + 1);
        Ok(())
    }
}

/// Reader of a value. It stops at a limit, before the rest of the request takes any memory.
#[derive(Clone, Copy)]
struct RawVisitor<'a> {
    elements: &'a Counter,
    members: &'a Counter,
}

impl<'de> DeserializeSeed<'de> for RawVisitor<'_> {
    type Value = Raw;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Raw, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for RawVisitor<'_> {
    type Value = Raw;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any JSON value")
    }

    fn visit_unit<E: Error>(self) -> Result<Raw, E> {
        Ok(Raw::Plain(Value::Null))
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Raw, E> {
        Ok(Raw::Plain(value.into()))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Raw, E> {
        Ok(Raw::Plain(value.into()))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Raw, E> {
        Ok(Raw::Plain(value.into()))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Raw, E> {
        Ok(Raw::Plain(value.into()))
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Raw, E> {
        Ok(Raw::Plain(value.into()))
    }

    fn visit_string<E: Error>(self, value: String) -> Result<Raw, E> {
        Ok(Raw::Plain(value.into()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Raw, A::Error> {
        let mut list = Vec::new();
        while let Some(element) = elements.next_element_seed(self)? {
            self.elements.add_one()?;
            list.push(element);
        }
        Ok(Raw::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Raw, A::Error> {
        let mut members = Vec::new();
        while let Some(key) = entries.next_key()? {
            self.members.add_one()?;
            members.push((key, entries.next_value_seed(self)?));
        }
        Ok(Raw::Object(members))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEMBERS_MAX: usize = 10;

    fn refusal(text: &str) -> Option<String> {
        parse(text.as_bytes(), MEMBERS_MAX).err().map(|error| error.message().to_owned())
    }

    #[test]
    fn the_elements_of_all_lists_count_together() {
        let list = |length| format!("[{}]", vec!["{}"; length].join(","));
        assert_eq!(refusal(&list(LIST_ELEMENTS_MAX)), None);
        let halves = format!(r#"{{"a":{0},"b":{0}}}"#, list(LIST_ELEMENTS_MAX / 2 + 1));
        for text in [list(LIST_ELEMENTS_MAX + 1), halves] {
            assert!(refusal(&text).unwrap().contains("list elements"));
        }
    }

    #[test]
    fn the_members_of_all_objects_count_together() {
        let object = |length| format!("{{{}}}", vec![r#""a":"""#; length].join(","));
        assert_eq!(refusal(&object(MEMBERS_MAX)), None);
        let halves = format!("[{0},{0}]", object(MEMBERS_MAX / 2 + 1));
        for text in [object(MEMBERS_MAX + 1), halves] {
            assert!(refusal(&text).unwrap().contains("at most 10 object members"));
        }
    }
}
