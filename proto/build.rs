//! Compiles the protocol between nodes; needs no installed protoc.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let files = ["dispatcher", "raft", "control", "ca", "logs", "relay", "task_api"];
    let files = files.map(|name| format!("swarmnet/v1/{name}.proto"));
    for file in &files {
        println!("cargo:rerun-if-changed={file}");
    }
    let descriptors = protox::compile(files, ["."])?;
    // These bytes are shared by thousands of messages, or are too many to copy.
    tonic_prost_build::configure()
        .bytes(".swarmnet.v1.SessionMessage.shared_changes")
        .bytes(".swarmnet.v1.RelayPiece.data")
        .btree_map(".")
        .compile_fds(descriptors)?;
    Ok(())
}
