//! Pure: normalises option values as people type them: separators, case, quotes, forms of an
//! address.
//!
//! Values with a clear meaning are converted to the form that `config` checks. All other values
//! stay unchanged, and the checks refuse them.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use swarmnet_model::spelling::{bare, list, read_duration};
use toml::Value;

/// Options with several values.
const LISTS: [&str; 3] = ["closed-ports", "allowed-clients", "log"];
/// Log levels of other programs, with their equivalents here.
const LEVELS: [(&str, &str); 3] = [("warning", "warn"), ("err", "error"), ("none", "off")];

/// Returns the value, or `None` for words such as `none` and `off`.
pub(crate) fn wanted(text: String) -> Option<String> {
    let is_none = ["none", "off", "false", "auto"].iter().any(|no| text.eq_ignore_ascii_case(no));
    (!is_none).then_some(text)
}

/// Returns the name of an option as in the file: `STATE_DIR` becomes `state-dir`.
pub(crate) fn key(text: &str) -> String {
    let name = text.to_lowercase().replace('_', "-");
    name.strip_prefix("swarmnet-").unwrap_or(&name).to_owned()
}

/// Returns a value of the file as text; `None` for types without a text form.
pub(crate) fn text(key: &str, value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Integer(number) => Some(number.to_string()),
        Value::Boolean(is_on) => Some(is_on.to_string()),
        Value::Array(values) if LISTS.contains(&key) || values.len() == 1 => {
            let texts: Option<Vec<_>> = values.iter().map(|value| text(key, value)).collect();
            texts.map(|texts| texts.join(","))
        }
        Value::Array(_) | Value::Float(_) | Value::Datetime(_) | Value::Table(_) => None,
    }
}

/// Adds missing quotes around texts, so that the file is valid TOML.
pub(crate) fn quoted(file: &str) -> String {
    let line = |line: &str| {
        let is_good = line.parse::<toml::Table>().is_ok();
        let option = line.split_once('=').filter(|_| !is_good);
        let Some((key, value)) = option else { return format!("{line}\n") };
        let value = value.split(" #").next().unwrap_or_default().trim();
        let is_plain = !value.is_empty() && !value.contains(['"', '\'', '[', ']', '{', '\\']);
        if is_plain { format!("{key}= \"{value}\"\n") } else { format!("{line}\n") }
    };
    file.lines().map(line).collect()
}

/// Returns address and port of a listener. Accepts URLs, `localhost`, and `:9324` or `*:9324` for
/// all addresses.
pub(crate) fn listener(text: &str) -> Option<SocketAddr> {
    let (_, rest) = text.split_once("://").unwrap_or(("", text));
    let authority = rest.split('/').next()?;
    if let Ok(addr) = authority.parse() {
        return Some(addr);
    }
    let (host, port) = authority.rsplit_once(':')?;
    let host = match host.to_lowercase().as_str() {
        "" | "*" => Ipv4Addr::UNSPECIFIED,
        "localhost" => Ipv4Addr::LOCALHOST,
        _ => return None,
    };
    Some((host, port.parse().ok()?).into())
}

/// Returns the path of a socket on this machine: `/run/a.sock`, `unix:///run/a.sock`, `unix:/run/a.sock`.
pub(crate) fn path(text: &str) -> Option<PathBuf> {
    let scheme = text.get(..5).filter(|scheme| scheme.eq_ignore_ascii_case("unix:"));
    let path = match scheme {
        Some(_) => format!("/{}", text.get(5..)?.trim_start_matches('/')),
        None => text.to_owned(),
    };
    (Path::new(&path).is_absolute() && (scheme.is_none() || path != "/")).then(|| path.into())
}

/// Returns a time in seconds: `90`, `90s`, `2m`.
///
/// # Errors
/// A text with the right form.
pub(crate) fn seconds(text: &str) -> Result<u64, &'static str> {
    let seconds = bare(text).parse().ok().or_else(|| Some(read_duration(text)?.as_secs()));
    seconds.ok_or("use a number of seconds, such as 60")
}

/// Returns a log filter in the form `info,openraft=off`.
pub(crate) fn log_filter(text: &str) -> String {
    // Conditions on fields may contain separators.
    if text.contains('[') {
        return text.to_owned();
    }
    let word = |word: &str| {
        let (target, level) = word.rsplit_once('=').map_or((None, word), |(t, l)| (Some(t), l));
        let known = LEVELS.into_iter().find(|(other, _)| level.eq_ignore_ascii_case(other));
        let level = known.map_or(level, |(_, level)| level);
        target.map_or(level.to_owned(), |target| format!("{target}={level}"))
    };
    list(text).split(',').map(word).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_has_an_address_and_a_port() {
        for (text, addr) in [
            ("10.0.0.1:9324", "10.0.0.1:9324"),
            (":9324", "0.0.0.0:9324"),
            ("*:9324", "0.0.0.0:9324"),
            ("Localhost:9324", "127.0.0.1:9324"),
            ("http://127.0.0.1:9324/metrics", "127.0.0.1:9324"),
            ("[::1]:9324", "[::1]:9324"),
        ] {
            assert_eq!(listener(text), Some(addr.parse().unwrap()), "{text}");
        }
        for text in ["9324", "10.0.0.1", "node01:9324", "localhost:http", ""] {
            assert_eq!(listener(text), None, "{text}");
        }
    }

    #[test]
    fn a_socket_is_a_path_or_a_unix_url() {
        let forms = ["/run/a.sock", "unix:///run/a.sock", "unix:/run/a.sock", "unix://run/a.sock"];
        for text in forms {
            assert_eq!(path(text), Some("/run/a.sock".into()), "{text}");
        }
        for text in ["run/a.sock", "unix:", "tcp://h:2375", "~/a.sock"] {
            assert_eq!(path(text), None, "{text}");
        }
    }

    #[test]
    fn a_time_may_have_its_unit() {
        assert_eq!(["90", "90s", "2 m"].map(seconds), [Ok(90), Ok(90), Ok(120)]);
        assert!(seconds("soon").is_err() && seconds("").is_err());
    }

    #[test]
    fn levels_have_the_names_of_other_programs_too() {
        assert_eq!(log_filter("WARNING, openraft=none"), "warn,openraft=off");
        assert_eq!(log_filter("info openraft=off"), "info,openraft=off");
        assert_eq!(log_filter("a[b{c=\"d e\"}]=info"), "a[b{c=\"d e\"}]=info");
    }

    #[test]
    fn texts_without_quotes_get_them_and_other_lines_stay() {
        let good = "# a = b c\nlog = \"info\"\nclosed-ports = [\n  5432,\n]\n\n";
        assert_eq!(quoted(good), good);
        let text = "log = info # less\nmetrics-addr=127.0.0.1:9324";
        assert_eq!(quoted(text), "log = \"info\"\nmetrics-addr= \"127.0.0.1:9324\"\n");
        assert_eq!(quoted("log = \"info"), "log = \"info\n");
    }
}
