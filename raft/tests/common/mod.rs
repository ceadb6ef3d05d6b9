//! Support for etcd/raft's test data: the file parser, the script runner and the output format.

pub mod datadriven;
pub mod describe;
pub mod script;
pub mod script_node;
