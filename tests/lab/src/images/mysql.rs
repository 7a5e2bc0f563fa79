//! The images `mysql:5.7` and `mariadb:10.11`: Debian's MariaDB behind an entry point like the official one.
//!
//! Made only when asked for: its packages are fetched (20 MB) and few have a use for it.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use crate::cache;
use crate::command::run;
use crate::images::catalog::{PATH, stage_base};
use crate::images::layer;
use crate::images::registry::{self, Image};
use crate::release::{self, Release};
use crate::spec::lock_file;

/// Later releases no longer have the programs under MySQL's names.
const RELEASE: Release = Release::Bookworm;
const PACKAGES: [&str; 3] = ["bash", "mariadb-client-core", "mariadb-server-core"];
const ENTRY_POINT: &str = "usr/local/bin/docker-entrypoint.sh";
/// Half of the packages' size, and nothing that runs reads it.
const LEFT_OUT: [&str; 5] =
    [".packages", "usr/share/doc", "usr/share/info", "usr/share/locale", "usr/share/man"];
/// Runs the client where it is not installed: with the libraries that came with it.
const CLIENT: &str = r#"#!/bin/sh
lib=$(echo ROOT/usr/lib/*-linux-gnu)
exec "$lib"/ld-linux-*.so.* --library-path "$lib" ROOT/usr/bin/mariadb "$@"
"#;

/// Returns the directory with the unpacked packages, and downloads them if necessary.
pub(crate) fn fetch() -> Result<PathBuf> {
    let packages = cache::dir("mysql")?.join("packages");
    release::unpack(RELEASE, &PACKAGES, &packages).context("getting MariaDB")?;
    Ok(packages)
}

/// Puts the image into a registry's storage and the client into a directory of tools.
pub(crate) fn add(storage: &Path, tools: &Path, whoami: &Path) -> Result<()> {
    let cache = cache::dir("mysql")?;
    let _guard = lock_file(&cache.join("lock"), "another lab that makes mysql:5.7")?;
    let packages = fetch()?;
    let _left_by_a_failure = fs::remove_dir_all(cache.join("layers"));
    let layer = layer::pack(&cache, "mysql", |root| stage(root, &packages, whoami))?;
    for (name, tag) in [("mysql", "5.7"), ("mariadb", "10.11")] {
        registry::store(
            storage,
            &Image { name, tag, layers: vec![&layer], settings: settings(name) },
        )?;
    }
    fs::remove_dir_all(cache.join("layers")).context("removing the unpacked layer")?;
    let client = CLIENT.replace("ROOT", &packages.display().to_string());
    for name in ["mysql", "mariadb"] {
        write_program(&tools.join(name), &client)?;
    }
    Ok(())
}

fn stage(root: &Path, packages: &Path, whoami: &Path) -> Result<()> {
    let all = packages.join(".");
    run("cp", &["--archive".as_ref(), all.as_os_str(), root.as_os_str()])?;
    for path in LEFT_OUT {
        run("rm", &["-r".as_ref(), root.join(path).as_os_str()])?;
    }
    stage_base(root, whoami)?;
    for (file, line) in [
        ("etc/passwd", "mysql:x:999:999:MySQL:/var/lib/mysql:/bin/false\n"),
        ("etc/group", "mysql:x:999:\n"),
    ] {
        let text = fs::read_to_string(root.join(file))?;
        fs::write(root.join(file), text + line)?;
    }
    fs::create_dir_all(root.join("var/lib/mysql"))?;
    fs::create_dir_all(root.join("usr/local/bin"))?;
    write_program(&root.join(ENTRY_POINT), include_str!("mysql.sh"))
}

fn settings(name: &str) -> Value {
    let ports = match name {
        "mysql" => json!({"3306/tcp": {}, "33060/tcp": {}}),
        _ => json!({"3306/tcp": {}}),
    };
    json!({
        "Entrypoint": ["docker-entrypoint.sh"],
        "Cmd": ["mysqld"],
        "Env": [PATH],
        "ExposedPorts": ports,
        "Volumes": {"/var/lib/mysql": {}},
    })
}

pub(super) fn write_program(path: &Path, text: &str) -> Result<()> {
    fs::write(path, text).with_context(|| format!("writing {}", path.display()))?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).context("making it a program")
}
