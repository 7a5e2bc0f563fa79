//! Compiles `bpf/swarmnet.bpf.c` with clang into `OUT_DIR/swarmnet.bpf.o`.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::{Command, exit};

const INSTALL: &str = "install clang: apt-get install clang libbpf-dev";

fn main() {
    println!("cargo::rerun-if-env-changed=CLANG");
    println!("cargo::rerun-if-changed=bpf");
    let out = std::env::var_os("OUT_DIR").expect("cargo sets OUT_DIR");
    compile(&PathBuf::from(out).join("swarmnet.bpf.o"));
}

fn compile(object: &Path) {
    let clang = std::env::var("CLANG").unwrap_or_else(|_| "clang".to_owned());
    #[expect(clippy::disallowed_methods, reason = "build scripts may run the compiler")]
    let mut command = Command::new(&clang);
    command
        // Without -Werror: a warning of a newer clang must not stop a user's build.
        .args(["@bpf/compile_flags.txt", "-Ibpf"])
        .args(system_includes())
        .args(["-c", "bpf/swarmnet.bpf.c", "-o"])
        .arg(object);
    match command.status() {
        Ok(status) if status.success() => {}
        Ok(status) => fail(&format!(
            "{clang} could not compile bpf/swarmnet.bpf.c ({status}); if a header under bpf/ or \
             linux/ is missing, {INSTALL}"
        )),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            fail(&format!("{clang} not found; {INSTALL}"));
        }
        Err(error) => fail(&format!("running {clang}: {error}")),
    }
}

/// Debian keeps `asm/types.h` in a folder per architecture, which the bpf target does not search. The
/// headers for another processor than this machine's are in the second folder.
fn system_includes() -> Vec<String> {
    let arch = std::env::var("CARGO_CFG_TARGET_ARCH").unwrap_or_default();
    let own = format!("/usr/include/{arch}-linux-gnu");
    let folder = [own, format!("/usr/{arch}-linux-gnu/include")]
        .into_iter()
        .find(|folder| Path::new(folder).join("asm/types.h").exists());
    folder.map_or_else(Vec::new, |folder| vec!["-idirafter".to_owned(), folder])
}

fn fail(message: &str) -> ! {
    println!("cargo::error={message}");
    exit(1);
}
