//! All tests of this crate are one program. `cargo test -p tidemill-journal crash::` runs those of one file.

mod backlog;
mod common;
mod crash;
mod damage;
mod depth;
mod disk_full;
mod faults_table;
mod followers;
mod machine;
mod real_files;
mod repairs;
mod reset;
mod seeks;
mod terms;
