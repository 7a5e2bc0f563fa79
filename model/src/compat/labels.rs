//! Pure: labels that are reserved for stored fields.

use serde::de::DeserializeOwned;
use serde::{Serialize, ser};

use crate::extensions::Extensions;
use crate::labels::Labels;

pub(super) const SLOT_RECORD: &str = "swarmnet.slot";
pub(super) const LAST_NODE: &str = "swarmnet.slot.node";
pub(super) const REPLACES: &str = "swarmnet.slot.replaces";
pub(super) const EXTENSION: &str = "swarmnet.extension.";

/// Returns a user's labels for a task, a node or the swarm, without those that decoding would take for fields.
pub fn without_reserved(labels: &Labels) -> Labels {
    let mut labels = labels.clone();
    labels.retain(|name, _| {
        !name.starts_with(EXTENSION) && ![SLOT_RECORD, LAST_NODE, REPLACES].contains(&name.as_str())
    });
    labels
}

pub(super) fn take_extensions(labels: &mut Labels) -> Extensions {
    let mut extensions = Extensions::new();
    labels.retain(|label, value| {
        let name = label.strip_prefix(EXTENSION);
        extensions.extend(name.map(|name| (name.to_owned(), value.clone())));
        name.is_none()
    });
    extensions
}

/// Removes and returns an entry. An entry that `parse` does not understand stays.
pub(super) fn take<T>(entries: &mut Labels, name: &str, parse: fn(&str) -> Option<T>) -> Option<T> {
    let value = parse(entries.get(name)?)?;
    entries.remove(name);
    Some(value)
}

pub(super) fn put_json<T: Serialize + Default + PartialEq, E: ser::Error>(
    extensions: &mut Extensions,
    name: &str,
    value: &T,
) -> Result<(), E> {
    if *value != T::default() {
        extensions.insert(name.to_owned(), serde_json::to_string(value).map_err(E::custom)?);
    }
    Ok(())
}

/// Moves an entry into a field. Without a valid entry, the field keeps its value.
pub(super) fn read<T>(
    entries: &mut Labels,
    name: &str,
    field: &mut T,
    parse: fn(&str) -> Option<T>,
) {
    if let Some(value) = take(entries, name, parse) {
        *field = value;
    }
}

pub(super) fn read_json<T: DeserializeOwned>(entries: &mut Labels, name: &str, field: &mut T) {
    read(entries, name, field, |text| serde_json::from_str(text).ok());
}
