//! Pure: evaluation of a template: syntax tree and facts → text.

use std::cell::Cell;
use std::collections::BTreeMap;

use super::parse::{Line, Node, Operand, Pipe, parse};
use super::{TemplateError, TemplateFault as Fault};
use crate::limits::{CONFIG_BYTES_BOUND, TEMPLATE_OUTPUT_MAX};
use crate::secrets::file_object::{FileData, FileObjectKind, FileReference};

/// Limit for all results of functions together, as a multiple of the longest output: `len` of a
/// secret makes a short text of a long text, and a template may call `len` thousands of times.
const READ_FACTOR: usize = 64;

/// Facts that only the data of secrets and configs may read.
#[derive(Clone, Copy, Debug)]
pub(super) struct TaskData<'a> {
    pub(super) files: &'a [(FileReference, FileData)],
    /// Environment variables, `NAME=VALUE`, without placeholders.
    pub(super) env: &'a [String],
}

/// Facts that placeholders read.
#[derive(Clone, Debug)]
pub(super) struct Facts<'a> {
    pub(super) service_id: &'a str,
    pub(super) service_name: &'a str,
    pub(super) service_labels: &'a BTreeMap<String, String>,
    pub(super) node_id: &'a str,
    pub(super) node_hostname: &'a str,
    pub(super) node_os: &'a str,
    pub(super) node_architecture: &'a str,
    pub(super) task_id: &'a str,
    pub(super) task_name: String,
    /// Number of the slot; for a global task, the node.
    pub(super) task_slot: String,
    /// `None` in texts of a spec.
    pub(super) data: Option<TaskData<'a>>,
}

impl Facts<'_> {
    /// Returns the largest result in bytes, for a text of a spec or for the data of a config.
    fn output_max(&self) -> usize {
        if self.data.is_some() { CONFIG_BYTES_BOUND } else { TEMPLATE_OUTPUT_MAX }
    }
}

pub(super) fn expand_with(text: &str, facts: &Facts<'_>) -> Result<String, TemplateError> {
    if !text.contains("{{") {
        return Ok(text.to_owned());
    }
    let error = |(line, fault)| TemplateError { line, fault };
    let nodes = parse(text).map_err(error)?;
    let mut run = Run { facts, text: String::new(), read: Cell::new(0) };
    run.whole(&nodes).map_err(error)?;
    Ok(run.text)
}

/// Value of an operand.
#[derive(Clone, Debug)]
enum Value<'a> {
    Text(String),
    Number(i64),
    Truth(bool),
    Labels(&'a BTreeMap<String, String>),
    Group(Group),
}

#[derive(Clone, Copy, Debug)]
enum Group {
    All,
    Service,
    Node,
    Platform,
    Task,
}

pub(super) struct Run<'a> {
    pub(super) facts: &'a Facts<'a>,
    pub(super) text: String,
    /// Bytes of all results of functions so far.
    read: Cell<usize>,
}

type Found<'a> = Result<Value<'a>, Fault>;

impl<'a> Run<'a> {
    /// Writes the text of the whole template.
    pub(super) fn whole(&mut self, nodes: &[Node]) -> Result<(), (Line, Fault)> {
        self.nodes(nodes, &Value::Group(Group::All))
    }

    fn nodes(&mut self, nodes: &[Node], dot: &Value<'a>) -> Result<(), (Line, Fault)> {
        for node in nodes {
            match node {
                Node::Text(text) => self.write(text).map_err(|fault| (1, fault))?,
                Node::Print(line, pipe) => {
                    let shown = self.pipe(pipe, dot).and_then(|value| show(&value));
                    let written = shown.and_then(|text| self.write(&text));
                    written.map_err(|fault| (*line, fault))?;
                }
                Node::If { line, pipe, rebind, then, other } => {
                    let value = self.pipe(pipe, dot).map_err(|fault| (*line, fault))?;
                    match (is_true(&value), rebind) {
                        (true, true) => self.nodes(then, &value)?,
                        (true, false) => self.nodes(then, dot)?,
                        (false, _) => self.nodes(other, dot)?,
                    }
                }
            }
        }
        Ok(())
    }

    fn write(&mut self, text: &str) -> Result<(), Fault> {
        let most = self.facts.output_max();
        if self.text.len() + text.len() > most {
            return Err(Fault::TooLong(most));
        }
        self.text.push_str(text);
        Ok(())
    }

    fn pipe(&self, pipe: &Pipe, dot: &Value<'a>) -> Found<'a> {
        let mut last = None;
        for command in pipe {
            last = Some(self.command(command, dot, last)?);
        }
        last.ok_or(Fault::MissingValue)
    }

    fn command(
        &self,
        operands: &[Operand],
        dot: &Value<'a>,
        piped: Option<Value<'a>>,
    ) -> Found<'a> {
        let (first, rest) = operands.split_first().ok_or(Fault::MissingValue)?;
        let Operand::Function(name) = first else {
            if !rest.is_empty() || piped.is_some() {
                return Err(Fault::NotAFunction);
            }
            return self.operand(first, dot);
        };
        let most = self.facts.output_max();
        let mut length = 0;
        let mut arguments = Vec::new();
        for argument in rest.iter().map(|operand| self.operand(operand, dot)).chain(piped.map(Ok)) {
            let argument = argument?;
            if let Value::Text(text) = &argument {
                length += text.len();
            }
            // Each argument may be a whole secret.
            if length > most {
                return Err(Fault::TooLong(most));
            }
            arguments.push(argument);
        }
        self.call(name, &arguments)
    }

    fn operand(&self, operand: &Operand, dot: &Value<'a>) -> Found<'a> {
        match operand {
            Operand::Field(fields) => self.fields(dot.clone(), fields),
            Operand::Root(fields) => self.fields(Value::Group(Group::All), fields),
            Operand::Text(text) => Ok(Value::Text(text.clone())),
            Operand::Number(number) => Ok(Value::Number(*number)),
            Operand::Truth(truth) => Ok(Value::Truth(*truth)),
            Operand::Function(name) => self.call(name, &[]),
            Operand::Pipe(pipe, fields) => self.fields(self.pipe(pipe, dot)?, fields),
        }
    }

    fn call(&self, name: &str, arguments: &[Value<'a>]) -> Found<'a> {
        let value = match (name, arguments, self.facts.data) {
            ("config" | "env" | "secret", _, None) => {
                return Err(Fault::NoFunction(name.to_owned()));
            }
            ("config", [Value::Text(target)], Some(data)) => {
                data.file(FileObjectKind::Config, target)?
            }
            ("secret", [Value::Text(target)], Some(data)) => {
                data.file(FileObjectKind::Secret, target)?
            }
            ("env", [Value::Text(name)], Some(data)) => data.variable(name),
            _ => call(name, arguments)?,
        };
        let most = self.facts.output_max();
        if let Value::Text(text) = &value {
            self.read.set(self.read.get() + text.len());
            if text.len() > most {
                return Err(Fault::TooLong(most));
            }
            if self.read.get() > most * READ_FACTOR {
                return Err(Fault::ReadsTooMuch(most * READ_FACTOR));
            }
        }
        Ok(value)
    }

    fn fields(&self, from: Value<'a>, fields: &[String]) -> Found<'a> {
        fields.iter().try_fold(from, |value, field| self.field(&value, field))
    }

    fn field(&self, value: &Value<'a>, field: &str) -> Found<'a> {
        let text = |text: &str| Ok(Value::Text(text.to_owned()));
        let facts = self.facts;
        let (group, known) = match value {
            Value::Labels(labels) => return entry(labels, field),
            Value::Group(group) => (group, group.fields()),
            Value::Text(_) | Value::Number(_) | Value::Truth(_) => {
                return Err(Fault::NoField { field: field.to_owned(), known: "none" });
            }
        };
        match (group, field) {
            (Group::All, "Service") => Ok(Value::Group(Group::Service)),
            (Group::All, "Node") => Ok(Value::Group(Group::Node)),
            (Group::All, "Task") => Ok(Value::Group(Group::Task)),
            (Group::Service, "ID") => text(facts.service_id),
            (Group::Service, "Name") => text(facts.service_name),
            (Group::Service, "Labels") => Ok(Value::Labels(facts.service_labels)),
            (Group::Node, "ID") => text(facts.node_id),
            (Group::Node, "Hostname") => text(facts.node_hostname),
            (Group::Node, "Platform") => Ok(Value::Group(Group::Platform)),
            (Group::Platform, "OS") => text(facts.node_os),
            (Group::Platform, "Architecture") => text(facts.node_architecture),
            (Group::Task, "ID") => text(facts.task_id),
            (Group::Task, "Name") => text(&facts.task_name),
            (Group::Task, "Slot") => text(&facts.task_slot),
            _ => Err(Fault::NoField { field: field.to_owned(), known }),
        }
    }
}

impl TaskData<'_> {
    /// Returns the text that the task reads at a target, with placeholders unexpanded.
    fn file<'a>(&self, kind: FileObjectKind, target: &str) -> Found<'a> {
        let (word, named) = (kind.as_str(), || target.to_owned());
        let is_there = |reference: &FileReference| {
            reference.kind == kind && reference.target.as_ref().is_some_and(|t| t.name == target)
        };
        let found = self.files.iter().find(|(reference, _)| is_there(reference));
        let (_, data) = found.ok_or_else(|| Fault::NoFile { kind: word, target: named() })?;
        let text = std::str::from_utf8(data.bytes.expose());
        let text = text.map_err(|_| Fault::NotText { kind: word, target: named() })?;
        Ok(Value::Text(text.to_owned()))
    }

    /// Returns the value of an environment variable, empty if the variable is not set.
    fn variable<'a>(&self, name: &str) -> Value<'a> {
        let found = self.env.iter().rfind(|entry| variable(entry) == name);
        let value = found.and_then(|entry| entry.split_once('=')).map_or("", |(_, value)| value);
        Value::Text(value.to_owned())
    }
}

impl Group {
    fn fields(self) -> &'static str {
        match self {
            Self::All => "Service, Node, Task",
            Self::Service => "ID, Name, Labels",
            Self::Node => "ID, Hostname, Platform",
            Self::Platform => "OS, Architecture",
            Self::Task => "ID, Name, Slot",
        }
    }
}

fn entry<'a>(labels: &'a BTreeMap<String, String>, key: &str) -> Found<'a> {
    let value = labels.get(key).cloned().map(Value::Text);
    value.ok_or_else(|| Fault::MissingKey(key.to_owned()))
}

fn is_true(value: &Value<'_>) -> bool {
    match value {
        Value::Text(text) => !text.is_empty(),
        Value::Number(number) => *number != 0,
        Value::Truth(truth) => *truth,
        Value::Labels(labels) => !labels.is_empty(),
        Value::Group(_) => true,
    }
}

fn show(value: &Value<'_>) -> Result<String, Fault> {
    match value {
        Value::Text(text) => Ok(text.clone()),
        Value::Number(number) => Ok(number.to_string()),
        Value::Truth(truth) => Ok(truth.to_string()),
        Value::Labels(labels) => {
            let entries: Vec<_> = labels.iter().map(|(k, v)| format!("{k}:{v}")).collect();
            Ok(format!("map[{}]", entries.join(" ")))
        }
        Value::Group(group) => Err(Fault::NotPrintable { known: group.fields() }),
    }
}

fn call<'a>(name: &str, arguments: &[Value<'a>]) -> Found<'a> {
    let wrong = || Fault::Arguments(name.to_owned());
    match (name, arguments) {
        ("join", [separator, parts @ ..]) => {
            let parts = parts.iter().map(show).collect::<Result<Vec<_>, _>>()?;
            Ok(Value::Text(parts.join(&show(separator)?)))
        }
        ("index", [Value::Labels(labels), Value::Text(key)]) => entry(labels, key),
        ("len", [Value::Text(text)]) => Ok(length(text.len())),
        ("len", [Value::Labels(labels)]) => Ok(length(labels.len())),
        ("eq", [first, others @ ..]) if !others.is_empty() => {
            let equal = others.iter().map(|other| equal(first, other));
            let equal = equal.collect::<Option<Vec<_>>>().ok_or_else(wrong)?;
            Ok(Value::Truth(equal.contains(&true)))
        }
        ("ne", [a, b]) => equal(a, b).map(|equal| Value::Truth(!equal)).ok_or_else(wrong),
        ("not", [value]) => Ok(Value::Truth(!is_true(value))),
        ("and", [.., last]) => {
            let no = arguments.iter().find(|value| !is_true(value));
            Ok(no.unwrap_or(last).clone())
        }
        ("or", [.., last]) => Ok(arguments.iter().find(|v| is_true(v)).unwrap_or(last).clone()),
        ("print" | "println", parts) => {
            let parts = parts.iter().map(show).collect::<Result<Vec<_>, _>>()?;
            let line = name == "println";
            let end = if line { "\n" } else { "" };
            Ok(Value::Text(parts.join(if line { " " } else { "" }) + end))
        }
        ("printf", [Value::Text(format), values @ ..]) => print_formatted(format, values),
        _ => Err(wrong()),
    }
}

fn length(of: usize) -> Value<'static> {
    Value::Number(i64::try_from(of).unwrap_or(i64::MAX))
}

/// Returns whether two values are equal; `None` if the values cannot be compared.
fn equal(a: &Value<'_>, b: &Value<'_>) -> Option<bool> {
    match (a, b) {
        (Value::Text(a), Value::Text(b)) => Some(a == b),
        (Value::Number(a), Value::Number(b)) => Some(a == b),
        (Value::Truth(a), Value::Truth(b)) => Some(a == b),
        _ => None,
    }
}

/// Formats verbs without width and precision: a width could request any size.
fn print_formatted(format: &str, values: &[Value<'_>]) -> Found<'static> {
    let wrong = || Fault::Arguments("printf".to_owned());
    let mut values = values.iter();
    let mut text = String::new();
    let mut chars = format.chars();
    while let Some(c) = chars.next() {
        if c != '%' {
            text.push(c);
            continue;
        }
        match chars.next() {
            Some('%') => text.push('%'),
            Some('s' | 'v') => text += &show(values.next().ok_or_else(wrong)?)?,
            Some('q') => text += &format!("{:?}", show(values.next().ok_or_else(wrong)?)?),
            Some('d') => match values.next() {
                Some(Value::Number(number)) => text += &number.to_string(),
                _ => return Err(wrong()),
            },
            other => {
                let verb = other.map(String::from).unwrap_or_default();
                return Err(Fault::NotSupported(format!("printf's \"%{verb}\"")));
            }
        }
    }
    if values.next().is_some() { Err(wrong()) } else { Ok(Value::Text(text)) }
}

/// Returns the name of `NAME=VALUE`.
pub fn variable(text: &str) -> &str {
    text.split_once('=').map_or(text, |(name, _)| name)
}
