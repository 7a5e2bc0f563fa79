//! Rewrites the archive of `docker save` from a node that is not trusted.
//!
//! `docker load` sets every tag that an archive names, in `manifest.json`, `index.json` or `repositories`. So each
//! file gets a new name, and a new manifest names a single image. That manifest comes last, so an
//! engine loads nothing from an incomplete archive.

use std::collections::BTreeMap;
use std::io;

use serde::{Deserialize, Serialize};
use tar::{EntryType, Header, PaxExtensions};
use tokio::io::{AsyncBufRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, copy_buf, sink};

const BLOCK_BYTES: usize = 512;
const MANIFEST: &str = "manifest.json";
const MANIFEST_BYTES_MAX: u64 = 1 << 20;
/// An image has at most 127 layers for each platform, and a few entries for each layer.
const ENTRIES_MAX: usize = 10_000;
const ARCHIVE_BYTES_MAX: u64 = 100 << 30;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Manifest {
    config: String,
    layers: Option<Vec<String>>,
    repo_tags: Option<Vec<String>>,
}

#[derive(Default)]
struct Contents {
    /// New names by the original ones.
    files: BTreeMap<String, String>,
    /// Engines before version 25 write a repeated layer as a link.
    links: BTreeMap<String, String>,
    manifest: Vec<u8>,
}

/// Copies the first image of an archive, with `tag` as its only name.
pub(super) async fn rewrite(
    input: impl AsyncBufRead + Unpin,
    mut output: impl AsyncWrite + Unpin,
    tag: &str,
) -> io::Result<()> {
    let contents = copy_files(input.take(ARCHIVE_BYTES_MAX), &mut output).await?;
    let mut manifest = serde_json::to_vec(&[contents.manifest(tag)?])?;
    output.write_all(file_header(MANIFEST, manifest.len() as u64)?.as_bytes()).await?;
    // Two empty blocks end an archive.
    manifest.resize(manifest.len().next_multiple_of(BLOCK_BYTES) + 2 * BLOCK_BYTES, 0);
    output.write_all(&manifest).await?;
    output.shutdown().await
}

async fn copy_files(
    mut input: impl AsyncBufRead + Unpin,
    output: &mut (impl AsyncWrite + Unpin),
) -> io::Result<Contents> {
    let mut contents = Contents::default();
    // containerd resumes an interrupted file by its name, so no two transfers may share one.
    let transfer: u64 = rand::random();
    let mut extended_size = None;
    for number in 0..ENTRIES_MAX {
        let mut block = [0; BLOCK_BYTES];
        input.read_exact(&mut block).await?;
        if block == [0; BLOCK_BYTES] {
            return Ok(contents);
        }
        let header = Header::from_byte_slice(&block);
        let name = String::from_utf8_lossy(&header.path_bytes()).into_owned();
        let size = extended_size.take().unwrap_or(header.entry_size()?);
        let is_extension = header.entry_type().is_pax_local_extensions();
        let size_max =
            if name == MANIFEST || is_extension { MANIFEST_BYTES_MAX } else { ARCHIVE_BYTES_MAX };
        if size > size_max {
            return Err(io::Error::other("a file in the image's archive is too large"));
        }
        // If the data ends early, the next header cannot be read.
        let mut data = (&mut input).take(size.next_multiple_of(BLOCK_BYTES as u64));
        if is_extension {
            let mut records = Vec::new();
            (&mut data).take(size).read_to_end(&mut records).await?;
            extended_size = size_in(&records);
        } else if name == MANIFEST {
            contents.manifest.clear();
            (&mut data).take(size).read_to_end(&mut contents.manifest).await?;
        } else if header.entry_type().is_file() {
            let new_name = format!("{transfer:016x}-{number}");
            output.write_all(file_header(&new_name, size)?.as_bytes()).await?;
            copy_buf(&mut data, output).await?;
            contents.files.insert(name, new_name);
        } else if let Some(target) = header.link_name_bytes() {
            let target = String::from_utf8_lossy(&target);
            contents.links.insert(name, target.trim_start_matches("../").to_owned());
        }
        copy_buf(&mut data, &mut sink()).await?;
    }
    Err(io::Error::other("the image's archive has too many files"))
}

/// Returns the size of the next file, which is in a PAX record from 8 GiB on.
fn size_in(records: &[u8]) -> Option<u64> {
    let record = PaxExtensions::new(records)
        .map_while(Result::ok)
        .find(|record| record.key_bytes() == b"size")?;
    record.value().ok()?.parse().ok()
}

impl Contents {
    fn manifest(&self, tag: &str) -> io::Result<Manifest> {
        let incomplete = || io::Error::other("the image's archive is incomplete");
        let manifests: Vec<Manifest> =
            serde_json::from_slice(&self.manifest).map_err(|_| incomplete())?;
        let first = manifests.first().ok_or_else(incomplete)?;
        let new_name = |name: &String| {
            self.files.get(self.links.get(name).unwrap_or(name)).cloned().ok_or_else(incomplete)
        };
        Ok(Manifest {
            config: new_name(&first.config)?,
            layers: Some(first.layers.iter().flatten().map(new_name).collect::<io::Result<_>>()?),
            repo_tags: Some(vec![tag.to_owned()]),
        })
    }
}

fn file_header(name: &str, size: u64) -> io::Result<Header> {
    let mut header = Header::new_gnu();
    header.set_path(name)?;
    header.set_entry_type(EntryType::Regular);
    header.set_size(size);
    header.set_mode(0o600);
    header.set_cksum();
    Ok(header)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TWO_IMAGES: &str = r#"[{"Config":"c.json","Layers":["a/layer.tar","b/layer.tar"],"RepoTags":["postgres:16"],"Parent":"p"},
        {"Config":"c.json","RepoTags":["nginx:1"]}]"#;

    fn archive(manifest: &str) -> Vec<u8> {
        let mut builder = tar::Builder::new(Vec::new());
        for (name, text) in [
            ("c.json", "config"),
            (MANIFEST, manifest),
            ("a/layer.tar", "layer"),
            ("index.json", "tags"),
        ] {
            builder
                .append(&file_header(name, text.len() as u64).unwrap(), text.as_bytes())
                .unwrap();
        }
        let mut link = file_header("link", 0).unwrap();
        link.set_entry_type(EntryType::Symlink);
        builder.append_link(&mut link, "b/layer.tar", "../a/layer.tar").unwrap();
        builder.into_inner().unwrap()
    }

    fn files(archive: &[u8]) -> Vec<String> {
        let mut archive = tar::Archive::new(archive);
        let text = |entry: tar::Entry<'_, &[u8]>| {
            let name = entry.path().unwrap().display().to_string();
            format!("{name} {}", io::read_to_string(entry).unwrap())
        };
        archive.entries().unwrap().map_while(Result::ok).map(text).collect()
    }

    #[tokio::test]
    async fn no_name_of_the_source_reaches_the_engine() {
        let mut output = Vec::new();
        rewrite(&archive(TWO_IMAGES)[..], &mut output, "new:1").await.unwrap();
        let manifest = r#"manifest.json [{"Config":"0","Layers":["2","2"],"RepoTags":["new:1"]}]"#;
        let files = files(&output);
        let prefix = files[0].strip_suffix("0 config").unwrap();
        let files: Vec<_> = files.iter().map(|file| file.replace(prefix, "")).collect();
        assert_eq!(files, ["0 config", "2 layer", "3 tags", manifest]);
    }

    #[tokio::test]
    async fn a_size_can_be_in_a_pax_record() {
        let mut builder = tar::Builder::new(Vec::new());
        builder.append_pax_extensions([("size", &b"5"[..])]).unwrap();
        builder.append(&file_header("large", 0).unwrap(), &b"bytes"[..]).unwrap();
        let input = [builder.get_ref().clone(), archive(TWO_IMAGES)].concat();
        let mut output = Vec::new();
        rewrite(&input[..], &mut output, "new:1").await.unwrap();
        assert!(files(&output)[0].ends_with(" bytes"));
    }

    #[tokio::test]
    async fn an_incomplete_archive_gets_no_manifest() {
        let whole = archive(TWO_IMAGES);
        let cut = (0..whole.len() - BLOCK_BYTES).step_by(100).map(|end| whole[..end].to_vec());
        for input in cut.chain(["[]", "x", r#"[{"Config":"/etc/passwd"}]"#].map(archive)) {
            let mut output = Vec::new();
            assert!(rewrite(&input[..], &mut output, "new:1").await.is_err());
            assert!(!files(&output).iter().any(|file| file.starts_with(MANIFEST)));
        }
    }
}
