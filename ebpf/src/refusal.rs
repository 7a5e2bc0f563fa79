//! Pure: the verifier's refusal of a program, as a short message.

/// Refusal of a program by the kernel's verifier.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the kernel's verifier refuses program {program}, built with {compiler}: {reason}")]
pub struct Refusal {
    /// Name of the program.
    pub program: String,
    /// Compiler of the object, such as "clang version 19.1.7".
    pub compiler: String,
    /// Messages of the verifier about the last instruction, and its line of source code.
    pub reason: String,
}

/// Lines of the verifier that a message keeps; a cause has up to three.
const REASON_LINES: usize = 4;

/// Beginnings of the lines that the verifier prints for good programs, too.
const PROGRESS: [&str; 8] = [
    "processed ",
    "func#",
    "Func#",
    "Validating ",
    "mark_precise",
    "last_idx ",
    "regs=",
    "parent ",
];

impl Refusal {
    /// Reads the log of a failed load; `None` if the verifier has found no fault.
    pub(crate) fn read(program: &str, object: &[u8], log: &str) -> Option<Self> {
        let reason = reason(log)?;
        Some(Self { program: program.to_owned(), compiler: compiler_of(object), reason })
    }
}

fn reason(log: &str) -> Option<String> {
    let log = log.split_once("verification time ").map_or(log, |(before, _statistics)| before);
    let is_instruction = |line: &str| line.starts_with(|c: char| c.is_ascii_digit());
    let mut last: Vec<&str> = log.lines().rev().take_while(|line| !is_instruction(line)).collect();
    last.retain(|line| !line.is_empty() && !PROGRESS.iter().any(|start| line.starts_with(start)));
    last.reverse();
    last.truncate(REASON_LINES);
    let source = log.lines().rev().find_map(|line| line.strip_prefix("; "));
    let place = source.map(|line| format!(" (at `{}`)", line.trim())).unwrap_or_default();
    (!last.is_empty()).then(|| last.join("; ") + &place)
}

/// Returns the compiler that an object names in its debug information.
#[must_use]
pub fn compiler_of(object: &[u8]) -> String {
    let texts = object.split(|byte| *byte == 0).map(String::from_utf8_lossy);
    let mut names = texts.filter_map(|text| Some(text[text.find("clang version ")?..].to_owned()));
    names.next().unwrap_or_else(|| "an unknown compiler".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const STATISTICS: &str =
        "verification time 9 usec\nstack depth 8+0\nprocessed 7 insns (limit 1000000)\n";

    #[test]
    fn a_refusal_has_the_compiler_the_cause_and_the_source_line() {
        let log = format!(
            "{}; copy(len); @ frag.h:36\n9: (85) call bpf_skb_load_bytes#26\nlast_idx 9 first_idx 0\n\
             R4 unbounded memory access\n{STATISTICS}",
            "; start();\n1: (b7) r1 = 0\n".repeat(14_000)
        );
        let refusal = Refusal::read("sn_x", b"\x7fELF\0Debian clang version 19.1.7\0", &log);
        assert_eq!(
            refusal.unwrap().to_string(),
            "the kernel's verifier refuses program sn_x, built with clang version 19.1.7: \
             R4 unbounded memory access (at `copy(len); @ frag.h:36`)"
        );
    }

    #[test]
    fn a_cause_without_an_instruction_is_kept() {
        let cause = "combined stack size of 7 calls is 544. Too large";
        let log = format!("func#0 @0\nValidating f() func#1...\n{cause}\n{STATISTICS}");
        assert_eq!(reason(&log).as_deref(), Some(cause));
    }

    #[test]
    fn a_load_without_rights_or_memory_is_no_refusal() {
        assert_eq!([reason(""), reason(STATISTICS)], [None, None]);
    }
}
