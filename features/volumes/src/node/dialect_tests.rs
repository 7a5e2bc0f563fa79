//! Imports of archives from other programs: written by GNU tar where it can, otherwise built here.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, symlink};
use std::path::Path;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use flate2::{Compression, write::GzEncoder};
use tar::{Builder, EntryType, Header};

use super::acl::{ACCESS_ACL, from_text};
use super::backup_tests::{exported, extract_alone, fill, import, tar};
use super::budget::{Budget, Memory};
use super::compression::decompress;
use super::handle::Handle;
use super::import::{ImportOptions, extract};
use super::tests::{directories, tree};

const DUMPS_MAX: usize = 1_000;

pub(super) fn import_with(
    root: &Path,
    archive: &[u8],
    strip_components: u32,
    root_ids: (u32, u32),
) -> io::Result<Vec<String>> {
    extract_alone(root, archive, ImportOptions { strip_components, root_ids, ..Default::default() })
}

/// Builds empty entries; the records belong to the first, to which links also point.
pub(super) fn built(records: &[(&str, &str)], entries: &[(&str, EntryType)]) -> Vec<u8> {
    let mut builder = Builder::new(Vec::new());
    builder
        .append_pax_extensions(records.iter().map(|(key, value)| (*key, value.as_bytes())))
        .unwrap();
    for (name, kind) in entries {
        let mut header = Header::new_ustar();
        header.set_entry_type(*kind);
        header.set_mode(0o640);
        header.set_size(0);
        header.set_uid(nix::unistd::geteuid().as_raw().into());
        header.set_gid(nix::unistd::getegid().as_raw().into());
        header.set_device_major(1).unwrap();
        builder.append_link(&mut header, name, entries[0].0).unwrap();
    }
    builder.into_inner().unwrap()
}

fn refusal(archive: &[u8]) -> String {
    let [target] = directories();
    import(target.path(), archive).unwrap_err().to_string()
}

/// Compares an import with what GNU tar extracts.
fn assert_like_tar(archive: &[u8]) {
    let [target, expected, other] = directories();
    let file = other.path().join("archive");
    fs::write(&file, archive).unwrap();
    tar(
        expected.path(),
        &["--xattrs", "--acls", "--delay-directory-restore", "-xpf", file.to_str().unwrap()],
    );
    assert_eq!(import(target.path(), archive).unwrap(), [""; 0]);
    assert_eq!(tree(target.path()), tree(expected.path()));
}

#[test]
fn compressed_archives_are_verified_to_the_end() {
    let gzip = |part: &[u8]| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(part).unwrap();
        encoder.finish().unwrap()
    };
    let zstd = |part: &[u8]| {
        let skippable_frame = b"\x50\x2a\x4d\x18\x01\0\0\0x".to_vec();
        let mut encoder = zstd::Encoder::new(skippable_frame, 1).unwrap();
        encoder.include_checksum(true).unwrap();
        encoder.write_all(part).unwrap();
        encoder.finish().unwrap()
    };
    for compress in [gzip, zstd] {
        let [source, target] = directories();
        fill(source.path());
        let mut archive = Vec::from_iter(exported(source.path()).chunks(50_001).flat_map(compress));
        import(target.path(), &[&archive[..], &[0; 999]].concat()).unwrap();
        assert_eq!(tree(target.path()), tree(source.path()));
        (1..12).for_each(|missing| drop(refusal(&archive[..archive.len() - missing])));
        *archive.last_mut().unwrap() ^= 1;
        assert!(refusal(&archive).contains("checksum"));
    }
    assert!(refusal(b"\xfd7zXZ\0").contains("xz -dc"));
}

#[test]
fn the_options_of_gnu_tar_are_understood() {
    let [source] = directories();
    fill(source.path());
    let acl = from_text("user::rw-,user:4321:r--,group::---,mask::r--,other::---").0;
    xattr::set(source.path().join("table"), ACCESS_ACL, &acl).unwrap();
    for options in [
        "-z",
        "-g SNAPSHOT",
        "-Hpax -g SNAPSHOT",
        "-V label",
        "-Hpax -V label",
        "--acls",
        "--acls --xattrs",
        ". ./table",
    ] {
        let [other] = directories();
        let options = options.replace("SNAPSHOT", other.path().join("snapshot").to_str().unwrap());
        println!("{options}");
        assert_like_tar(&tar(source.path(), &Vec::from_iter(format!("-c {options} .").split(' '))));
    }
}

#[test]
fn an_incremental_archive_is_refused() {
    for format in ["-Hgnu", "-Hpax"] {
        let [source, other] = directories();
        let snapshot = other.path().join("snapshot");
        let dump = || tar(source.path(), &["-c", format, "-g", snapshot.to_str().unwrap(), "."]);
        fs::create_dir(source.path().join("tables")).unwrap();
        fs::write(source.path().join("tables/old"), "rows").unwrap();
        fs::write(source.path().join("version"), "1").unwrap();
        assert_like_tar(&dump());
        fs::write(source.path().join("tables/new"), "rows").unwrap();
        // tar dumps a file again if it has changed in the same tick of the clock in which the last dump began.
        let mut later_dumps = std::iter::repeat_with(dump).take(DUMPS_MAX);
        let has_old_file = |archive: &[u8]| archive.windows(10).any(|name| name == b"tables/old");
        let incremental = later_dumps.find(|archive| !has_old_file(archive)).unwrap();
        let error = refusal(&incremental);
        assert!(error.starts_with("the archive is incremental: it lists ./"), "{error}");
    }
}

#[test]
fn a_full_dump_with_excluded_files_needs_an_option() {
    let [source, target, other] = directories();
    fill(source.path());
    let snapshot = other.path().join("snapshot");
    let archive = tar(source.path(), &["-cg", snapshot.to_str().unwrap(), "--exclude=link", "."]);
    let error = refusal(&archive);
    assert!(error.contains("it lists ./link, but") && error.ends_with("--allow-missing-files"));
    let options = ImportOptions { allows_missing_files: true, ..ImportOptions::default() };
    extract_alone(target.path(), &archive, options).unwrap();
    assert_eq!(fs::read_to_string(target.path().join("same")).unwrap(), "text");
}

#[test]
fn only_one_large_zstd_window_fits_into_the_memory_of_a_node() {
    let [source, small_target, large_target] = directories();
    fill(source.path());
    let frame = |part: &[u8], window_log| {
        let mut encoder = zstd::Encoder::new(Vec::new(), 1).unwrap();
        encoder.window_log(window_log).unwrap();
        encoder.write_all(part).unwrap();
        encoder.finish().unwrap()
    };
    let archive = exported(source.path());
    let small = frame(&archive, 23);
    let large = Vec::from_iter(archive.chunks(50_001).flat_map(|part| frame(part, 27)));
    let budget = Budget::default();
    let (waits, reported) = mpsc::channel();
    let report_wait = move |waited| waits.send(waited).map_err(io::Error::other);
    let import = |target: &Path, archive: &[u8]| {
        let memory = Memory { budget: &budget, report_wait: &report_wait };
        extract(&Handle::root(target).unwrap(), archive, ImportOptions::default(), memory).unwrap();
    };
    let other_import =
        decompress(&large[..], Memory { budget: &budget, report_wait: &report_wait });
    import(small_target.path(), &small);
    reported.try_recv().unwrap_err();
    thread::scope(|threads| {
        threads.spawn(|| import(large_target.path(), &large));
        reported.recv_timeout(Duration::from_secs(30)).unwrap();
        assert_eq!(fs::read_dir(large_target.path()).unwrap().count(), 0);
        drop(other_import);
    });
    assert_eq!(tree(large_target.path()), tree(source.path()));
}

#[test]
fn a_large_zstd_window_is_refused_with_a_remedy() {
    // Windows of 144 MiB and 2 GiB, and a single segment of 256 MiB.
    for header in [&b"\0\x89"[..], b"\0\xa8", b"\xa0\0\0\0\x10"] {
        let error = refusal(&[b"\x28\xb5\x2f\xfd", header, b"\0\0\0"].concat());
        assert!(error.ends_with("pipe it through `zstd -dc --long=31`"), "{error}");
    }
}

#[test]
fn the_last_of_repeated_names_wins() {
    let [source, other] = directories();
    let file = other.path().join("archive");
    fill(source.path());
    tar(source.path(), &["-cf", file.to_str().unwrap(), "."]);
    for name in ["same", "link"] {
        fs::remove_file(source.path().join(name)).unwrap();
        fs::write(source.path().join(name), "new").unwrap();
        tar(source.path(), &["-rf", file.to_str().unwrap(), name]);
    }
    assert_like_tar(&fs::read(file).unwrap());
}

#[test]
fn a_repeated_name_does_not_follow_a_link() {
    let [source, target, outside] = directories();
    fs::write(outside.path().join("file"), "old").unwrap();
    symlink(outside.path().join("file"), source.path().join("link")).unwrap();
    fs::write(source.path().join("file"), "new").unwrap();
    let before = tree(outside.path());
    import(
        target.path(),
        &tar(source.path(), &["-c", "--transform=s,^file,link,", "link", "file"]),
    )
    .unwrap();
    assert_eq!(tree(outside.path()), before);
}

#[test]
fn huge_holes_are_skipped_in_every_form() {
    let [source] = directories();
    let file = File::create(source.path().join("log")).unwrap();
    let offsets = Vec::from_iter((1..60_u64).map(|index| index * (10 << 30)));
    file.set_len(600 << 30).unwrap();
    offsets.iter().for_each(|offset| file.write_all_at(&offset.to_le_bytes(), *offset).unwrap());
    let mut archives = vec![exported(source.path()), tar(source.path(), &["-cS", "."])];
    archives
        .extend(["0.0", "0.1", "1.0"].map(|version| {
            tar(source.path(), &["-cS", "-Hpax", "--sparse-version", version, "."])
        }));
    for archive in archives {
        let [target] = directories();
        assert_like_tar(&archive);
        import(target.path(), &archive).unwrap();
        let copy = File::open(target.path().join("log")).unwrap();
        assert_eq!(copy.metadata().unwrap().len(), 600 << 30);
        assert!(archive.len() < 4 << 20 && copy.metadata().unwrap().blocks() < 8 << 10);
        for offset in &offsets {
            let mut bytes = [0; 8];
            copy.read_exact_at(&mut bytes, *offset).unwrap();
            assert_eq!(bytes, offset.to_le_bytes());
        }
    }
}

#[test]
fn invalid_sparse_maps_are_refused() {
    for map in ["5,0,1,0", "0,1", "10,0", "1,18446744073709551615"] {
        let records = [("GNU.sparse.size", "9"), ("GNU.sparse.map", map)];
        assert!(refusal(&built(&records, &[("file", EntryType::Regular)])).contains("sparse map"));
    }
}

#[test]
fn devices_are_skipped() {
    let [target] = directories();
    let entries = [
        ("a\n", EntryType::Char),
        ("b", EntryType::Link),
        ("c", EntryType::Block),
        ("d", EntryType::Regular),
    ];
    assert_eq!(
        import(target.path(), &built(&[], &entries)).unwrap(),
        ["skipped device files: a\\n and 2 more"]
    );
    assert_eq!(fs::read_dir(target.path()).unwrap().count(), 1);
}

#[test]
fn attributes_of_macos_are_skipped() {
    let [target] = directories();
    let records = [
        ("LIBARCHIVE.xattr.com.apple.provenance", "AQo"),
        ("SCHILY.xattr.com.apple.provenance", "\x01\n"),
    ];
    let notes = import(target.path(), &built(&records, &[("file", EntryType::Regular)])).unwrap();
    assert_eq!(notes, ["skipped attributes that Linux cannot hold: com.apple.provenance"]);
}

#[test]
fn an_archive_needs_an_entry() {
    let [source, target] = directories();
    assert!(refusal(&tar(source.path(), &["-cT", "/dev/null"])).contains("no entries"));
    assert!(refusal(&tar(source.path(), &["-Vlabel", "-cT", "/dev/null"])).contains("no entries"));
    assert!(import(target.path(), &exported(source.path())).unwrap()[0].contains("empty"));
}

#[test]
fn a_top_directory_is_noted_and_can_be_stripped() {
    let [source] = directories();
    let top = source.path().join("top");
    fs::create_dir(&top).unwrap();
    fill(&top);
    assert_like_tar(&exported(source.path()));
    for (name, count) in [("top", 1), (".", 2)] {
        let [whole, stripped, empty] = directories();
        let archive = tar(source.path(), &["--xattrs", "-c", name]);
        assert!(
            import(whole.path(), &archive).unwrap()[0]
                .ends_with(&format!("--strip-components {count}"))
        );
        import_with(stripped.path(), &archive, count, (0, 0)).unwrap();
        assert_eq!(tree(stripped.path()), tree(&top));
        let error = import_with(empty.path(), &archive, count + 2, (0, 0)).unwrap_err();
        assert!(error.to_string().contains("no entries left"));
    }
}
