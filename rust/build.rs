//! Gives the crate's own tests an ELF build ID, from which the host derives the default build. Some builds of
//! GCC write none unless they are asked. Cargo passes this option to no program that depends on the crate.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system == "linux") {
        println!("cargo::rustc-link-arg=-Wl,--build-id");
    }
}
