//! Errors of texts that cannot be expanded.

/// Error for a text that cannot be expanded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("template: expansion:{line}: {fault}")]
pub struct TemplateError {
    /// Line of the text, from 1.
    pub line: usize,
    pub fault: TemplateFault,
}

/// Fault in a text with placeholders.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TemplateFault {
    #[error("unclosed action")]
    Unclosed,
    #[error("unterminated quoted string")]
    UnterminatedText,
    #[error("unexpected EOF")]
    EndOfText,
    #[error("unexpected {0}")]
    Unexpected(String),
    #[error("missing value for command")]
    MissingValue,
    #[error("function \"{0}\" not defined")]
    NoFunction(String),
    #[error("{0} is not supported")]
    NotSupported(String),
    #[error("can't give argument to non-function")]
    NotAFunction,
    #[error("wrong number or types of arguments for {0}")]
    Arguments(String),
    #[error("can't evaluate field {field} (fields: {known})")]
    NoField { field: String, known: &'static str },
    #[error("map has no entry for key \"{0}\"")]
    MissingKey(String),
    #[error("not a string: specify one of its fields: {known}")]
    NotPrintable { known: &'static str },
    #[error("{kind} target {target} not found")]
    NoFile { kind: &'static str, target: String },
    #[error("{kind} target {target} is not UTF-8 text")]
    NotText { kind: &'static str, target: String },
    #[error("nested too deeply")]
    TooDeep,
    #[error("the result is longer than {0} bytes")]
    TooLong(usize),
    #[error("the placeholders read more than {0} bytes")]
    ReadsTooMuch(usize),
}
