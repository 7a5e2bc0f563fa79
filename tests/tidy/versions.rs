//! The version of a package, and the notes of its release.

use crate::machines::run;

/// A repository with the packaging scripts, whose version has no tag yet.
const UNTAGGED: &str = r#"
    mkdir packaging; cp "$0"/packaging/{version,notes}.sh packaging
    echo 'version = "1.2.0"' >Cargo.toml
    printf '# Changelog\n\n## 1.2.0\n\n### New\nthis\n\n## 1.1.0\n\nthat\n' >CHANGELOG.md
    commit() { git -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false commit -q --allow-empty -m test; }
    git init -q; git add .; commit
"#;

#[test]
fn a_release_is_newer_than_the_builds_before_it_and_older_than_those_after_it() {
    let (ok, text) = run(&format!(
        r#"{UNTAGGED} before=$(packaging/version.sh)
        git -c tag.gpgsign=false tag v1.2.0; release=$(packaging/version.sh)
        echo >>CHANGELOG.md; edited=$(packaging/version.sh)
        git checkout -q .; commit; after=$(packaging/version.sh)
        echo "release $release"
        dpkg --compare-versions "$before" lt "$release" &&
            dpkg --compare-versions "$release" lt "$edited" &&
            dpkg --compare-versions "$release" lt "$after""#
    ));
    assert!(ok, "{text}");
    assert_eq!(text.trim(), "release 1.2.0");
}

#[test]
fn the_release_notes_are_one_section_of_the_changelog() {
    let (ok, text) = run(&format!("{UNTAGGED} packaging/notes.sh"));
    assert!(ok, "{text}");
    assert_eq!(text.trim(), "### New\nthis");
    let (ok, text) = run(&format!("{UNTAGGED} sed -i s/1.2/1.3/ Cargo.toml; packaging/notes.sh"));
    assert!(!ok && text.contains("no section for 1.3.0"), "{text}");
}
