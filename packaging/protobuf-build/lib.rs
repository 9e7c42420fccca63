//! Generates the message types of `raft-proto` without protoc.
//!
//! The published `protobuf-build` runs protoc 3, and has no copy of it for Apple silicon. This
//! package has only the methods that the build script of `raft-proto` calls.

use std::path::PathBuf;
use std::{env, fs};

use protobuf_codegen_pure::Codegen;

/// The `.proto` files to compile, and the directories of their imports. Its methods panic on
/// failure, which fails the build.
#[derive(Default)]
pub struct Builder {
    codegen: Codegen,
    /// The Rust module of each file.
    modules: Vec<String>,
}

impl Builder {
    /// Returns a builder without files.
    pub fn new() -> Builder {
        Builder::default()
    }

    /// Adds the `.proto` files in `directory`.
    pub fn search_dir_for_protos(&mut self, directory: &str) -> &mut Builder {
        for entry in fs::read_dir(directory).expect("the package has its .proto files") {
            let path = entry.expect("the package's files are readable").path();
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if let Some(module) = name.strip_suffix(".proto") {
                self.modules.push(module.to_owned());
                self.codegen.input(&path);
            }
        }
        self
    }

    /// Adds directories in which to look for imports.
    pub fn includes(&mut self, directories: &[String]) -> &mut Builder {
        self.codegen.includes(directories);
        self
    }

    /// Does nothing, because the generator has the standard imports built in.
    pub fn include_google_protos(&mut self) -> &mut Builder {
        self
    }

    /// Writes the modules to `$OUT_DIR/protos`, with a `mod.rs` that declares them.
    pub fn generate(&mut self) {
        let directory =
            PathBuf::from(env::var_os("OUT_DIR").expect("Cargo sets OUT_DIR for a build script"))
                .join("protos");
        fs::create_dir_all(&directory).expect("OUT_DIR is writable");
        self.codegen.out_dir(&directory).run().expect("the .proto files are valid");
        let declarations: String =
            self.modules.iter().map(|module| format!("pub mod {module};\n")).collect();
        fs::write(directory.join("mod.rs"), declarations).expect("OUT_DIR is writable");
    }
}
