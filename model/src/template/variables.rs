//! Pure: secrets in environment variables, as in `DB_URL=postgres://app:{{secret "db"}}@db`.

use super::eval::{Facts, TaskData, expand_with, variable};
use super::{TemplateError, TemplateFault};
use crate::secrets::file_object::{FileData, FileReference};
use crate::secrets::secret_bytes::SecretBytes;
use crate::task::container::ContainerSpec;

pub fn has_secret_variables(container: &ContainerSpec) -> bool {
    container.env.iter().any(|text| reads_secret(text))
}

/// True if a placeholder of the text calls the function `secret`.
pub fn reads_secret(text: &str) -> bool {
    let actions = text.split("{{").skip(1).filter_map(|rest| rest.split("}}").next());
    let is_separator = |character: char| character.is_whitespace() || "(|)".contains(character);
    actions.flat_map(|action| action.split(is_separator)).any(|word| word == "secret")
}

pub(super) fn expand(
    text: &str,
    files: &[(FileReference, FileData)],
    facts: Facts<'_>,
) -> Result<String, TemplateError> {
    if !reads_secret(text) {
        return expand_with(text, &facts);
    }
    let files: Vec<_> =
        files.iter().map(|(reference, data)| (reference.clone(), without_line_end(data))).collect();
    let data = Some(TaskData { files: &files, env: &[] });
    let expanded = expand_with(text, &Facts { data, ..facts })?;
    // The runtime's own error about such a value would quote it.
    if expanded.contains('\0') || !expanded.contains('=') || expanded.starts_with('=') {
        let fault = TemplateFault::NotText { kind: "variable", target: variable(text).to_owned() };
        return Err(TemplateError { line: 1, fault });
    }
    Ok(expanded)
}

/// Removes the line end that `echo` and editors add, as the images that read `PASSWORD_FILE` do.
fn without_line_end(data: &FileData) -> FileData {
    let bytes = data.bytes.expose();
    let line = bytes.strip_suffix(b"\r\n").or(bytes.strip_suffix(b"\n")).unwrap_or(bytes);
    FileData { bytes: SecretBytes::new(line.to_vec()), is_template: false }
}
