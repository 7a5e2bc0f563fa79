//! Pure: filter values that are regular expressions, as Docker's name filters of networks are.

use regex::bytes::{Regex, RegexBuilder};

use crate::error::ApiError;
use crate::filters::Filters;

/// Bytes of a compiled expression: names are short, and clients may send many expressions.
const COMPILED_BYTES_MAX: usize = 1 << 16;
/// Expressions in one filter. Plain names do not count.
const EXPRESSIONS_MAX: usize = 64;

/// The values of one filter, compiled once for all objects.
pub(crate) struct Patterns {
    /// `None` without the filter.
    texts: Option<Vec<String>>,
    expressions: Vec<Regex>,
}

impl Patterns {
    /// # Errors
    /// 400 for too many expressions. An invalid expression is no error, and matches only as a text.
    pub(crate) fn compile(filters: &Filters, key: &str) -> Result<Self, ApiError> {
        let values = filters.values(key);
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        let expressions: Vec<&String> =
            values.iter().filter(|value| !value.bytes().all(is_plain)).collect();
        if expressions.len() > EXPRESSIONS_MAX {
            return Err(ApiError::bad_request(format!(
                "filter {key}: at most {EXPRESSIONS_MAX} regular expressions"
            )));
        }
        let compile = |text: &String| {
            RegexBuilder::new(text).unicode(false).size_limit(COMPILED_BYTES_MAX).build().ok()
        };
        let expressions = expressions.into_iter().filter_map(compile).collect();
        Ok(Self { texts: filters.has(key).then(|| values.to_vec()), expressions })
    }

    /// True without the filter, or if a value matches a part of the text.
    pub(crate) fn matches(&self, text: &str) -> bool {
        let Some(texts) = &self.texts else { return true };
        texts.iter().any(|part| text.contains(part))
            || self.expressions.iter().any(|regex| regex.is_match(text.as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compile(values: &[&str]) -> Result<Patterns, ApiError> {
        let mut filters = Filters::default();
        values.iter().for_each(|value| filters.add("name", value));
        Patterns::compile(&filters, "name")
    }

    fn fits(pattern: &str, text: &str) -> bool {
        compile(&[pattern]).unwrap().matches(text)
    }

    #[test]
    fn only_expressions_are_compiled_and_limited() {
        assert!(compile(&["shop_front-1"; 1_500]).unwrap().expressions.is_empty());
        assert!(compile(&["^shop"; EXPRESSIONS_MAX]).is_ok());
        assert!(compile(&["^shop"; EXPRESSIONS_MAX + 1]).is_err());
    }

    #[test]
    fn a_part_is_enough_unless_the_ends_are_tied() {
        for pattern in ["over", "^dca", "lay$", "^dca-overlay$", "d.*y", "x|over", "[cd]ca", ""] {
            assert!(fits(pattern, "dca-overlay"), "{pattern}");
        }
        for pattern in ["^over$", "^overlay", "dca$", "x", "[", "(over", "a{1000}{1000}"] {
            assert!(!fits(pattern, "dca-overlay"), "{pattern}");
        }
    }
}
