//! Pure: deserializers that accept any JSON. Versions of Compose differ in the types that they write, so a value of
//! an unexpected type counts as absent. If it is passed on, `docker stack deploy` validates it.

use std::fmt;
use std::ops::Deref;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::document::{items, members, text};

/// String, number or boolean as text; empty for null.
#[derive(Default, Deserialize)]
#[serde(from = "Value")]
pub(crate) struct Text(String);

impl Text {
    /// Returns the text without the escapes that protect `$` from interpolation.
    pub(crate) fn literal(&self) -> String {
        self.replace("$$", "$")
    }
}

impl From<Value> for Text {
    fn from(value: Value) -> Self {
        Self(text(&value))
    }
}

impl Deref for Text {
    type Target = String;

    fn deref(&self) -> &String {
        &self.0
    }
}

impl PartialEq<&str> for Text {
    fn eq(&self, other: &&str) -> bool {
        self.0 == *other
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Members of an object in the order of the document, which determines the order of the stack and the notes.
#[derive(Default)]
pub(crate) struct ByName<T>(Vec<(String, T)>);

impl<T> ByName<T> {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &(String, T)> {
        self.0.iter()
    }

    pub(crate) fn get(&self, name: &str) -> Option<&T> {
        self.iter().find(|(key, _)| key == name).map(|(_, member)| member)
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Reads a struct of `schema.rs`. Later edits of the document do not change the result.
pub(crate) fn read<T: DeserializeOwned + Default>(value: &Value) -> T {
    // Serde would fill the fields from the items of an array.
    if !value.is_object() {
        return T::default();
    }
    T::deserialize(value).expect("each field of the schema accepts any value")
}

pub(super) fn or_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: DeserializeOwned + Default,
{
    let value = Value::deserialize(deserializer)?;
    Ok(T::deserialize(value).unwrap_or_default())
}

pub(super) fn object<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: DeserializeOwned + Default,
{
    let value = Value::deserialize(deserializer)?;
    Ok(read(&value))
}

pub(super) fn optional_object<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: Deserializer<'de>,
    T: DeserializeOwned + Default,
{
    let value = Value::deserialize(deserializer)?;
    Ok((!value.is_null()).then(|| read(&value)))
}

pub(super) fn objects<'de, D, T>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    D: Deserializer<'de>,
    T: DeserializeOwned + Default,
{
    let value = Value::deserialize(deserializer)?;
    Ok(items(&value).iter().map(read).collect())
}

pub(super) fn named_objects<'de, D, T>(deserializer: D) -> Result<ByName<T>, D::Error>
where
    D: Deserializer<'de>,
    T: DeserializeOwned + Default,
{
    let value = Value::deserialize(deserializer)?;
    Ok(ByName(members(&value).map(|(name, member)| (name.clone(), read(member))).collect()))
}
