//! Compiles the protocol files with a pure-Rust compiler, so that no `protoc` is needed.

use protox::prost::Message;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let files = ["proto/gateway.proto", "proto/health.proto"];
    for file in files {
        println!("cargo::rerun-if-changed={file}");
    }
    let descriptors = protox::compile(files, ["proto"])?;
    // For tests that list the RPCs.
    let directory = std::env::var("OUT_DIR")?;
    std::fs::write(format!("{directory}/descriptors.bin"), descriptors.encode_to_vec())?;
    // The broker serves RPCs from its own table. Only the health service gets a server stub, for benchmarks.
    tonic_prost_build::configure().build_server(false).compile_fds(descriptors)?;
    tonic_prost_build::configure().compile_fds(protox::compile([files[1]], ["proto"])?)?;
    Ok(())
}
