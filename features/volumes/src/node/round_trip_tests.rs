//! Whatever an export writes, an import reproduces, also for an engine with other ids.

use std::ffi::OsString;
use std::fs::{self, File};
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _, chown, symlink};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use nix::unistd::{geteuid, mkfifo};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use tar::EntryType;

use super::acl::{ACCESS_ACL, from_text};
use super::archive::TAR_BLOCK_BYTES;
use super::backup_tests::{exported, import, tar};
use super::dialect_tests::{built, import_with};
use super::export::write_archive;
use super::handle::Handle;
use super::tests::{directories, tree};

const SEEDS: u64 = 16;
const REMAPPED: (u32, u32) = (100_000, 200_000);

fn random_name(random: &mut StdRng) -> OsString {
    let length = *[12, 49, 99, 100, 101, 200].choose(random).unwrap();
    OsString::from_vec((0..length).map(|_| *b"ab. \n=%\\\xff".choose(random).unwrap()).collect())
}

fn random_file(path: &Path, random: &mut StdRng) {
    let file = File::create(path).unwrap();
    let size = *[0, 1, 512, 70_001, 3_000_001].choose(random).unwrap();
    file.set_len(size).unwrap();
    for offset in [0, random.random_range(0..=size), size] {
        if random.random() {
            file.write_all_at(random_name(random).as_encoded_bytes(), offset).unwrap();
        }
    }
    let name = OsString::from_iter(["user.".into(), random_name(random)]);
    xattr::set(path, name, random_name(random).as_encoded_bytes()).unwrap();
    if geteuid().is_root() {
        chown(path, Some(random.random()), Some(random.random())).unwrap();
    }
    file.set_permissions(fs::Permissions::from_mode(random.random_range(0..=0o7777) | 0o600))
        .unwrap();
    let age = Duration::from_nanos(random.random_range(0..1 << 60));
    file.set_modified(if random.random() { UNIX_EPOCH + age } else { UNIX_EPOCH - age }).unwrap();
}

#[test]
fn an_import_reproduces_any_export() {
    for seed in 0..SEEDS {
        let random = &mut StdRng::seed_from_u64(seed);
        let [source, target] = directories();
        let mut parents = vec![source.path().to_owned()];
        let mut files = Vec::new();
        for _ in 0..seed {
            let path = parents.choose(random).unwrap().join(random_name(random));
            match (random.random_range(0..6), files.choose(random)) {
                (0, _) => fs::create_dir(&path).map(|()| parents.push(path)).unwrap(),
                (1, _) => symlink(Path::new("/..//./").join(random_name(random)), path).unwrap(),
                (2, _) => mkfifo(&path, nix::sys::stat::Mode::S_IRWXU).unwrap(),
                (3, Some(first)) => fs::hard_link(first, path).unwrap(),
                _ => {
                    random_file(&path, random);
                    files.push(path);
                }
            }
        }
        println!("seed {seed}");
        import(target.path(), &exported(source.path())).unwrap();
        assert_eq!(tree(target.path()), tree(source.path()));
    }
}

fn owner(path: &Path) -> (u32, u32) {
    fs::metadata(path).map(|metadata| (metadata.uid(), metadata.gid())).unwrap()
}

#[test]
#[ignore = "needs root; run by make test"]
fn owners_follow_the_root_of_the_engine() {
    let acl = |(uid, gid)| {
        from_text(&format!("user::rw,user:{uid}:r,group::,group:{gid}:r,mask::r,other::")).0
    };
    let [source, other] = directories();
    let file = source.path().join("file");
    fs::write(&file, "text").unwrap();
    chown(&file, Some(REMAPPED.0 + 70), Some(REMAPPED.1 + 71)).unwrap();
    xattr::set(&file, ACCESS_ACL, &acl(REMAPPED)).unwrap();
    let mut archive = Vec::new();
    write_archive(&Handle::root(source.path()).unwrap(), &mut archive, REMAPPED).unwrap();
    archive.extend([0; 2 * TAR_BLOCK_BYTES]);
    fs::write(other.path().join("archive"), &archive).unwrap();
    tar(other.path(), &["-xf", "archive"]);
    assert_eq!(owner(&other.path().join("file")), owner(&file));
    for ids in [(0, 0), REMAPPED, (300_000, 400_000)] {
        let [target] = directories();
        let copy = target.path().join("file");
        import_with(target.path(), &archive, 0, ids).unwrap();
        assert_eq!([owner(target.path()), owner(&copy)], [ids, (ids.0 + 70, ids.1 + 71)]);
        assert_eq!(xattr::get(copy, ACCESS_ACL).unwrap(), Some(acl(ids)));
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn owners_without_a_record_are_shifted_kept_or_refused() {
    for (uid, expected) in [("70", Some(100_070)), ("100070", Some(100_070)), ("165536", None)] {
        let [target] = directories();
        let archive = built(&[("uid", uid)], &[("implied/file", EntryType::Regular)]);
        let owners = import_with(target.path(), &archive, 0, REMAPPED)
            .map(|_| ["", "implied", "implied/file"].map(|name| owner(&target.path().join(name))));
        assert_eq!(owners.ok(), expected.map(|uid| [REMAPPED, REMAPPED, (uid, REMAPPED.1)]));
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_remapped_volume_keeps_its_owner_unless_the_archive_has_one() {
    let [target] = directories();
    let user = (REMAPPED.0 + 70, REMAPPED.1 + 70);
    chown(target.path(), Some(user.0), Some(user.1)).unwrap();
    let archive = built(&[("uid", "70")], &[("implied/file", EntryType::Regular)]);
    import_with(target.path(), &archive, 0, REMAPPED).unwrap();
    assert_eq!(owner(target.path()), user);
}
