//! Images of real programs from Debian, and of Traefik from conda-forge, started like the usual images.
//!
//! Made only when asked for, because their packages have to be fetched.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use clap::ValueEnum;
use serde_json::{Value, json};

use super::catalog::{PATH, stage_base};
use super::layer;
use super::mysql::write_program;
use super::registry::{self, Image};
use crate::cache;
use crate::command::{output_of, run, script};
use crate::release::{self, Release};
use crate::spec::lock_file;

const FETCH_CONDA: &str = include_str!("../../fetch-conda.sh");
/// Most of the packages' size, and nothing that runs reads it.
const LEFT_OUT: &str = ".packages usr/share/doc usr/share/info usr/share/locale usr/share/man usr/share/i18n \
    usr/share/perl usr/lib/*/perl* usr/lib/*/gconv usr/lib/*/libperl* usr/lib/*/libLLVM* usr/lib/*/libz3* \
    usr/lib/postgresql/*/lib/bitcode usr/lib/postgresql/*/lib/llvmjit*";

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Program {
    Postgres,
    Etcd,
    Redis,
    Prometheus,
    Traefik,
    Certbot,
}

impl Program {
    /// Returns name and tag of the image.
    pub(crate) fn image(self) -> (&'static str, &'static str) {
        match self {
            Self::Postgres => ("postgres", "15"),
            Self::Etcd => ("etcd", "3"),
            Self::Redis => ("redis", "7"),
            Self::Prometheus => ("prometheus", "2"),
            Self::Traefik => ("traefik", "v3"),
            Self::Certbot => ("certbot", "2"),
        }
    }

    fn packages(self) -> &'static [&'static str] {
        match self {
            Self::Postgres => &["postgresql-15", "util-linux"],
            Self::Etcd => &["etcd-server", "etcd-client"],
            Self::Redis => &["redis-server", "libc-bin"],
            Self::Prometheus => &["prometheus"],
            Self::Traefik => &["libc6"],
            Self::Certbot => &["certbot", "openssl", "python3-cffi-backend"],
        }
    }

    fn settings(self) -> Value {
        match self {
            Self::Postgres => json!({
                "Entrypoint": ["docker-entrypoint.sh"],
                "Cmd": ["postgres"],
                "Env": [PATH.replace('=', "=/usr/lib/postgresql/15/bin:"), "PGDATA=/var/lib/postgresql/data"],
                "ExposedPorts": {"5432/tcp": {}},
                "StopSignal": "SIGINT",
                "Volumes": {"/var/lib/postgresql/data": {}},
            }),
            Self::Etcd => json!({"Cmd": ["etcd"], "Env": [PATH]}),
            Self::Redis => json!({
                "Cmd": ["redis-server"],
                "Env": [PATH],
                "ExposedPorts": {"6379/tcp": {}},
                "Volumes": {"/data": {}},
                "WorkingDir": "/data",
            }),
            Self::Prometheus => {
                json!({"Entrypoint": ["prometheus"], "Env": [PATH], "User": "65534"})
            }
            Self::Certbot => json!({"Entrypoint": ["certbot"], "Env": [PATH]}),
            Self::Traefik => json!({"Entrypoint": ["traefik"], "Env": [PATH]}),
        }
    }

    /// Returns the directory with the program's files, and downloads them if necessary.
    pub(crate) fn fetch(self) -> Result<PathBuf> {
        let (name, _) = self.image();
        let packages = cache::dir(name)?.join("packages");
        release::unpack(Release::Bookworm, self.packages(), &packages)
            .with_context(|| format!("getting {name}"))?;
        if matches!(self, Self::Traefik) {
            let mut fetch = script("fetch-conda.sh", FETCH_CONDA);
            output_of(fetch.arg("traefik=3").arg(packages.join("usr/bin/traefik")))
                .context("getting Traefik from conda-forge")?;
        }
        Ok(packages)
    }

    /// Puts the image into a registry's storage.
    pub(crate) fn add(self, storage: &Path, whoami: &Path) -> Result<()> {
        let (name, tag) = self.image();
        let cache = cache::dir(name)?;
        let _guard = lock_file(&cache.join("lock"), "another lab that makes this image")?;
        let packages = self.fetch()?;
        let _left_by_a_failure = fs::remove_dir_all(cache.join("layers"));
        let layer = layer::pack(&cache, name, |root| self.stage(root, &packages, whoami))?;
        registry::store(
            storage,
            &Image { name, tag, layers: vec![&layer], settings: self.settings() },
        )?;
        fs::remove_dir_all(cache.join("layers")).context("removing the unpacked layer")
    }

    fn stage(self, root: &Path, packages: &Path, whoami: &Path) -> Result<()> {
        let copy = format!(r#"cp --archive "$0"/. "$1" && cd "$1" && rm -rf {LEFT_OUT}"#);
        run("sh", &["-c".as_ref(), copy.as_ref(), packages.as_os_str(), root.as_os_str()])?;
        stage_base(root, whoami)?;
        if matches!(self, Self::Postgres) {
            let users = fs::read_to_string(root.join("etc/passwd"))?;
            fs::write(
                root.join("etc/passwd"),
                users + "postgres:x:999:999::/var/lib/postgresql:/bin/sh\n",
            )?;
            write_program(&root.join("usr/bin/docker-entrypoint.sh"), include_str!("postgres.sh"))?;
        }
        Ok(())
    }
}
