//! Starts clang's libFuzzer from a test, with the folder and the options that `run.sh` names.
#![expect(unsafe_code, reason = "libFuzzer has a C interface")]

use std::cell::OnceCell;
use std::ffi::{CString, c_char, c_int};
use std::{env, fs, ptr, slice};

type Target = Box<dyn Fn(&[u8]) -> bool>;

thread_local!(static TARGET: OnceCell<Target> = const { OnceCell::new() });

unsafe extern "C" {
    fn LLVMFuzzerRunDriver(
        argc: *mut c_int,
        argv: *mut *mut *mut c_char,
        callback: unsafe extern "C" fn(*const u8, usize) -> c_int,
    ) -> c_int;
}

/// Tries an input. A panic cannot leave this function: the process aborts, and libFuzzer saves the input.
unsafe extern "C" fn try_input(data: *const u8, size: usize) -> c_int {
    // SAFETY: libFuzzer passes an allocation of `size` bytes, also for an empty input.
    let input = unsafe { slice::from_raw_parts(data, size) };
    TARGET.with(|target| target.get().expect("`run` has set it")(input));
    0
}

pub(crate) fn run(seeds: &[Vec<u8>], target: Target) {
    let [corpus, options] = ["FUZZ_CORPUS", "FUZZ_OPTIONS"].map(|name| env::var(name).expect(name));
    for (index, seed) in seeds.iter().enumerate() {
        fs::write(format!("{corpus}/seed-{index}"), seed).expect("the corpus is writable");
    }
    assert!(TARGET.with(|cell| cell.set(target)).is_ok(), "a process runs one target");
    let words = ["fuzz", &corpus].into_iter().chain(options.split_whitespace());
    let mut argv: Vec<*mut c_char> =
        words.map(|word| CString::new(word).expect("variables have no NUL").into_raw()).collect();
    let mut argc = c_int::try_from(argv.len()).expect("a few options");
    argv.push(ptr::null_mut());
    // SAFETY: `argv` holds `argc` strings that are never freed, and a null pointer.
    assert_eq!(unsafe { LLVMFuzzerRunDriver(&mut argc, &mut argv.as_mut_ptr(), try_input) }, 0);
}
