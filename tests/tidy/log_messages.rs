//! Checks that each `warn!` and `error!` of the product says what failed and what follows from it.
//!
//! The two parts are separated by `; `, as in "cannot receive DNS queries; trying again shortly". The sources
//! are read as tokens, so that calls inside other macros, such as `select!`, are found too.

use std::collections::BTreeSet;

use syn::Lit;
use syn::buffer::{Cursor, TokenBuffer};

use super::{assert_none, read_files};

const MACROS: &[&str] = &["warn", "error"];
const SEPARATOR: &str = "; ";

/// Returns the message of each call in a source file; it is empty for a call that has only fields.
fn messages(source: &str) -> Vec<String> {
    let tokens = TokenBuffer::new2(source.parse().unwrap());
    let mut found = Vec::new();
    collect_messages(tokens.begin(), &mut found);
    found
}

fn collect_messages(mut cursor: Cursor<'_>, found: &mut Vec<String>) {
    while let Some((_, next)) = cursor.token_tree() {
        if let Some(arguments) = arguments_of_call(cursor) {
            found.push(message_among(arguments).unwrap_or_default());
        } else if let Some((inside, ..)) = cursor.any_group() {
            collect_messages(inside, found);
        }
        cursor = next;
    }
}

/// Returns the arguments if a call of one of the [`MACROS`] begins at `cursor`.
fn arguments_of_call(cursor: Cursor<'_>) -> Option<Cursor<'_>> {
    let (name, after_name) = cursor.ident()?;
    let (mark, after_mark) = after_name.punct()?;
    let (arguments, ..) = after_mark.any_group()?;
    let is_call = MACROS.iter().any(|known| name == known) && mark.as_char() == '!';
    is_call.then_some(arguments)
}

/// Returns the first argument that is a string. The value of a field, as in `role = "agent"`, is not one.
fn message_among(mut cursor: Cursor<'_>) -> Option<String> {
    let mut begins_argument = true;
    loop {
        if begins_argument
            && let Some((literal, _)) = cursor.literal()
            && let Lit::Str(message) = Lit::new(literal)
        {
            return Some(message.value());
        }
        begins_argument = cursor.punct().is_some_and(|(mark, _)| mark.as_char() == ',');
        (_, cursor) = cursor.token_tree()?;
    }
}

fn has_failure_and_consequence(message: &str) -> bool {
    message
        .split_once(SEPARATOR)
        .is_some_and(|(failure, consequence)| !failure.is_empty() && !consequence.is_empty())
}

#[test]
fn warnings_say_what_failed_and_what_follows() {
    let mut count = 0;
    let mut offences = BTreeSet::new();
    for (path, source) in read_files(&["rs"]) {
        let may_log = MACROS.iter().any(|name| source.contains(&format!("{name}!")));
        if path.starts_with("tests/") || !may_log {
            continue;
        }
        for message in messages(&source) {
            count += 1;
            if !has_failure_and_consequence(&message) {
                offences.insert(format!("{path}: \"{message}\""));
            }
        }
    }
    assert!(count > 100, "only {count} messages found: are the macros still {MACROS:?}?");
    assert_none("log messages without the form \"what failed; what follows\"", &offences);
}

#[test]
fn messages_are_found_behind_fields_and_inside_other_macros() {
    let source = r#"
        // warn!("a comment");
        #[error("an attribute")]
        fn run() {
            tracing::warn!(role = "agent", error = format!("{error:#}"), "first {}", "argument");
            select! { () = stop => error!("second \
                                           message") }
            warn!(%error);
            info!("another level");
        }
    "#;
    assert_eq!(messages(source), ["first {}", "second message", ""]);
}

#[test]
fn a_message_needs_both_parts() {
    assert!(has_failure_and_consequence("cannot receive DNS queries; trying again shortly"));
    for message in ["receiving queries", "cannot join: trying again", "{text}", "failed; ", ""] {
        assert!(!has_failure_and_consequence(message), "{message}");
    }
}
