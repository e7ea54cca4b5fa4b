//! Tells the crate its optimization level, which no `cfg` reveals.

fn main() {
    let level = std::env::var("OPT_LEVEL").expect("cargo sets it for every build script");
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-env=OPT_LEVEL={level}");
}
