//! Pure: placeholders in env, hostname and mounts: for example `{{.Task.Name}}`.
//!
//! A part of Go's template language: fields, `index`, `join`, `printf`, pipes, `if`, `with`, `eq`.
//! Without loops and definitions, every expansion ends; the size of the result is limited.

mod check;
mod eval;
mod parse;
mod variables;

pub use check::{ExpandError, check};
pub use eval::variable;
use eval::{Facts, TaskData, expand_with};
pub use variables::{has_secret_variables, reads_secret};

use crate::id::NodeId;
use crate::secrets::file_object::{FileData, FileReference};
use crate::task::Task;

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

/// Task and node whose facts replace the placeholders.
#[derive(Clone, Copy, Debug)]
pub struct TemplateContext<'a> {
    pub task: &'a Task,
    pub node_id: &'a NodeId,
    pub node_hostname: &'a str,
    /// Platform in the engine's words (`linux`, `x86_64`).
    pub node_os: &'a str,
    pub node_architecture: &'a str,
}

/// Replaces every placeholder of `text`.
///
/// # Errors
/// `TemplateError` with the line and the fault.
pub fn expand(text: &str, context: &TemplateContext<'_>) -> Result<String, TemplateError> {
    expand_with(text, &facts(context, None))
}

/// Replaces every placeholder in the data of a secret or config. `files`: all secrets and configs
/// that the task reads, for the functions `secret` and `config`; `env` reads the task's variables.
///
/// # Errors
/// As [`expand`]; also for a variable of the task that cannot be expanded.
pub fn expand_data(
    text: &str,
    files: &[(FileReference, FileData)],
    context: &TemplateContext<'_>,
) -> Result<String, TemplateError> {
    let env = context
        .task
        .spec
        .container
        .env
        .iter()
        .map(|text| variables::expand(text, files, facts(context, None)));
    let env = env.collect::<Result<Vec<_>, _>>()?;
    expand_with(text, &facts(context, Some(TaskData { files, env: &env })))
}

fn facts<'a>(context: &TemplateContext<'a>, data: Option<TaskData<'a>>) -> Facts<'a> {
    let task = context.task;
    Facts {
        service_id: task.service_id.as_str(),
        service_name: &task.service_name,
        service_labels: &task.service_labels,
        node_id: context.node_id.as_str(),
        node_hostname: context.node_hostname,
        node_os: context.node_os,
        node_architecture: context.node_architecture,
        task_id: task.id.as_str(),
        task_name: task.container_name(),
        task_slot: match task.slot {
            0 => context.node_id.to_string(),
            slot => slot.to_string(),
        },
        data,
    }
}

/// As [`expand`], for a field of a spec; `name` distinguishes several texts of the same field.
///
/// # Errors
/// `ExpandError` with field and name.
pub fn expand_field(
    field: &'static str,
    name: &str,
    text: &str,
    context: &TemplateContext<'_>,
) -> Result<String, ExpandError> {
    expand(text, context).map_err(|source| ExpandError { field, name: name.to_owned(), source })
}

/// Expands an environment variable, which may read the task's secrets.
///
/// # Errors
/// `ExpandError` with the name of the variable.
pub fn expand_variable(
    text: &str,
    files: &[(FileReference, FileData)],
    context: &TemplateContext<'_>,
) -> Result<String, ExpandError> {
    variables::expand(text, files, facts(context, None)).map_err(|source| ExpandError {
        field: "env",
        name: variable(text).to_owned(),
        source,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::FileObjectId;
    use crate::secrets::file_object::{FileObjectKind, FileTarget};
    use crate::secrets::secret_bytes::SecretBytes;
    use crate::testing;

    fn task() -> Task {
        Task {
            service_name: "web".to_owned(),
            service_labels: testing::labels(&[("tier", "front")]),
            slot: 2,
            node_id: Some(NodeId::from_text("n1")),
            ..testing::task("t1", "s1")
        }
    }

    fn context<'a>(task: &'a Task, node_id: &'a NodeId) -> TemplateContext<'a> {
        TemplateContext {
            task,
            node_id,
            node_hostname: "node01",
            node_os: "linux",
            node_architecture: "x86_64",
        }
    }

    fn expanded(text: &str) -> Result<String, TemplateError> {
        expand(text, &context(&task(), &NodeId::from_text("n1")))
    }

    #[test]
    fn data_may_name_the_other_files_and_the_variables_of_their_task() {
        let (mut task, node_id) = (task(), NodeId::from_text("n1"));
        task.spec.container.env = vec!["HOST=db-{{.Task.Slot}}".to_owned()];
        let file = |kind, target: &str, bytes: &[u8]| {
            let target = FileTarget { name: target.to_owned(), uid: 0, gid: 0, mode: 0o444 };
            let object_id = FileObjectId::from_text("f");
            let name = "other".to_owned();
            let data = FileData { bytes: SecretBytes::new(bytes.to_vec()), is_template: false };
            (FileReference { kind, object_id, name, target: Some(target) }, data)
        };
        let files = [
            file(FileObjectKind::Secret, "pw", b"hu{{nter}}2"),
            file(FileObjectKind::Config, "/etc/x", b"x"),
            file(FileObjectKind::Secret, "key", b"\xff"),
            file(FileObjectKind::Config, "large", &[b'x'; 500_000]),
        ];
        let data = |text: &str| {
            let context = context(&task, &node_id);
            expand_data(text, &files, &context).map_err(|error| error.to_string())
        };
        let text =
            r#"{{env "HOST"}}:{{secret "pw"}}{{config "/etc/x"}}{{env "NONE"}}@{{.Node.ID}}"#;
        assert_eq!(data(text).unwrap(), "db-2:hu{{nter}}2x@n1");
        for (text, want) in [
            (r#"{{secret "none"}}"#, "secret target none not found"),
            (r#"{{config "pw"}}"#, "config target pw not found"),
            (r#"{{secret "key"}}"#, "secret target key is not UTF-8 text"),
            (r#"{{env 1}}"#, "wrong number or types of arguments for env"),
        ] {
            assert_eq!(data(text).unwrap_err(), format!("template: expansion:1: {want}"));
        }
        let lengths = r#"{{len (config "large")}}"#.repeat(10_000);
        let error = data(&lengths).unwrap_err();
        assert!(error.ends_with("the placeholders read more than 65536000 bytes"), "{error}");
        let error = expanded(r#"{{secret "pw"}}"#).unwrap_err().to_string();
        assert!(error.ends_with("function \"secret\" not defined"), "{error}");
    }

    #[test]
    fn placeholders_are_replaced_and_other_text_stays() {
        let cases = [
            ("plain } {", "plain } {"),
            ("A={{.Task.Name}}", "A=web.2.t1"),
            ("{{ .Service.Name }}-{{.Task.Slot}}@{{.Node.Hostname}}", "web-2@node01"),
            ("{{index .Service.Labels \"tier\"}}/{{.Service.Labels.tier}}", "front/front"),
            ("{{.Node.Platform.OS}}/{{.Node.Platform.Architecture}}", "linux/x86_64"),
        ];
        for (text, want) in cases {
            assert_eq!(expanded(text).as_deref(), Ok(want), "{text}");
        }
    }

    #[test]
    fn the_language_is_gos_without_loops() {
        let cases = [
            (r#"{{join "," .Service.Name .Task.Slot}}"#, "web,2"),
            (r#"{{index .Service.Labels "tier" | printf "%s-%s" "x"}}"#, "x-front"),
            (r#"{{if eq .Task.Slot "2"}}two{{else}}other{{end}}"#, "two"),
            (r#"{{if eq .Task.Slot "1"}}one{{else if eq .Task.Slot "2" "3"}}more{{end}}"#, "more"),
            (r#"{{with .Service}}{{.Name}}@{{$.Node.Hostname}}{{end}}"#, "web@node01"),
            (r#"{{with ""}}a{{else}}b{{end}}"#, "b"),
            (r#"a {{- /* nothing */ -}} b"#, "ab"),
            (r#"{{(index .Service.Labels "tier") | printf "%q"}}"#, "\"front\""),
            (r#"{{printf `%d%%` 5}}{{print "}}" true}}"#, "5%}}true"),
            (r#"{{if and (not false) (or "" .Task.ID) (ne 1 2)}}{{len "abc"}}{{end}}"#, "3"),
            (r#"{{(print .Service.Name)}}{{.Service.Labels}}"#, "webmap[tier:front]"),
        ];
        for (text, want) in cases {
            assert_eq!(expanded(text).as_deref(), Ok(want), "{text}");
        }
    }

    #[test]
    fn an_invalid_placeholder_is_reported() {
        for (text, want) in [
            ("{{.Task.ID", "template: expansion:1: unclosed action"),
            (
                "a\n{{.Task.Nope}}",
                "template: expansion:2: can't evaluate field Nope (fields: ID, Na",
            ),
            (
                "{{index .Service.Labels \"x\"}}",
                "template: expansion:1: map has no entry for key \"x",
            ),
            ("{{.Service.Labels.x}}", "template: expansion:1: map has no entry for key \"x\""),
            ("{{nope 1}}", "template: expansion:1: function \"nope\" not defined"),
            ("{{if .Task.ID}}x", "template: expansion:1: unexpected EOF"),
            ("x{{end}}", "template: expansion:1: unexpected {{end}}"),
            ("{{if 1}}a{{else}}b{{else}}c{{end}}", "template: expansion:1: unexpected {{else}}"),
            (
                "{{range .Service.Labels}}{{end}}",
                "template: expansion:1: {{range}} is not supported",
            ),
            ("{{template \"expansion\"}}", "template: expansion:1: {{template}} is not supported"),
            ("{{define \"a\"}}{{end}}", "template: expansion:1: {{define}} is not supported"),
            ("{{$x := 1}}", "template: expansion:1: a variable is not supported"),
            ("{{}}", "template: expansion:1: missing value for command"),
            ("{{.Task.ID | }}", "template: expansion:1: missing value for command"),
            ("{{.Task.ID 1}}", "template: expansion:1: can't give argument to non-function"),
            (
                "{{.Task}}",
                "template: expansion:1: not a string: specify one of its fields: ID, Name, Sl",
            ),
            (
                "{{eq .Task.Slot 2}}",
                "template: expansion:1: wrong number or types of arguments for",
            ),
            (
                "{{printf \"%999999999s\" 1}}",
                "template: expansion:1: printf's \"%9\" is not supporte",
            ),
            ("{{(print 1}}", "template: expansion:1: unexpected unclosed left paren"),
            ("{{print 1)}}", "template: expansion:1: unexpected right paren"),
            ("{{\"a}}", "template: expansion:1: unclosed action"),
            ("{{&}}", "template: expansion:1: unexpected '&' in operand"),
        ] {
            let message = expanded(text).unwrap_err().to_string();
            assert!(message.starts_with(want), "{text}: {message}");
        }
    }

    #[test]
    fn depth_and_size_are_bounded() {
        let deep = |n: usize| format!("{}x{}", "{{if 1}}".repeat(n), "{{end}}".repeat(n));
        assert_eq!(expanded(&deep(30)).as_deref(), Ok("x"));
        assert_eq!(expanded(&deep(100_000)).unwrap_err().fault, TemplateFault::TooDeep);
        let deep = |n: usize| format!("{{{{{}1{}}}}}", "(".repeat(n), ")".repeat(n));
        assert_eq!(expanded(&deep(30)).as_deref(), Ok("1"));
        assert_eq!(expanded(&deep(100_000)).unwrap_err().fault, TemplateFault::TooDeep);
        let chain = format!("{{{{if 0}}}}{}{{{{end}}}}", "{{else if 0}}".repeat(100_000));
        assert_eq!(expanded(&chain).unwrap_err().fault, TemplateFault::TooDeep);
        let long = "{{print \"0123456789\"}}".repeat(10_000);
        assert_eq!(expanded(&long).unwrap_err().fault, TemplateFault::TooLong(65_536));
    }

    proptest::proptest! {
        #[test]
        fn no_text_makes_it_panic(
            text in r#"(\{\{|\}\}|if|end|else|with|eq|print|index|join|[.|()$"`\\ 0-9-]|é|\.Task\.ID){0,24}"#
        ) {
            let _outcome = expanded(&text);
        }
    }

    #[test]
    fn fuzz_templates() {
        let (task, node_id) = (task(), NodeId::from_text("n1"));
        swarmnet_fuzz::run_on_text(
            swarmnet_fuzz::literals(include_str!("template.rs")),
            move |text| {
                let context = context(&task, &node_id);
                let (field, data) = (expand(text, &context), expand_data(text, &[], &context));
                assert!(
                    text.contains("{{") || field.as_deref() == Ok(text),
                    "text without placeholders stays"
                );
                field.is_ok() || data.is_ok()
            },
        );
    }
}
