//! Pure: an object that is read by its typed fields, and passed on with all its fields.

use std::ops::Deref;

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

/// JSON with a typed view. An update replaces a whole spec, so the fields that `T` lacks must survive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Document<T> {
    fields: T,
    json: Value,
}

impl<T: DeserializeOwned> Document<T> {
    pub fn json(&self) -> &Value {
        &self.json
    }

    /// Replaces a field of `T`. Only the setters beside `T` call this, with a value of the field's type.
    pub(crate) fn set(&mut self, path: &[&str], value: Value) {
        let mut place = &mut self.json;
        for key in path {
            if !place.is_object() {
                *place = Value::Null;
            }
            place = &mut place[key];
        }
        *place = value;
        self.fields = T::deserialize(&self.json).expect("a setter writes the type of its field");
    }
}

impl<T> Deref for Document<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.fields
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Document<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Value::deserialize(deserializer)?;
        let fields = T::deserialize(&json).map_err(D::Error::custom)?;
        Ok(Self { fields, json })
    }
}

impl<T> Serialize for Document<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.json.serialize(serializer)
    }
}
