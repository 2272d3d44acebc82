//! `libra admin` against real coordinators: the effects of the commands, and their error messages.
//!
//! **Invariant:** the tests run commands as processes, and check only exit code and output.

mod cluster;
mod doctor;
mod errors;
mod files;
mod server_groups;
mod setup;
mod shown;
mod upgrade;
