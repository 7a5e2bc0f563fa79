//! Pure: makes texts from specs, containers and other nodes safe for a terminal.

/// Removes the prefix that the managers' errors have for the sake of Docker's clients.
pub fn without_rpc_prefix(text: &str) -> String {
    let mut parts = text.split("rpc error: code = ");
    let first = parts.next();
    let messages =
        parts.map(|part| part.split_once(" desc = ").map_or(part, |(_, message)| message));
    first.into_iter().chain(messages).collect()
}

/// Replaces the control characters of a text, except for line ends and tabs.
pub fn plain_lines(text: &str) -> String {
    text.replace(|char: char| char.is_control() && !matches!(char, '\n' | '\t'), " ")
}

/// Replaces all control characters of a text that must not start a new line.
pub fn plain(text: &str) -> String {
    without_rpc_prefix(text).replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    #[test]
    fn escapes_are_replaced() {
        assert_eq!(super::plain_lines("\u{1b}[31ma\r\u{9b}\n✓"), " [31ma  \n✓");
    }
}
