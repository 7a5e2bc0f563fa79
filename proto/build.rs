//! Compiles the protocol between nodes; needs no installed protoc.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let files =
        ["dispatcher", "raft", "control", "ca", "logs", "relay", "task_api", "pushed_images"];
    let files = files.map(|name| format!("swarmnet/v1/{name}.proto"));
    for file in &files {
        println!("cargo:rerun-if-changed={file}");
    }
    let descriptors = protox::compile(files, ["."])?;
    // Thousands of messages share these bytes.
    tonic_prost_build::configure()
        .bytes(".swarmnet.v1.SessionMessage.shared_changes")
        .btree_map(".")
        .compile_fds(descriptors)?;
    Ok(())
}
