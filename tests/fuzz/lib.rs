//! Fuzz targets as unit tests, so that they reach private parsers and the fixtures of their tests.
//!
//! A target is a test named `fuzz_…` that calls [`run`]. `make test` tries its seeds; `make fuzz` hands it to libFuzzer.
#![expect(unexpected_cfgs, reason = "rustc.sh sets `fuzzing`")]

#[cfg(fuzzing)]
mod libfuzzer;

/// Runs a target, which panics at a fault, and returns whether the parser has accepted the input.
///
/// # Panics
/// The parser accepts no seed: the fuzzer would then stay at its surface.
pub fn run<Seed: Into<Vec<u8>>>(
    seeds: impl IntoIterator<Item = Seed>,
    target: impl Fn(&[u8]) -> bool + 'static,
) {
    let seeds: Vec<Vec<u8>> = seeds.into_iter().map(Into::into).collect();
    assert!(seeds.iter().filter(|seed| target(seed)).count() > 0, "no seed is accepted");
    #[cfg(fuzzing)]
    libfuzzer::run(&seeds, Box::new(target));
}

/// Runs a target for a parser of UTF-8.
pub fn run_on_text<Seed: Into<Vec<u8>>>(
    seeds: impl IntoIterator<Item = Seed>,
    target: impl Fn(&str) -> bool + 'static,
) {
    run(seeds, move |bytes| str::from_utf8(bytes).is_ok_and(&target));
}

/// Returns the quoted texts of a source file, roughly: the examples of its tests are seeds.
pub fn literals(source: &str) -> Vec<String> {
    let raw =
        source.split("r#\"").skip(1).filter_map(|rest| Some(rest.split_once("\"#")?.0.to_owned()));
    let source = source.replace("\\\"", "\0");
    let quoted = source.lines().flat_map(|line| line.split('"').skip(1).step_by(2));
    quoted.map(|text| text.replace('\0', "\"")).chain(raw).collect()
}
